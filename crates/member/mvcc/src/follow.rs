//! Applies the history of a followed cluster to a replica's store, with the same revisions.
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
use crate::history::decode_row_key;
use crate::key_version::{KeyVersion, Revision, is_tombstone};
use crate::store::Store;

impl Store {
    /// Applies a part of another cluster's history. Revisions that this store has completed are
    /// skipped, so a part may be applied twice. If a row is invalid, nothing is changed.
    pub fn follow(&mut self, part: &FollowRequest) -> Result<()> {
        let joined = self.join_slices(part)?;
        let others = part.rows.iter().skip(usize::from(joined.is_some()));
        let rows: Result<Vec<_>, Damage> = joined.iter().chain(others).map(decode_row).collect();
        let rows = rows.map_err(|damage| Error::Invalid(format!("kvorum: {}", damage.0)))?;
        let applied_rows = rows.partition_point(|(at, _)| at.main <= self.revision);
        let next = rows.get(applied_rows).map(|(at, _)| at.main);
        // A request with only leases or a compaction must leave an incomplete revision as it is.
        let advances = next.is_some() || part.revision > self.revision;
        // After the last request the store takes writes of its own, which must not complete half
        // a transaction.
        if advances || part.finished {
            let continues = applied_rows == 0 && next == Some(self.revision + 1);
            self.truncate_pending(if continues { part.before } else { 0 })?;
        }
        for (at, row) in rows.into_iter().skip(applied_rows) {
            if at.main > self.write_revision() {
                (self.revision, self.uncommitted) = (at.main - 1, 0);
            }
            self.apply_change(KeyVersion::of(at, &row), row)?;
        }
        if advances && !part.more {
            (self.revision, self.uncommitted) = (self.write_revision().max(part.revision), 0);
        }
        let compact_revision = part.compact_revision.min(self.revision);
        if compact_revision > self.compact_revision.max(0) {
            self.compact(compact_revision)?;
        }
        part.granted.iter().for_each(|lease| self.leases.insert(lease.id, lease.ttl));
        for id in &part.ended {
            self.leases.remove(*id);
        }
        Ok(())
    }

    /// Collects the slices of a large row. Returns the whole row if this part has its end.
    fn join_slices(&mut self, part: &FollowRequest) -> Result<Option<HistoryRow>> {
        let Some(slice) = &part.slice else {
            // The sender of any slices has restarted, or has stopped following.
            if !part.rows.is_empty() || part.revision > self.revision || part.finished {
                self.sliced_row = None;
            }
            return Ok(None);
        };
        if slice.offset == 0 {
            self.sliced_row = Some((slice.key.clone(), Vec::new()));
        }
        let earlier = self.sliced_row.take_if(|(key, value)| {
            *key == slice.key
                && value.len() as u64 == slice.offset
                && part.rows.first().is_none_or(|row| row.key == *key)
        });
        let Some((key, mut value)) = earlier else {
            let text = "kvorum: earlier bytes of this change are missing here";
            return Err(Error::Unavailable(text.into()));
        };
        value.extend_from_slice(&slice.bytes);
        let Some(end) = part.rows.first() else {
            self.sliced_row = Some((key, value));
            return Ok(None);
        };
        value.extend_from_slice(&end.value);
        Ok(Some(HistoryRow { key, value: value.into() }))
    }

    /// Adds a change. Compacted history may lack a key's creation, so a lookup, not the version
    /// number, decides whether the key count changes.
    fn apply_change(&mut self, new: KeyVersion, row: KeyValue) -> Result<()> {
        let exists = self.current_version(&row.key)?.is_some();
        if exists != new.is_live() {
            self.counts.change(&row.key, new.is_live(), new.at.main);
        }
        self.append(new, row);
        Ok(())
    }

    /// Rolls the incomplete revision back to its first `count` changes, because a sender that has
    /// restarted sends the later changes again.
    fn truncate_pending(&mut self, count: u32) -> Result<()> {
        if self.uncommitted < count {
            let text = "kvorum: earlier changes of this revision are missing here";
            return Err(Error::Unavailable(text.into()));
        }
        while self.uncommitted > count {
            let Some(row) = self.recent.pop() else { break };
            self.uncommitted -= 1;
            let exists = self.current_version(&row.key)?.is_some();
            if exists == is_tombstone(&row) {
                self.counts.change(&row.key, exists, row.mod_revision);
            }
        }
        Ok(())
    }
}

fn decode_row(row: &HistoryRow) -> Result<(Revision, KeyValue), Damage> {
    let at = decode_row_key(&row.key)?;
    Ok((at, encode::read_row(at, row.value.clone())?))
}

#[cfg(test)]
mod tests {
    use api::Bytes;
    use api::history::GrantedLease;
    use api::kv::{DeleteRangeRequest, PutRequest, RangeRequest, TxnRequest};

    use super::*;
    use crate::budget::Budget;
    use crate::hash::HashCursor;
    use crate::history::HistoryCursor;

    fn put(key: &str, value: &str) -> PutRequest {
        PutRequest { key: key.to_owned().into(), value: value.to_owned().into(), ..<_>::default() }
    }

    /// A store whose keys were created, changed and deleted, some of them at the same revision.
    fn source() -> Store {
        let mut store = Store::new();
        for round in 0..4 {
            for key in ["a", "b", "c"] {
                store.put(&put(key, &format!("{key}{round}"))).unwrap();
            }
            let both = ["d", "e"].map(|key| put(key, "x").into()).to_vec();
            store.txn(&TxnRequest { success: both, ..<_>::default() }).unwrap();
            let delete =
                DeleteRangeRequest { key: "c".into(), range_end: "e".into(), prev_kv: false };
            store.delete_range(&delete).unwrap();
        }
        store
    }

    fn rows(store: &Store) -> Vec<HistoryRow> {
        let mut cursor = HistoryCursor::new(store, &<_>::default()).unwrap();
        let part = cursor.step(store, &mut Budget::unlimited()).unwrap();
        part.unwrap().rows
    }

    fn hash(store: &Store) -> u32 {
        let mut hashing = HashCursor::new(store, 0).unwrap();
        let hash = hashing.step(store, &mut Budget::unlimited()).unwrap();
        hash.unwrap().hash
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
                let main = |index: usize| decode_row_key(&rows[index].key).unwrap().main;
                let more = end < rows.len() && main(end) == main(end - 1);
                let in_revision = |index: &usize| main(*index) == main(from);
                let before = (0..from).rev().take_while(in_revision).count() as u32;
                // Send each part twice, as after a crash: first as an incomplete revision, and then
                // in its final form. An empty request in between must change nothing.
                let first = FollowRequest { before, ..part(&rows[from..end], true) };
                store.follow(&first).unwrap();
                store.follow(&FollowRequest::default()).unwrap();
                store.follow(&FollowRequest { more, ..first.clone() }).unwrap();
                let after_gap = FollowRequest { before: before + 99, ..first };
                if more && main(from) == main(end - 1) {
                    store.clone().follow(&after_gap).expect_err("a gap must be refused");
                }
                let visible = if more { main(end - 1) - 1 } else { main(end - 1) };
                assert_eq!(store.revision(), visible);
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
    fn a_row_arrives_in_slices_and_nothing_is_flushed_meanwhile() {
        let rows = rows(&source());
        let mut store = Store::new();
        let slice = |row: &HistoryRow, from: usize, to| {
            let key = row.key.clone();
            let bytes = row.value.slice(from..to);
            let slice = api::follow::RowSlice { key, offset: from as u64, bytes };
            FollowRequest { slice: Some(slice.into()), ..<_>::default() }
        };
        // A sender that has restarted begins again.
        for (from, to) in [(0, 2), (2, 3), (0, 2), (2, 5)] {
            store.follow(&slice(&rows[0], from, to)).unwrap();
        }
        store.follow(&slice(&rows[0], 6, 7)).expect_err("a gap must be refused");
        store.follow(&slice(&rows[1], 5, 6)).expect_err("another row must be refused");
        assert!(store.freeze(Bytes::new()).is_none() && store.revision() == 1);
        let mut finished = store.clone();
        finished.follow(&FollowRequest { finished: true, ..<_>::default() }).unwrap();
        assert!(finished.freeze(Bytes::new()).is_some());

        let end = HistoryRow { key: rows[0].key.clone(), value: rows[0].value.slice(5..) };
        let last = FollowRequest { rows: vec![end, rows[1].clone()], ..slice(&rows[0], 5, 5) };
        store.follow(&last).unwrap();
        assert_eq!(self::rows(&store), rows[..2]);
        assert!(store.freeze(Bytes::new()).is_some());
    }

    #[test]
    fn a_gap_is_filled_from_compacted_history() {
        let mut source = source();
        let mut store = Store::new();
        store.follow(&part(&rows(&source)[..7], false)).unwrap();
        source.compact(source.revision()).unwrap();
        // Keep only the newest version of each key, as a compacted source would.
        let remaining: Vec<_> = rows(&source)
            .into_iter()
            .filter(|row| {
                let (at, pair) = decode_row(row).unwrap();
                source.current_version(&pair.key).unwrap().is_some_and(|current| current.at == at)
            })
            .collect();
        let revision = source.revision();
        let bridge =
            FollowRequest { revision, compact_revision: revision, ..part(&remaining, false) };
        store.follow(&bridge).unwrap();
        assert_eq!(store.compact_revision(), source.compact_revision());
        let pairs = |store: &Store| {
            let all = RangeRequest { key: "a".into(), range_end: "z".into(), ..<_>::default() };
            store.range(&all).unwrap()
        };
        assert_eq!(pairs(&store), pairs(&source));
    }

    #[test]
    fn an_incomplete_revision_is_dropped_when_following_ends() {
        let rows = rows(&source());
        let mut store = Store::new();
        store.follow(&part(&rows[..4], true)).unwrap();
        store.follow(&FollowRequest { finished: true, ..<_>::default() }).unwrap();
        store.put(&put("z", "own")).unwrap();
        let all = RangeRequest { key: "a".into(), range_end: "zz".into(), ..<_>::default() };
        let keys: Vec<_> = store.range(&all).unwrap().kvs.into_iter().map(|kv| kv.key).collect();
        assert_eq!(keys, ["a", "b", "c", "z"]);
    }

    #[test]
    fn leases_are_followed_and_a_damaged_part_changes_nothing() {
        let mut store = Store::new();
        let lease = GrantedLease::new(7, 60);
        let granted = FollowRequest { granted: vec![lease], revision: 9, ..<_>::default() };
        store.follow(&granted).unwrap();
        assert_eq!((store.lease(7), store.revision()), (Some(60), 9));
        let damaged = HistoryRow { key: "short".into(), value: Bytes::new() };
        let ended = FollowRequest { ended: vec![7], ..part(&[damaged], false) };
        store.follow(&ended).expect_err("an invalid row must be refused");
        assert_eq!(store.lease(7), Some(60));
        store.follow(&FollowRequest { rows: Vec::new(), ..ended }).unwrap();
        assert_eq!(store.lease(7), None);
    }
}
