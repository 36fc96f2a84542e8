//! Takes over the history of another cluster, with its revisions and versions.
//!
//! ```text
//!  rows   5.0 a   5.1 b   9.0 c      revisions 6, 7 and 8 are empty: they were compacted, or
//!                                    changed keys that are not followed
//! ```

use api::follow::FollowRequest;
use api::history::HistoryRow;
use api::kv::KeyValue;
use api::{Error, Result};

use crate::base::Damage;
use crate::encode;
use crate::history::read_key;
use crate::key_version::{KeyVersion, Revision, is_tombstone};
use crate::store::Store;

impl Store {
    /// Takes over a part of another cluster's history. Changes of complete revisions that this
    /// store has are skipped, so a part may come twice.
    ///
    /// # Errors
    /// If a row cannot be read: then nothing has changed.
    pub fn follow(&mut self, part: &FollowRequest) -> Result<()> {
        let rows: Result<Vec<_>, Damage> = part.rows.iter().map(read).collect();
        let rows = rows.map_err(|damage| Error::Invalid(format!("kvorum: {}", damage.0)))?;
        let known = rows.partition_point(|(at, _)| at.main <= self.revision);
        let next = rows.get(known).map(|(at, _)| at.main);
        // A request may also be about leases or compactions alone.
        let advances = next.is_some() || part.revision > self.revision;
        if advances {
            let continues = known == 0 && next == Some(self.revision + 1);
            self.keep_pending(if continues { part.before } else { 0 })?;
        }
        for (at, row) in rows.into_iter().skip(known) {
            if at.main > self.current() {
                (self.revision, self.written) = (at.main - 1, 0);
            }
            self.take_over(KeyVersion::of(at, &row), row)?;
        }
        if advances && !part.more {
            (self.revision, self.written) = (self.current().max(part.revision), 0);
        }
        let compacted = part.compact_revision.min(self.revision);
        if compacted > self.compact_revision.max(0) {
            self.compact(compacted)?;
        }
        self.leases.extend(part.granted.iter().map(|lease| (lease.id, lease.ttl)));
        for id in &part.ended {
            self.leases.remove(id);
        }
        Ok(())
    }

    /// Adds a change. Where history is compacted, a key may appear with any version.
    fn take_over(&mut self, new: KeyVersion, row: KeyValue) -> Result<()> {
        let is_there = self.now(&row.key)?.is_some();
        if is_there != new.is_live() {
            self.counts.change(&row.key, new.is_live(), new.at.main);
        }
        self.append(new, row);
        Ok(())
    }

    /// Removes the changes of an incomplete revision, except the first ones: the server that has
    /// sent the others may have been restarted.
    fn keep_pending(&mut self, count: u32) -> Result<()> {
        if self.written < count {
            let text = "kvorum: earlier changes of this revision are missing here";
            return Err(Error::Unavailable(text.into()));
        }
        while self.written > count {
            let Some(row) = self.recent.pop() else { break };
            self.written -= 1;
            let is_there = self.now(&row.key)?.is_some();
            if is_there == is_tombstone(&row) {
                self.counts.change(&row.key, is_there, row.mod_revision);
            }
        }
        Ok(())
    }
}

fn read(row: &HistoryRow) -> Result<(Revision, KeyValue), Damage> {
    let at = read_key(&row.key)?;
    Ok((at, encode::read_row(at, row.value.clone())?))
}

#[cfg(test)]
mod tests {
    use api::Bytes;
    use api::history::GrantedLease;
    use api::kv::{DeleteRangeRequest, PutRequest, RangeRequest, TxnRequest};

    use super::*;
    use crate::budget::Budget;
    use crate::hash::Hashing;
    use crate::history::HistoryReading;

    fn put(key: &str, value: &str) -> PutRequest {
        PutRequest { key: key.to_owned().into(), value: value.to_owned().into(), ..<_>::default() }
    }

    /// A store whose keys were created, changed and deleted, also several at one revision.
    fn source() -> Store {
        let mut store = Store::new();
        for round in 0..4 {
            for key in ["a", "b", "c"] {
                store.put(&put(key, &format!("{key}{round}"))).expect("it is right");
            }
            let both = ["d", "e"].map(|key| put(key, "x").into()).to_vec();
            store.txn(&TxnRequest { success: both, ..<_>::default() }).expect("it is right");
            let all = Bytes::from_static(b"c");
            let delete = DeleteRangeRequest { key: all, range_end: "e".into(), ..<_>::default() };
            store.delete_range(&delete).expect("it is right");
        }
        store
    }

    fn rows(store: &Store) -> Vec<HistoryRow> {
        let mut reading = HistoryReading::new(store, &<_>::default()).expect("it is right");
        let part = reading.step(store, &mut Budget::unlimited()).expect("it is whole");
        part.expect("it is small").rows
    }

    fn hash(store: &Store) -> u32 {
        let mut hashing = Hashing::new(store, 0).expect("it is right");
        let hash = hashing.step(store, &mut Budget::unlimited()).expect("it is whole");
        hash.expect("it is small").hash
    }

    fn part(rows: &[HistoryRow], more: bool) -> FollowRequest {
        FollowRequest { rows: rows.to_vec(), more, ..<_>::default() }
    }

    #[test]
    fn a_replica_has_the_same_history_however_it_is_divided() {
        let source = source();
        let rows = rows(&source);
        for size in 1..=rows.len() {
            let mut store = Store::new();
            for from in (0..rows.len()).step_by(size) {
                let end = (from + size).min(rows.len());
                let main = |at: usize| read_key(&rows[at].key).expect("it is a row").main;
                let more = end < rows.len() && main(end) == main(end - 1);
                let in_revision = |from: usize| {
                    let earlier = rows[..from].iter().rev();
                    let same = |row: &&HistoryRow| {
                        read_key(&row.key).expect("it is a row").main == main(from)
                    };
                    u32::try_from(earlier.take_while(same).count()).expect("few")
                };
                let before = in_revision(from);
                // After a crash a replica may get changes again, or only a part of a revision.
                // What is said of leases in between changes nothing.
                let first = FollowRequest { before, ..part(&rows[from..end], true) };
                store.follow(&first).expect("it is right");
                store.follow(&FollowRequest::default()).expect("it is right");
                store.follow(&FollowRequest { more, ..first.clone() }).expect("it is right");
                let late = FollowRequest { before: before + 99, ..first };
                if more && main(from) == main(end - 1) {
                    store.clone().follow(&late).expect_err("others are missing before it");
                }
                let seen = if more { main(end - 1) - 1 } else { main(end - 1) };
                assert_eq!(store.revision(), seen);
            }
            assert_eq!((store.revision(), hash(&store)), (source.revision(), hash(&source)));
            let all = RangeRequest {
                key: "a".into(),
                range_end: "z".into(),
                count_only: true,
                ..<_>::default()
            };
            assert_eq!(store.range(&all), source.range(&all));
        }
    }

    #[test]
    fn a_gap_is_bridged_by_what_a_compaction_has_left() {
        let (mut source, mut store) = (source(), Store::new());
        store.follow(&part(&rows(&source)[..7], false)).expect("it is right");
        source.compact(source.revision()).expect("it is right");
        // Only the newest version of each key is left.
        let left: Vec<_> = rows(&source)
            .into_iter()
            .filter(|row| {
                let (at, pair) = read(row).expect("it is a row");
                source.now(&pair.key).expect("it is whole").is_some_and(|now| now.at == at)
            })
            .collect();
        let revision = source.revision();
        let bridge = FollowRequest { revision, compact_revision: revision, ..part(&left, false) };
        store.follow(&bridge).expect("it is right");
        assert_eq!(store.compact_revision(), source.compact_revision());
        let pairs = |store: &Store| {
            let all = RangeRequest { key: "a".into(), range_end: "z".into(), ..<_>::default() };
            store.range(&all).expect("it is right")
        };
        assert_eq!(pairs(&store), pairs(&source));
    }

    #[test]
    fn leases_come_and_go_and_a_damaged_part_changes_nothing() {
        let mut store = Store::new();
        let lease = GrantedLease { id: 7, ttl: 60 };
        let granted = FollowRequest { granted: vec![lease], revision: 9, ..<_>::default() };
        store.follow(&granted).expect("it is right");
        assert_eq!((store.lease(7), store.revision()), (Some(60), 9));
        let damaged = HistoryRow { key: "short".into(), value: Bytes::new() };
        let ended = FollowRequest { ended: vec![7], ..part(&[damaged], false) };
        store.follow(&ended).expect_err("it is not a row");
        assert_eq!(store.lease(7), Some(60));
        store.follow(&FollowRequest { rows: Vec::new(), ..ended }).expect("it is right");
        assert_eq!(store.lease(7), None);
    }
}
