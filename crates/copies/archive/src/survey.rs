//! Works out what can be restored from a cluster's archive, and what is missing from it. Names tell
//! only where an object begins, so the caller reads the objects to learn where they end.

use std::collections::BTreeMap;

use crate::name::{Catalog, EndMarker, Name, StateName};
use crate::part::{Moment, Part};
use crate::rebuild::Gap;

/// The revisions that an object covers.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Extent {
    after: i64,
    revision: i64,
    /// The time of the object's last sample, or 0.
    time_ms: u64,
}

impl From<&Part> for Extent {
    fn from(part: &Part) -> Self {
        let time_ms = part.moments.last().map_or(0, |moment| moment.time_ms);
        Self { after: part.after, revision: part.revision, time_ms }
    }
}

/// Objects that an archive should have, and has not.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Missing {
    /// A piece of a full state.
    #[error("{} is missing", Name::Piece(*.0, *.1))]
    Piece(StateName, i64),
    /// One or more objects with changes.
    #[error("changes/{:019}-… is missing: {}", .0.after, .0)]
    Changes(Gap),
    /// The full state from which the changes after this revision continue.
    #[error("a full state is missing: none leads to the changes after revision {0}")]
    State(i64),
}

/// What a cluster's archive holds.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Survey {
    /// The first and the last moment of each range that can be restored, oldest first.
    pub ranges: Vec<(Moment, Moment)>,
    /// The objects that were lost. Neither expired objects nor a gap that the writer has marked
    /// count as lost.
    pub missing: Vec<Missing>,
    /// Whether the last range reaches the end of the archive.
    pub reaches_end: bool,
}

impl Survey {
    /// Surveys a catalog. `extents` has the objects that could be read.
    #[must_use]
    pub fn new(catalog: &Catalog, extents: &BTreeMap<Name, Extent>) -> Self {
        let mut survey = Self::default();
        let mut whole = Vec::new();
        for &(state, marker) in &catalog.states {
            if survey.check_state(catalog, extents, state, marker) {
                whole.push(Moment { time_ms: marker.time_ms, revision: state.revision });
            }
        }
        for (index, &first) in whole.iter().enumerate() {
            let next = whole.get(index + 1).map_or(i64::MAX, |next| next.revision);
            let (last, is_unbroken) = follow_changes(catalog, extents, first, next);
            match survey.ranges.last_mut() {
                Some((_, end)) if end.revision >= first.revision => *end = later(*end, last),
                _ => survey.ranges.push((first, last)),
            }
            survey.reaches_end = is_unbroken
                && catalog.states.last().is_some_and(|(state, _)| state.revision <= last.revision);
        }
        survey.check_changes(catalog, extents);
        survey
    }

    /// Notes the missing pieces of a full state. Returns whether the state is whole.
    fn check_state(
        &mut self,
        catalog: &Catalog,
        extents: &BTreeMap<Name, Extent>,
        state: StateName,
        marker: EndMarker,
    ) -> bool {
        let (mut reached, mut is_whole) = (Some(0), true);
        for name in catalog.objects_of(state, marker) {
            let extent = extents.get(&name);
            if let Some((reached, extent)) = reached.zip(extent)
                && extent.after > reached
            {
                self.missing.push(Missing::Piece(state, reached));
                is_whole = false;
            }
            is_whole &= extent.is_some();
            reached = extent.map(|extent| extent.revision);
        }
        is_whole
    }

    /// Notes the missing objects with changes.
    fn check_changes(&mut self, catalog: &Catalog, extents: &BTreeMap<Name, Extent>) {
        let states = || catalog.states.iter().map(|(state, end)| (state.revision, end.after_gap));
        // The revision that the objects so far reach; `None` after one that cannot be read.
        let mut reached = None;
        for (index, &changes) in catalog.changes.iter().enumerate() {
            let extent = extents.get(&Name::Changes(changes));
            let (after, end) = (changes.after, extent.map_or(i64::MAX, |extent| extent.revision));
            let begins_anew = || states().any(|(state, after_gap)| after_gap && state >= after);
            let continues_state = || states().any(|(state, _)| (after..=end).contains(&state));
            if index == 0 && !continues_state() && !begins_anew() {
                self.missing.push(match states().rfind(|&(state, _)| state < after) {
                    Some((state, _)) => Missing::Changes(Gap { after: state, until: after }),
                    None => Missing::State(after),
                });
            }
            if let Some(reached) = reached.filter(|&reached| reached < after) {
                let marked = states().filter(|&(state, after_gap)| after_gap && state <= end);
                let reached = marked.fold(reached, |reached, (state, _)| state.max(reached));
                if reached < after {
                    self.missing.push(Missing::Changes(Gap { after: reached, until: after }));
                }
            }
            reached = extent.and(reached.max(Some(end)));
        }
    }
}

/// Follows the changes from a full state up to the revision `limit`, as a restore does. Returns the
/// last moment, and false if an object is missing or cannot be read.
fn follow_changes(
    catalog: &Catalog,
    extents: &BTreeMap<Name, Extent>,
    state: Moment,
    limit: i64,
) -> (Moment, bool) {
    let mut last = state;
    for &changes in catalog.changes_after(state.revision) {
        match extents.get(&Name::Changes(changes)) {
            _ if last.revision >= limit => break,
            Some(&Extent { after, revision, time_ms }) if after <= last.revision => {
                last = later(last, Moment { time_ms, revision: revision.min(limit) });
            }
            _ => return (last, false),
        }
    }
    (last, true)
}

fn later(a: Moment, b: Moment) -> Moment {
    Moment { time_ms: a.time_ms.max(b.time_ms), revision: a.revision.max(b.revision) }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::name::ChangesName;

    /// Surveys states, as `(revision, after_gap)`, and changes, as `(after, revision)`.
    fn survey(states: &[(i64, bool)], changes: &[(i64, i64)]) -> (Vec<(i64, i64)>, Vec<Missing>) {
        let mut extents = BTreeMap::new();
        let mut add = |name, after, revision| {
            extents.insert(name, Extent { after, revision, time_ms: 0 });
        };
        for &(revision, after_gap) in states {
            let state = StateName { revision, random: 0 };
            add(Name::Piece(state, 0), 0, revision);
            add(Name::End(state, EndMarker { time_ms: 0, after_gap }), revision, revision);
        }
        for (number, &(after, revision)) in (0..).zip(changes) {
            add(Name::Changes(ChangesName { after, number }), after, revision);
        }
        let survey = Survey::new(&extents.keys().copied().collect(), &extents);
        let ranges = survey.ranges.iter().map(|(first, last)| (first.revision, last.revision));
        (ranges.collect(), survey.missing)
    }

    #[test]
    fn overlaps_expired_changes_and_marked_gaps_are_no_loss() {
        let overlapping = survey(&[(1, false), (6, false)], &[(1, 3), (1, 5), (5, 9)]);
        assert_eq!(overlapping, (vec![(1, 9)], vec![]));
        let expired = survey(&[(1, false), (6, false)], &[(5, 9)]);
        assert_eq!(expired, (vec![(1, 1), (6, 9)], vec![]));
        let marked = survey(&[(1, false), (6, true)], &[(1, 3), (6, 9)]);
        assert_eq!(marked, (vec![(1, 3), (6, 9)], vec![]));
    }

    #[test]
    fn lost_objects_are_named() {
        let lost = |after, until| vec![Missing::Changes(Gap { after, until })];
        assert_eq!(survey(&[(1, false)], &[(1, 3), (5, 9)]), (vec![(1, 3)], lost(3, 5)));
        assert_eq!(survey(&[(1, false)], &[(5, 9)]), (vec![(1, 1)], lost(1, 5)));
        assert_eq!(survey(&[(1, false), (6, true)], &[(1, 3), (8, 9)]).1, lost(6, 8));
        assert_eq!(survey(&[], &[(5, 9)]), (vec![], vec![Missing::State(5)]));
    }
}
