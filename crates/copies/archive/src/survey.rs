//! Works out what can be restored from a cluster's archive, and what is missing from it. Names tell
//! only where an object begins, so the caller reads the objects to learn where they end.

use std::collections::BTreeMap;

use crate::name::{Catalog, ChangesName, EndMarker, Name, StateName};
use crate::part::{Moment, Part};
use crate::rebuild::Gap;

/// The revisions that an object covers.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Extent {
    after: i64,
    revision: i64,
    /// The time of the object's last sample, or 0.
    time_ms: u64,
    previous: Option<u32>,
    /// Whether the object has the leases, users and roles of its last revision.
    has_unversioned: bool,
}

impl From<&Part> for Extent {
    fn from(part: &Part) -> Self {
        let time_ms = part.moments.last().map_or(0, |moment| moment.time_ms);
        let Part { after, revision, previous, .. } = *part;
        let has_unversioned = part.unversioned.is_some() && part.unversioned_at == 0;
        Self { after, revision, time_ms, previous, has_unversioned }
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
    /// An object without rows, which may have changed leases, users or roles.
    #[error("{} is missing", Name::Changes(*.0))]
    Unversioned(ChangesName),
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
            let reached = survey.follow_changes(catalog, extents, first, next);
            survey.reaches_end = reached >= catalog.states.last().map(|(state, _)| state.revision);
        }
        survey.check_changes(catalog, extents);
        survey
    }

    /// Records the ranges from a full state up to the revision `limit`, as a restore finds them.
    /// Returns the last revision, unless a missing or damaged object prevents its restore.
    fn follow_changes(
        &mut self,
        catalog: &Catalog,
        extents: &BTreeMap<Name, Extent>,
        state: Moment,
        limit: i64,
    ) -> Option<i64> {
        self.add_range(state, state);
        // `first` begins the current range. There is none while leases and users are unknown.
        let (mut first, mut last) = (Some(state), state);
        for &changes in catalog.changes_after(state.revision) {
            if last.revision >= limit {
                break;
            }
            let extent = extents.get(&Name::Changes(changes));
            if changes.after > last.revision
                || extent.is_none() && !catalog.has_rows_in_next(changes)
            {
                return None;
            }
            if changes.after == last.revision
                && extent.is_none_or(|it| catalog.missing_before(changes, it.previous).is_some())
            {
                first = None;
            }
            let Some(&Extent { revision, time_ms, has_unversioned, .. }) = extent else { continue };
            last = later(last, Moment { time_ms, revision: revision.min(limit) });
            first = first.or((has_unversioned && revision == last.revision).then_some(last));
            if let Some(first) = first {
                self.add_range(first, last);
            }
        }
        first.and(Some(last.revision))
    }

    fn add_range(&mut self, first: Moment, last: Moment) {
        match self.ranges.last_mut() {
            Some((_, end)) if end.revision >= first.revision => *end = later(*end, last),
            _ => self.ranges.push((first, last)),
        }
    }

    /// Records the missing pieces of a full state. Returns whether the state is whole.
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

    /// Records the missing objects with changes.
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
            let previous = extent.and_then(|it| catalog.missing_before(changes, it.previous));
            self.missing.extend(previous.map(Missing::Unversioned));
            reached = extent.and(reached.max(Some(end)));
        }
    }
}

fn later(a: Moment, b: Moment) -> Moment {
    Moment { time_ms: a.time_ms.max(b.time_ms), revision: a.revision.max(b.revision) }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Surveys states, as `(revision, after_gap)`, and changes, as `(after, revision)`.
    fn survey(states: &[(i64, bool)], changes: &[(i64, i64)]) -> (Vec<(i64, i64)>, Vec<Missing>) {
        let mut extents = BTreeMap::new();
        let mut add = |name, after, revision| {
            extents.insert(name, Extent::from(&Part { after, revision, ..Part::default() }));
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
