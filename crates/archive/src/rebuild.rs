//! Puts a moment together: a full state, and the changes after it.

use std::collections::BTreeMap;

use api::history::{GrantedLease, HistoryRow};
use thiserror::Error;

use crate::name::{Catalog, Ended, StateName};
use crate::part::{Moment, Part, Unversioned};

/// Which moment is wanted.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum RestorePoint {
    /// The newest one.
    Newest,
    /// A revision.
    Revision(i64),
    /// A time, in milliseconds since 1970.
    Time(u64),
}

impl RestorePoint {
    /// The full state from which the moment is reached: the last one before it.
    #[must_use]
    pub fn state(self, catalog: &Catalog) -> Option<(StateName, Ended)> {
        let before = |(state, ended): &&(StateName, Ended)| match self {
            Self::Newest => true,
            Self::Revision(revision) => state.revision <= revision,
            Self::Time(time_ms) => ended.time_ms <= time_ms,
        };
        catalog.states.iter().rev().find(before).copied()
    }
}

/// The changes between two revisions are not in the archive.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Error)]
#[error("the changes after revision {after} up to {until} are not in the archive")]
pub struct Gap {
    /// The last revision before the gap.
    pub after: i64,
    /// The first one that can be had again.
    pub until: i64,
}

/// A moment that is put together.
#[derive(Debug)]
pub struct Rebuild {
    at: RestorePoint,
    /// Everything up to this revision is here.
    revision: i64,
    compact_revision: i64,
    /// The last moment that is not after the wanted time.
    moment: Moment,
    is_complete: bool,
    rows: Vec<HistoryRow>,
    /// What has no revisions, as of the last two parts that had it, and the revision of the last.
    unversioned: [Unversioned; 2],
    changed: i64,
}

/// The contents of the store at a moment.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Rebuilt {
    /// The moment. Its time is the last one at which the store was seen to have that revision.
    pub moment: Moment,
    /// The store's compact revision.
    pub compact_revision: i64,
    /// All rows, in the order of their revisions.
    pub rows: Vec<HistoryRow>,
    /// Leases, users and roles.
    pub unversioned: Unversioned,
}

impl Rebuild {
    /// Begins with nothing. The parts of a full state are taken first, then the changes after it.
    #[must_use]
    pub fn new(at: RestorePoint) -> Self {
        Self {
            at,
            revision: 0,
            compact_revision: 0,
            moment: Moment::default(),
            is_complete: false,
            rows: Vec::new(),
            unversioned: Default::default(),
            changed: 0,
        }
    }

    /// Whether no more parts are needed.
    #[must_use]
    pub fn is_complete(&self) -> bool {
        self.is_complete
    }

    /// Takes the next part.
    ///
    /// # Errors
    /// If there is something missing before it.
    pub fn take(&mut self, part: Part) -> Result<(), Gap> {
        if part.after > self.revision {
            return Err(Gap { after: self.revision, until: part.after });
        }
        // Parts may overlap, if two members have written them.
        let known = part.rows.partition_point(|row| revision_of(row) <= self.revision);
        self.rows.extend(part.rows.into_iter().skip(known));
        self.revision = self.revision.max(part.revision);
        self.compact_revision = self.compact_revision.max(part.compact_revision);
        if let Some(new) = part.unversioned {
            self.unversioned.rotate_left(1);
            self.unversioned[1] = new;
            self.changed = part.revision;
        }
        for moment in part.moments {
            if matches!(self.at, RestorePoint::Time(time_ms) if moment.time_ms > time_ms) {
                self.is_complete = true;
                break;
            }
            if !matches!(self.at, RestorePoint::Revision(revision) if moment.revision > revision) {
                self.moment = moment;
            }
        }
        // Leases, users and roles are in the last object of a state.
        self.is_complete |= self.changed > 0
            && matches!(self.at, RestorePoint::Revision(revision) if self.revision >= revision);
        Ok(())
    }

    /// Cuts off what came later than the moment.
    #[must_use]
    pub fn finish(mut self) -> Rebuilt {
        let last = match self.at {
            RestorePoint::Newest => self.revision,
            RestorePoint::Revision(revision) => revision.min(self.revision),
            RestorePoint::Time(_) => self.moment.revision,
        };
        let end = self.rows.partition_point(|row| revision_of(row) <= last);
        self.rows.truncate(end);
        let [before, mut unversioned] = self.unversioned;
        if self.changed > last {
            // Keys may have leases that were granted between the two. A lease too many expires.
            let leases = before.leases.into_iter().chain(unversioned.leases);
            let leases: BTreeMap<i64, GrantedLease> = leases.map(|it| (it.id, it)).collect();
            unversioned = Unversioned { leases: leases.into_values().collect(), auth: before.auth };
        }
        Rebuilt {
            moment: Moment { revision: last, ..self.moment },
            compact_revision: self.compact_revision.min(last),
            rows: self.rows,
            unversioned,
        }
    }
}

/// The revision of a row, which its key begins with.
fn revision_of(row: &HistoryRow) -> i64 {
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
        let lease = GrantedLease { id: revision, ttl: 60 };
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

    /// The last revision, the number of rows and the leases at a moment.
    fn rebuild(at: RestorePoint) -> (i64, usize, Vec<i64>) {
        let mut rebuild = Rebuild::new(at);
        // The second and the third part overlap, as those of two leaders do.
        for part in [
            part(0, 5, &[(1000, 5)]),
            part(5, 9, &[(2000, 7), (3000, 9)]),
            part(7, 12, &[(4000, 11), (5000, 12)]),
        ] {
            if !rebuild.is_complete() {
                rebuild.take(part).expect("there is no gap");
            }
        }
        let rebuilt = rebuild.finish();
        let leases = rebuilt.unversioned.leases.iter().map(|lease| lease.id).collect();
        (rebuilt.moment.revision, rebuilt.rows.len(), leases)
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
    fn a_state_is_read_to_its_end() {
        let mut rebuild = Rebuild::new(RestorePoint::Revision(5));
        rebuild.take(Part { unversioned: None, ..part(0, 5, &[]) }).expect("there is no gap");
        assert!(!rebuild.is_complete());
        rebuild.take(part(5, 5, &[(1000, 5)])).expect("there is no gap");
        assert!(rebuild.is_complete());
        assert_eq!(rebuild.finish().unversioned.leases.len(), 1);
    }

    #[test]
    fn a_gap_is_noticed() {
        let mut rebuild = Rebuild::new(RestorePoint::Newest);
        rebuild.take(part(0, 5, &[])).expect("it begins at the beginning");
        assert_eq!(rebuild.take(part(6, 9, &[])), Err(Gap { after: 5, until: 6 }));
    }
}
