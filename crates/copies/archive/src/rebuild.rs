//! Rebuilds the store at a point in history, from a full state (an archived copy of the whole
//! store) and the changes after it. Both are read as a sequence of [`Part`]s.

use std::collections::BTreeMap;

use api::history::{GrantedLease, HistoryRow};
use thiserror::Error;

use crate::name::{Catalog, EndMarker, StateName};
use crate::part::{Moment, Part, Unversioned};

/// The point in history to restore.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum RestorePoint {
    /// The latest archived revision.
    Newest,
    /// A revision.
    Revision(i64),
    /// A time, in milliseconds since 1970.
    Time(u64),
}

impl RestorePoint {
    /// The full state to restore from: the latest state that is not after this point.
    #[must_use]
    pub fn state(self, catalog: &Catalog) -> Option<(StateName, EndMarker)> {
        let is_not_later = |(state, marker): &&(StateName, EndMarker)| match self {
            Self::Newest => true,
            Self::Revision(revision) => state.revision <= revision,
            Self::Time(time_ms) => marker.time_ms <= time_ms,
        };
        catalog.states.iter().rev().find(is_not_later).copied()
    }
}

/// The changes between two revisions are not in the archive.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Error)]
#[error("the changes after revision {after} up to {until} are not in the archive")]
pub struct Gap {
    /// The last revision before the gap.
    pub after: i64,
    /// The last missing revision.
    pub until: i64,
}

/// A rebuild in progress. Add the parts of a full state first, then the changes after it. Each part
/// returns rows, so that the history is never in memory as a whole.
#[derive(Debug)]
pub struct Rebuild {
    point: RestorePoint,
    /// The revision up to which all rows have been added.
    revision: i64,
    compact_revision: i64,
    /// The revision of the last row that was returned.
    last_row: i64,
    /// The latest (time, revision) sample that is not after the restore point.
    moment: Moment,
    is_complete: bool,
    /// The rows that may lie after the restore point: no sample has dated them yet.
    undated: Vec<HistoryRow>,
    /// The last two versions of the leases, users and roles, older first.
    unversioned: [Unversioned; 2],
    /// The revision at which `unversioned[1]` was read.
    unversioned_revision: i64,
    /// The revision at which `unversioned[0]` was read, or 0.
    earlier_revision: i64,
    /// Whether no sample shows that `unversioned[1]` was read before the restore point.
    is_unversioned_undated: bool,
    /// For each of `unversioned`, the revision at which the version after it was lost.
    lost: [Option<i64>; 2],
}

/// The contents of the store at the restore point, other than its rows.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Rebuilt {
    /// The restored revision, and the last time at which the store was seen at that revision.
    pub moment: Moment,
    /// The store's compact revision.
    pub compact_revision: i64,
    /// Leases, users and roles.
    pub unversioned: Unversioned,
    /// Whether the history never was at this revision. A store on Cloudflare skips the revisions
    /// of the history that a restore replaces.
    pub is_skipped: bool,
}

impl Rebuild {
    /// Creates an empty rebuild, which begins with a full state of this moment.
    #[must_use]
    pub fn new(point: RestorePoint, state: Moment) -> Self {
        Self {
            point,
            revision: 0,
            compact_revision: 0,
            last_row: 0,
            moment: state,
            is_complete: false,
            undated: Vec::new(),
            unversioned: Default::default(),
            unversioned_revision: 0,
            earlier_revision: 0,
            is_unversioned_undated: false,
            lost: [None; 2],
        }
    }

    /// Whether no more parts are needed.
    #[must_use]
    pub fn is_complete(&self) -> bool {
        self.is_complete
    }

    /// The revision up to which all rows have been added.
    #[must_use]
    pub fn revision(&self) -> i64 {
        self.revision
    }

    /// The highest compact revision of the added parts. Earlier revisions may lack rows.
    #[must_use]
    pub fn compact_revision(&self) -> i64 {
        self.compact_revision
    }

    /// Adds the next part. Returns the next rows that are known not to lie after the restore point.
    ///
    /// # Errors
    /// Fails if revisions are missing before the part.
    pub fn add_part(&mut self, part: Part) -> Result<Vec<HistoryRow>, Gap> {
        if part.after > self.revision {
            return Err(Gap { after: self.revision, until: part.after });
        }
        // A part that ends earlier has older leases and users than the full state or part before.
        if part.revision < self.revision {
            return Ok(Vec::new());
        }
        // Skip the rows that were already added: the parts of two leaders may overlap.
        let duplicates = part.rows.partition_point(|row| revision_of(row) <= self.revision);
        self.undated.extend(part.rows.into_iter().skip(duplicates));
        self.revision = self.revision.max(part.revision);
        self.compact_revision = self.compact_revision.max(part.compact_revision);
        if let Some(new) = part.unversioned {
            let revision = part.revision.max(part.unversioned_at);
            let is_repeated = revision == self.unversioned_revision && new == self.unversioned[1];
            if !is_repeated || self.lost[1].is_some() {
                self.lost = [self.lost[1], None];
                self.unversioned.rotate_left(1);
                self.earlier_revision = self.unversioned_revision;
                self.is_unversioned_undated = true;
            }
            (self.unversioned[1], self.unversioned_revision) = (new, revision);
        }
        // Skip samples from before the full state, which may lack the rows of their revisions.
        let (known, has_samples) = (self.moment.revision, !part.moments.is_empty());
        for moment in part.moments.into_iter().filter(|moment| moment.revision >= known) {
            if matches!(self.point, RestorePoint::Time(time_ms) if moment.time_ms > time_ms) {
                self.is_complete = true;
                break;
            }
            if !matches!(self.point, RestorePoint::Revision(revision) if moment.revision > revision)
            {
                self.moment = moment;
            }
        }
        // The last sample of an upload is the time at which it was read.
        let ends_upload = has_samples && part.revision >= self.unversioned_revision;
        self.is_unversioned_undated &= self.is_complete || !ends_upload;
        // Even if the revision is reached, continue until a part has supplied the leases, users and
        // roles. A full state has them only in its last object.
        if let RestorePoint::Revision(revision) = self.point {
            let lacks_unversioned = self.lost[1].is_some() && self.revision == revision;
            self.is_complete |=
                self.unversioned_revision > 0 && self.revision >= revision && !lacks_unversioned;
        }
        let last_revision = self.last_revision();
        let end = self.undated.partition_point(|row| revision_of(row) <= last_revision);
        let later = self.undated.split_off(end);
        self.last_row = self.undated.last().map_or(self.last_row, revision_of);
        Ok(std::mem::replace(&mut self.undated, later))
    }

    /// Skips a missing or damaged part without rows, which began after this revision. Leases, users
    /// and roles are then unknown until another part has them.
    pub fn skip_part(&mut self, after: i64) {
        if after >= self.revision {
            self.lost[1].get_or_insert(after);
        }
    }

    /// The revision of a skipped part that may have the leases, users and roles of the restore
    /// point.
    #[must_use]
    pub fn lost_revision(&self) -> Option<i64> {
        self.lost[0].filter(|_| self.is_between_versions()).or(self.lost[1])
    }

    /// Whether the restore point lies before the last version of the leases, users and roles.
    fn is_between_versions(&self) -> bool {
        let is_by_time = matches!(self.point, RestorePoint::Time(_));
        self.unversioned_revision > self.last_revision()
            || is_by_time && self.is_complete && self.is_unversioned_undated
    }

    /// Whether the restore point lies between two rows. A store that has skipped revisions begins
    /// just before its next row.
    fn is_skipped(&self) -> bool {
        let revision = self.last_revision();
        let next_row = self.undated.first().map_or(self.revision + 1, revision_of);
        revision > self.last_row.max(self.compact_revision).max(1) && revision + 1 < next_row
    }

    /// The last revision that is known not to lie after the restore point.
    fn last_revision(&self) -> i64 {
        match self.point {
            RestorePoint::Newest => self.revision,
            RestorePoint::Revision(revision) => revision.min(self.revision),
            RestorePoint::Time(_) => self.moment.revision,
        }
    }

    /// Returns the rest of the store's contents.
    #[must_use]
    pub fn finish(self) -> Rebuilt {
        let (last_revision, is_between) = (self.last_revision(), self.is_between_versions());
        let is_skipped = self.is_skipped();
        let [before, mut unversioned] = self.unversioned;
        if is_between {
            // The restore point lies between the two versions, so keys may use leases of either.
            // Keep both sets: a surplus lease just expires.
            let leases = before.leases.into_iter().chain(unversioned.leases);
            let leases: BTreeMap<i64, GrantedLease> =
                leases.map(|lease| (lease.id, lease)).collect();
            // Keys since the earlier version may have been put after authentication was enabled.
            let protects = unversioned.auth.enabled && !before.auth.enabled;
            let takes_later =
                self.earlier_revision == 0 || protects && last_revision > self.earlier_revision;
            let auth = if takes_later { unversioned.auth } else { before.auth };
            unversioned = Unversioned { leases: leases.into_values().collect(), auth };
        }
        Rebuilt {
            moment: Moment { revision: last_revision, ..self.moment },
            compact_revision: self.compact_revision.min(last_revision),
            unversioned,
            is_skipped,
        }
    }
}

/// The revision of a row, which its key begins with.
pub(crate) fn revision_of(row: &HistoryRow) -> i64 {
    row.key.first_chunk().map_or(0, |revision| i64::from_be_bytes(*revision))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn part(after: i64, revision: i64, moments: &[(u64, i64)]) -> Part {
        let row = |revision: i64| HistoryRow {
            key: revision.to_be_bytes().to_vec().into(),
            ..HistoryRow::default()
        };
        let lease = GrantedLease::new(revision, 60);
        Part {
            after,
            revision,
            rows: (after + 1..=revision).map(row).collect(),
            moments: moments
                .iter()
                .map(|&(time_ms, revision)| Moment { time_ms, revision })
                .collect(),
            unversioned: Some(Unversioned { leases: vec![lease], ..Unversioned::default() }),
            ..Part::default()
        }
    }

    /// Restores a point, and returns its revision, the number of rows, and the lease ids.
    fn rebuild(point: RestorePoint) -> (i64, usize, Vec<i64>) {
        let (mut rebuild, mut rows) = (Rebuild::new(point, Moment::default()), 0);
        // The second and the third part overlap, as those of two leaders do.
        for part in [
            part(0, 5, &[(1000, 5)]),
            part(5, 9, &[(2000, 7), (3000, 9)]),
            part(7, 12, &[(4000, 11), (5000, 12)]),
        ] {
            if !rebuild.is_complete() {
                rows += rebuild.add_part(part).expect("there is no gap").len();
            }
        }
        let rebuilt = rebuild.finish();
        let leases = rebuilt.unversioned.leases.iter().map(|lease| lease.id).collect();
        (rebuilt.moment.revision, rows, leases)
    }

    #[test]
    fn each_moment_can_be_restored() {
        assert_eq!(rebuild(RestorePoint::Newest), (12, 12, vec![12]));
        assert_eq!(rebuild(RestorePoint::Revision(9)), (9, 9, vec![9]));
        assert_eq!(rebuild(RestorePoint::Revision(8)), (8, 8, vec![5, 9]));
        assert_eq!(rebuild(RestorePoint::Time(2999)), (7, 7, vec![5, 9]));
        assert_eq!(rebuild(RestorePoint::Time(3000)), (9, 9, vec![9, 12]));
        assert_eq!(rebuild(RestorePoint::Time(4500)), (11, 11, vec![9, 12]));
        assert_eq!(rebuild(RestorePoint::Time(9000)), (12, 12, vec![12]));
    }

    #[test]
    fn the_rows_of_a_state_do_not_wait_for_its_time() {
        let state = Moment { time_ms: 1000, revision: 9 };
        let mut rebuild = Rebuild::new(RestorePoint::Time(2000), state);
        let mut add = |part| rebuild.add_part(part).expect("there is no gap").len();
        assert_eq!([part(0, 5, &[]), part(5, 9, &[])].map(&mut add), [5, 4]);
        let changes = [part(9, 11, &[]), part(11, 14, &[(1500, 12), (2500, 14)])];
        assert_eq!(changes.map(add), [0, 3]);
    }

    #[test]
    fn a_state_is_read_to_its_end() {
        let mut rebuild = Rebuild::new(RestorePoint::Revision(5), Moment::default());
        rebuild.add_part(Part { unversioned: None, ..part(0, 5, &[]) }).expect("there is no gap");
        assert!(!rebuild.is_complete());
        rebuild.add_part(part(5, 5, &[(1000, 5)])).expect("there is no gap");
        assert!(rebuild.is_complete());
        assert_eq!(rebuild.finish().unversioned.leases.len(), 1);
    }

    #[test]
    fn changes_from_before_a_state_do_not_set_it_back() {
        let mut rebuild = Rebuild::new(RestorePoint::Time(3500), Moment::default());
        rebuild.add_part(part(0, 8, &[(3000, 8)])).expect("there is no gap");
        rebuild.add_part(part(5, 9, &[(2000, 7), (4000, 9)])).expect("there is no gap");
        assert_eq!(rebuild.finish().moment.revision, 8);

        let mut rebuild = Rebuild::new(RestorePoint::Newest, Moment::default());
        rebuild.add_part(part(0, 8, &[(3000, 8)])).expect("there is no gap");
        rebuild.add_part(part(5, 7, &[(2000, 7)])).expect("there is no gap");
        assert_eq!(rebuild.finish().unversioned.leases[0].id, 8);
    }

    #[test]
    fn each_part_of_an_upload_has_the_leases_of_both_its_ends() {
        let last = part(8, 9, &[]);
        let first =
            Part { unversioned: last.unversioned.clone(), unversioned_at: 9, ..part(5, 6, &[]) };
        let parts = [part(0, 5, &[]), first, Part { unversioned: None, ..part(6, 8, &[]) }, last];
        for (revision, leases) in [(6, vec![5, 9]), (7, vec![5, 9]), (9, vec![9])] {
            let mut rebuild = Rebuild::new(RestorePoint::Revision(revision), Moment::default());
            for part in parts.iter().filter(|part| part.after < revision) {
                rebuild.add_part(part.clone()).expect("there is no gap");
            }
            let found = rebuild.finish().unversioned.leases;
            assert_eq!(found.iter().map(|lease| lease.id).collect::<Vec<_>>(), leases);
        }
    }

    #[test]
    fn keys_that_authentication_may_have_protected_stay_protected() {
        let is_protected = |point, versions: [bool; 2]| {
            let parts = [part(0, 5, &[(1000, 5)]), part(5, 9, &[(2000, 7), (3000, 9)])];
            let mut rebuild = Rebuild::new(point, Moment::default());
            for (mut part, enabled) in parts.into_iter().zip(versions) {
                part.unversioned.as_mut().expect("the part has users").auth.enabled = enabled;
                rebuild.add_part(part).expect("there is no gap");
            }
            rebuild.finish().unversioned.auth.enabled
        };
        for point in [RestorePoint::Revision(6), RestorePoint::Time(2500)] {
            assert!(is_protected(point, [false, true]) && is_protected(point, [true, false]));
        }
        assert!(!is_protected(RestorePoint::Time(1500), [false, true]));
    }

    #[test]
    fn a_time_has_its_own_users_even_if_no_key_has_changed_since() {
        let is_protected = |time_ms| {
            let parts = [(0, 1000, true), (5, 3000, false), (5, 5000, false)];
            let mut rebuild = Rebuild::new(RestorePoint::Time(time_ms), Moment::default());
            for (after, read_ms, enabled) in parts {
                let mut part = part(after, 5, &[(read_ms, 5)]);
                part.unversioned.as_mut().expect("the part has users").auth.enabled = enabled;
                if !rebuild.is_complete() {
                    rebuild.add_part(part).expect("there is no gap");
                }
            }
            rebuild.finish().unversioned.auth.enabled
        };
        assert_eq!([2000, 3000, 4000, 6000].map(is_protected), [true, false, false, false]);
    }

    #[test]
    fn the_newest_of_several_states_of_one_revision_is_restored() {
        let state = |random, time_ms| {
            (StateName { revision: 5, random }, EndMarker { time_ms, after_gap: false })
        };
        let states = [state(9, 1000), state(1, 2000)];
        let catalog = states.iter().map(|&(name, marker)| crate::Name::End(name, marker)).collect();
        assert_eq!(RestorePoint::Newest.state(&catalog), Some(states[1]));
    }

    #[test]
    fn users_are_unknown_from_a_skipped_part_until_the_next_that_has_them() {
        for (revision, lost) in [(6, Some(5)), (7, None)] {
            let mut rebuild = Rebuild::new(RestorePoint::Revision(revision), Moment::default());
            rebuild.add_part(part(0, 5, &[])).expect("there is no gap");
            rebuild.skip_part(4);
            assert_eq!(rebuild.lost_revision(), None);
            rebuild.skip_part(5);
            rebuild.add_part(Part { unversioned: None, ..part(5, 7, &[]) }).expect("no gap");
            assert_eq!(rebuild.lost_revision(), Some(5));
            if !rebuild.is_complete() {
                rebuild.add_part(part(7, 7, &[])).expect("there is no gap");
            }
            assert_eq!(rebuild.lost_revision(), lost);
        }
    }

    #[test]
    fn skipped_revisions_are_told_from_those_of_the_history() {
        // The store has begun at revision 7, with rows up to 3.
        for end in [7, 9] {
            let is_skipped = |revision: &i64| {
                let mut state = part(0, end, &[]);
                state.rows.retain(|row| !(4..=7).contains(&revision_of(row)));
                let mut rebuild = Rebuild::new(RestorePoint::Revision(*revision), <_>::default());
                rebuild.add_part(state).expect("there is no gap");
                rebuild.finish().is_skipped
            };
            assert_eq!(Vec::from_iter((1..=end).filter(is_skipped)), [4, 5, 6]);
        }
    }

    #[test]
    fn a_gap_is_detected() {
        let mut rebuild = Rebuild::new(RestorePoint::Newest, Moment::default());
        rebuild.add_part(part(0, 5, &[])).expect("there is no gap");
        assert_eq!(rebuild.add_part(part(6, 9, &[])), Err(Gap { after: 5, until: 6 }));
    }
}
