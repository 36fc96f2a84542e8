//! The retention policy, which decides when archived objects are deleted. A *full state* is a copy
//! of the whole store; it consists of pieces, and an end marker that is written last.

use std::collections::BTreeSet;

use crate::name::{Catalog, EndMarker, Name, StateName};

/// How long history is kept: all recent changes, and before them daily and weekly full states.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Retention {
    /// The age up to which every change is kept, in milliseconds.
    pub all_ms: u64,
    /// The age up to which one full state per day is kept.
    pub days_ms: u64,
    /// The age up to which one full state per week is kept.
    pub weeks_ms: u64,
}

impl Retention {
    /// The age beyond which nothing is kept.
    #[must_use]
    pub fn longest_ms(&self) -> u64 {
        self.all_ms.max(self.days_ms).max(self.weeks_ms)
    }
}

const DAY_MS: u64 = 24 * 60 * 60 * 1000;

/// The objects that the policy no longer needs, in the order in which to delete them. End markers
/// come first, so that a state never looks complete while pieces of it are missing.
#[must_use]
pub fn expired_objects(catalog: &Catalog, keep: &Retention, now_ms: u64) -> Vec<Name> {
    let Some(base_index) = base_index(catalog, keep, now_ms) else { return Vec::new() };
    let mut periods = BTreeSet::new();
    let mut is_kept = |time_ms: u64| {
        let age = now_ms.saturating_sub(time_ms);
        let daily = age <= keep.days_ms && periods.insert((DAY_MS, time_ms / DAY_MS));
        let weekly = age <= keep.weeks_ms && periods.insert((DAY_MS * 7, time_ms / (DAY_MS * 7)));
        daily || weekly
    };
    // The oldest state of each day or week is kept, so newer states never change the choice.
    let deleted: Vec<_> = catalog.states[..base_index]
        .iter()
        .filter(|(_, marker)| !is_kept(marker.time_ms))
        .collect();
    let first = catalog.states[base_index].0;
    // Delete only pieces that are older than `first`: a newer state may lack its end marker because
    // it is still being written.
    let kept = catalog.states.iter().filter(|state| !deleted.contains(state));
    let kept: BTreeSet<_> = kept.map(|(state, _)| *state).collect();
    let is_older = |state: &StateName| {
        state.revision < first.revision || deleted.iter().any(|(other, _)| other == state)
    };
    let pieces =
        catalog.pieces.iter().filter(|(state, _)| is_older(state) && !kept.contains(state));
    let needed = catalog.changes_after(first.revision).len();
    let changes = &catalog.changes[..catalog.changes.len() - needed];
    let ends = deleted.iter().map(|&&(state, marker)| Name::End(state, marker));
    ends.chain(changes.iter().map(|&changes| Name::Changes(changes)))
        .chain(pieces.map(|&(state, after)| Name::Piece(state, after)))
        .collect()
}

/// The states that take the place of the [`expired_objects`]: the one from which all kept changes
/// are restored, and those that stand for the day or week of a deleted state.
#[must_use]
pub fn replacing_states(
    catalog: &Catalog,
    keep: &Retention,
    now_ms: u64,
) -> BTreeSet<(StateName, EndMarker)> {
    let expired: BTreeSet<Name> = expired_objects(catalog, keep, now_ms).into_iter().collect();
    let base_index = base_index(catalog, keep, now_ms).filter(|_| !expired.is_empty());
    let Some(base_index) = base_index else { return BTreeSet::new() };
    let (mut replacing, mut kept) = (BTreeSet::from([catalog.states[base_index]]), None);
    for &(state, marker) in &catalog.states[..base_index] {
        match expired.contains(&Name::End(state, marker)) {
            true => replacing.extend(kept),
            false => kept = Some((state, marker)),
        }
    }
    replacing
}

/// Finds the newest state that is older than the changes to keep. Every later revision can be
/// restored from it, so it and all newer objects are kept.
fn base_index(catalog: &Catalog, keep: &Retention, now_ms: u64) -> Option<usize> {
    let cutoff_ms = now_ms.saturating_sub(keep.all_ms);
    catalog.states.iter().rposition(|(_, marker)| marker.time_ms <= cutoff_ms)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::name::ChangesName;

    const HOUR_MS: u64 = 60 * 60 * 1000;

    #[test]
    fn of_the_states_of_one_revision_only_an_older_complete_one_expires() {
        let [unfinished, newer, older] = [1, 2, 3].map(|random| StateName { revision: 5, random });
        let end = |state, time_ms| Name::End(state, EndMarker { time_ms, after_gap: false });
        let pieces = [unfinished, newer, older].map(|state| Name::Piece(state, 0));
        let catalog = pieces.into_iter().chain([end(older, 1000), end(newer, 2000)]).collect();
        let keep = Retention { all_ms: HOUR_MS, days_ms: 0, weeks_ms: 0 };
        let expired = expired_objects(&catalog, &keep, DAY_MS);
        assert_eq!(expired, [end(older, 1000), Name::Piece(older, 0)]);
    }

    #[test]
    fn recent_changes_and_daily_and_weekly_states_are_kept() {
        // 30 days with a state every six hours, and one revision and changes object per hour.
        let state = |hour: u64| {
            let state = StateName { revision: hour as i64, random: 1 };
            (state, EndMarker { time_ms: hour * HOUR_MS, after_gap: false })
        };
        let hours = 30 * 24;
        let names = (0..hours).flat_map(|hour| {
            let (name, marker) = state(hour);
            let states = [Name::Piece(name, 0), Name::End(name, marker)];
            let changes = ChangesName { after: hour as i64, number: 0 };
            let states = states.into_iter().filter(move |_| hour % 6 == 0);
            states.chain([Name::Changes(changes)])
        });
        let catalog: Catalog = names.collect();
        let keep = Retention { all_ms: 48 * HOUR_MS, days_ms: 7 * DAY_MS, weeks_ms: 21 * DAY_MS };
        let now = hours * HOUR_MS;
        let deleted: BTreeSet<Name> = expired_objects(&catalog, &keep, now).into_iter().collect();
        let remaining: Catalog = catalog.objects().filter(|name| !deleted.contains(name)).collect();

        let first = remaining.changes[0].after as u64;
        assert_eq!(first, hours - 48, "exactly 48 hours of changes must be kept");
        assert!(remaining.states.contains(&state(first)), "the preceding state must be kept");
        let older = remaining.states.iter().filter(|(name, _)| (name.revision as u64) < first);
        // The remaining states: daily for days 23 to 27, and weekly for days 14 and 21. Day 9 has
        // the oldest state within the 21 days, and so is kept for the week before.
        let days: Vec<i64> = older.map(|(name, _)| name.revision / 24).collect();
        assert_eq!(days, [9, 14, 21, 23, 24, 25, 26, 27]);
        for (state, _) in &remaining.states {
            assert_eq!(remaining.pieces_of(*state).count(), 1, "{state}");
        }
        assert_eq!(remaining.pieces.len(), remaining.states.len());
        assert!(expired_objects(&remaining, &keep, now).is_empty(), "a second run deleted objects");
        let replacing = replacing_states(&catalog, &keep, now);
        assert!(replacing.iter().eq(&remaining.states[..=days.len()]), "{replacing:?}");
        assert!(replacing_states(&remaining, &keep, now).is_empty());
    }
}
