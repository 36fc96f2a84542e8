//! Which objects are removed after a while.

use std::collections::BTreeSet;

use crate::name::{Catalog, Name};

/// What is kept: every moment of the last hours, and then a state for each of some days and weeks.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Retention {
    /// Every moment of this time, in milliseconds.
    pub all_ms: u64,
    /// A state for each day that is not older than this.
    pub days_ms: u64,
    /// A state for each week that is not older than this.
    pub weeks_ms: u64,
}

/// A day, in milliseconds.
const DAY_MS: u64 = 24 * 60 * 60 * 1000;

/// The objects that no kept moment needs, in the order in which they are to be removed: a state is
/// incomplete before its parts are missing.
#[must_use]
pub fn superfluous(catalog: &Catalog, keep: &Retention, now_ms: u64) -> Vec<Name> {
    let since = now_ms.saturating_sub(keep.all_ms);
    // Every moment after `since` is reached from this state.
    let base = catalog.states.iter().rposition(|(_, ended)| ended.time_ms <= since);
    let Some(base) = base else { return Vec::new() };
    let mut periods = BTreeSet::new();
    let mut is_kept = |time_ms: u64| {
        let age = now_ms.saturating_sub(time_ms);
        let daily = age <= keep.days_ms && periods.insert((DAY_MS, time_ms / DAY_MS));
        let weekly = age <= keep.weeks_ms && periods.insert((DAY_MS * 7, time_ms / (DAY_MS * 7)));
        daily || weekly
    };
    // The oldest state of a period stays the oldest one, so it is never replaced.
    let gone: Vec<_> =
        catalog.states[..base].iter().filter(|(_, ended)| !is_kept(ended.time_ms)).collect();
    let first = catalog.states[base].0;
    // A state without an end may still be written, unless it is that old.
    let kept: BTreeSet<_> = catalog.states.iter().filter(|state| !gone.contains(state)).collect();
    let kept: BTreeSet<_> = kept.into_iter().map(|(state, _)| *state).collect();
    let pieces = catalog.pieces.iter().filter(|(state, _)| *state < first && !kept.contains(state));
    let needed = catalog.changes_after(first.revision).len();
    let changes = &catalog.changes[..catalog.changes.len() - needed];
    let ends = gone.iter().map(|&&(state, ended)| Name::End(state, ended));
    ends.chain(changes.iter().map(|&changes| Name::Changes(changes)))
        .chain(pieces.map(|&(state, after)| Name::Piece(state, after)))
        .collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::name::{ChangesName, Ended, StateName};

    const HOUR_MS: u64 = 60 * 60 * 1000;

    #[test]
    fn objects_that_a_kept_moment_needs_are_kept() {
        // A state every six hours for 30 days, and changes every hour; a revision an hour.
        let state = |hour: u64| {
            let state = StateName { revision: hour as i64, random: 1 };
            (state, Ended { time_ms: hour * HOUR_MS, after_gap: false })
        };
        let hours = 30 * 24;
        let names = (0..hours).flat_map(|hour| {
            let (name, ended) = state(hour);
            let states = [Name::Piece(name, 0), Name::End(name, ended)];
            let changes = ChangesName { after: hour as i64, number: 0 };
            let states = states.into_iter().filter(move |_| hour % 6 == 0);
            states.chain([Name::Changes(changes)])
        });
        let catalog: Catalog = names.collect();
        let keep = Retention { all_ms: 48 * HOUR_MS, days_ms: 7 * DAY_MS, weeks_ms: 21 * DAY_MS };
        let now = hours * HOUR_MS;
        let gone: BTreeSet<Name> = superfluous(&catalog, &keep, now).into_iter().collect();
        let left: Catalog = names_of(&catalog).filter(|name| !gone.contains(name)).collect();

        let first = left.changes[0].after as u64;
        assert_eq!(first, hours - 48, "each moment of 48 hours, and no more");
        assert!(left.states.contains(&state(first)), "these changes have their state");
        let older = left.states.iter().filter(|(name, _)| (name.revision as u64) < first);
        // Days 23 to 27, and the weeks that begin on days 14 and 21, and what is left of one.
        let days: Vec<i64> = older.map(|(name, _)| name.revision / 24).collect();
        assert_eq!(days, [9, 14, 21, 23, 24, 25, 26, 27]);
        for (state, _) in &left.states {
            assert_eq!(left.pieces_of(*state).count(), 1, "{state}");
        }
        assert_eq!(left.pieces.len(), left.states.len());
        assert!(superfluous(&left, &keep, now).is_empty(), "it settles");
    }

    fn names_of(catalog: &Catalog) -> impl Iterator<Item = Name> {
        let states = catalog.states.iter().map(|&(state, ended)| Name::End(state, ended));
        let pieces = catalog.pieces.iter().map(|&(state, after)| Name::Piece(state, after));
        states.chain(pieces).chain(catalog.changes.iter().map(|&it| Name::Changes(it)))
    }
}
