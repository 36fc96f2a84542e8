//! What delays purges: a backup in progress, which delays nothing else, and flushes.

use std::sync::Arc;

use api::history::{HistoryPartRequest, HistoryPartResponse};
use api::kv::{CompactionRequest, DeleteRangeRequest, PutRequest, RangeRequest};
use api::maintenance::DefragmentRequest;
use api::session::{Call, ClientMessage, Request, Response, ServerMessage};
use api::{Bytes, Error};
use backup::{Export, Import};
use node::StorageLimits;
use sim::{Cluster, Settings};

const PUTS: i64 = 30;
const VALUE_BYTES: usize = 100_000;

/// A single member with several parts of history for one key.
struct Member {
    cluster: Cluster,
    export: Export,
    file: Vec<u8>,
}

impl Member {
    fn start(limits: StorageLimits) -> Self {
        let mut cluster = Cluster::new(Settings { limits, ..Settings::default() });
        cluster.add("1", "1", "default", "token", &["1".into()]);
        cluster.start("1").unwrap();
        assert!(cluster.run_to(10_000, Cluster::has_leader));
        Self { cluster, export: Export::new(), file: Vec::new() }
    }

    /// Begins a backup, and reads its first part.
    fn backing_up(quota_bytes: u64) -> Self {
        let mut member = Self::start(StorageLimits { quota_bytes, ..StorageLimits::NATIVE });
        member.put(PUTS);
        member.read_part().unwrap();
        member
    }

    fn call(&mut self, request: impl Into<Request>) -> api::Result<Response> {
        self.cluster.replies.clear();
        self.cluster.send_message("1", &ClientMessage::Request(Call::new(1, request.into())));
        self.cluster.run_to(self.cluster.now() + 60_000, |cluster| !cluster.replies.is_empty());
        let Some((_, ServerMessage::Response(answer))) = self.cluster.replies.pop() else {
            panic!("no answer")
        };
        answer.result
    }

    fn put(&mut self, count: i64) {
        for _ in 0..count {
            let value = vec![7; VALUE_BYTES].into();
            self.call(PutRequest { key: "k".into(), value, ..<_>::default() }).unwrap();
        }
    }

    fn read_part(&mut self) -> api::Result<()> {
        let part = HistoryPartResponse::try_from(self.call(self.export.next().unwrap())?);
        self.file.extend(self.export.take(part.unwrap())?);
        Ok(())
    }

    /// Compacts beyond the revision of the backup.
    fn compact(&mut self) {
        self.put(1);
        self.call(CompactionRequest { revision: PUTS + 2, physical: false }).unwrap();
    }

    /// Whether the compacted history is deleted after this time.
    fn is_purged_after(&mut self, ms: u64) -> bool {
        self.cluster.run_until(self.cluster.now() + ms);
        self.cluster.node("1").unwrap().counts().store_bytes < PUTS as u64 * VALUE_BYTES as u64
    }

    fn interruption(&mut self) -> String {
        match self.read_part() {
            Err(Error::Unavailable(text)) => text,
            other => panic!("{other:?}"),
        }
    }
}

#[test]
fn a_slow_backup_keeps_its_history_through_a_compaction() {
    let mut member = Member::backing_up(u64::MAX);
    member.compact();
    let old = RangeRequest { key: "k".into(), revision: PUTS, ..<_>::default() };
    assert_eq!(member.call(old), Err(Error::Compacted));
    while member.export.next().is_some() {
        assert!(!member.is_purged_after(100_000));
        member.read_part().unwrap();
    }
    assert!(member.is_purged_after(1000));
    let backup = Import::open(Arc::new(Bytes::from(member.file))).unwrap();
    assert_eq!(backup.parts(true).map(|rows| rows.unwrap().len()).sum::<usize>(), PUTS as usize);
    assert_eq!(backup.metadata().unwrap().compact_revision, 0);
}

#[test]
fn a_physical_compaction_is_answered_only_after_the_backup_and_the_purge() {
    let mut member = Member::backing_up(u64::MAX);
    let compaction = CompactionRequest { revision: PUTS, physical: true };
    member.cluster.send_message("1", &ClientMessage::Request(Call::new(2, compaction.into())));
    assert!(!member.is_purged_after(100_000) && member.cluster.replies.is_empty());
    assert!(member.cluster.run_to(200_000, |cluster| !cluster.replies.is_empty()));
    assert!(member.is_purged_after(0));
}

#[test]
fn a_backup_begins_with_the_first_part_of_the_history() {
    let member = Member::backing_up(u64::MAX);
    let (length, values) = (member.export.length().unwrap(), PUTS as u64 * VALUE_BYTES as u64);
    assert!(member.file.len() > VALUE_BYTES && (values..values * 107 / 100).contains(&length));
}

#[test]
fn a_backup_that_is_abandoned_or_idle_holds_no_purge() {
    for is_abandoned in [true, false] {
        let mut member = Member::backing_up(u64::MAX);
        member.compact();
        if is_abandoned {
            member.call(member.export.notice(true).unwrap()).unwrap();
        }
        assert!(member.is_purged_after(if is_abandoned { 1000 } else { 121_000 }));
        assert!(member.interruption().contains("was idle"));
    }
}

#[test]
fn a_backup_fails_before_the_quota_is_reached() {
    let mut member = Member::backing_up(6_000_000);
    member.compact();
    assert!(!member.is_purged_after(1000));
    member.put(40);
    assert!(member.interruption().contains("is short of space"));
}

#[test]
fn near_the_quota_a_backup_gives_way_only_to_a_purge_that_helps() {
    // The store is at 80% of its quota, or at all of it.
    for (quota_bytes, deletes) in [(3_750_000, false), (3_002_000, false), (3_750_000, true)] {
        let mut member = Member::start(StorageLimits { quota_bytes, ..StorageLimits::NATIVE });
        let put = |key: i64, bytes| PutRequest {
            key: key.to_string().into(),
            value: vec![7; bytes].into(),
            ..<_>::default()
        };
        member.call(put(0, 1)).unwrap();
        (0..PUTS).for_each(|key| drop(member.call(put(key, VALUE_BYTES)).unwrap()));
        member.read_part().unwrap();
        if deletes {
            let (key, range_end) = ("1".into(), "2".into());
            member.call(DeleteRangeRequest { key, range_end, ..<_>::default() }).unwrap();
        }
        let revision = PUTS + 2 + i64::from(deletes);
        member.call(CompactionRequest { revision, physical: false }).unwrap();
        assert_eq!((member.is_purged_after(1000), member.read_part().is_err()), (deletes, deletes));
    }
}

#[test]
fn a_backup_right_after_a_compaction_near_the_quota_waits_for_the_purge() {
    let mut member = Member::backing_up(4_000_000);
    member.call(member.export.notice(true).unwrap()).unwrap();
    (member.export, member.file) = (Export::new(), Vec::new());
    member.cluster.slow_jobs("1", 20);
    member.call(CompactionRequest { revision: 10, physical: false }).unwrap();
    while member.export.next().is_some() {
        member.read_part().unwrap();
        member.cluster.run_until(member.cluster.now() + 1000);
    }
    let backup = Import::open(Arc::new(Bytes::from(member.file))).unwrap();
    assert_eq!(backup.metadata().unwrap().compact_revision, 10);
}

#[test]
fn the_id_of_a_backup_reads_no_later_revision() {
    let mut member = Member::backing_up(u64::MAX);
    member.put(1);
    let mut request = member.export.next().unwrap();
    (request.revision, request.main) = (0, PUTS + 2);
    let part = HistoryPartResponse::try_from(member.call(request).unwrap()).unwrap();
    assert!(part.rows.is_empty() && part.auth.is_none());
    request.backup ^= 2;
    assert!(member.call(request).is_err());
}

#[test]
fn a_purge_within_the_last_part_of_the_history_fails_its_read() {
    let mut member = Member::start(StorageLimits { read_keys: 1, ..StorageLimits::NATIVE });
    let put = |key: i64| PutRequest { key: key.to_string().into(), ..<_>::default() };
    for key in 0..200 {
        member.call(put(key)).unwrap();
    }
    member.call(DeleteRangeRequest { key: "0".into(), ..<_>::default() }).unwrap();
    member.call(put(1)).unwrap();
    // The read passes the put of the deleted key before the purge, and its tombstone after it.
    let compaction = CompactionRequest { revision: 203, physical: true };
    let cluster = &mut member.cluster;
    cluster.slow_turns("1", 5);
    for (id, request) in [(2, HistoryPartRequest::default().into()), (3, compaction.into())] {
        cluster.send_message("1", &ClientMessage::Request(Call::new(id, request)));
    }
    assert!(cluster.run_to(cluster.now() + 60_000, |cluster| cluster.replies.len() == 2));
    let Some((_, ServerMessage::Response(read))) = cluster.replies.pop() else {
        panic!("no answer")
    };
    assert_eq!(read.id, 2, "the purge has to end first");
    assert!(read.result.map(drop).unwrap_err().to_string().contains("start over"));
}

#[test]
fn flushes_without_a_pause_do_not_hold_back_purges_until_the_quota_is_exceeded() {
    for defragments in [false, true] {
        let quota_bytes = 20 * PUTS as u64 * VALUE_BYTES as u64;
        let limits = StorageLimits { quota_bytes, flush_rows: 1, ..StorageLimits::NATIVE };
        let mut member = Member::start(limits);
        member.put(PUTS);
        member.cluster.run_until(member.cluster.now() + 1000);
        member.cluster.slow_jobs("1", 100);
        if defragments {
            // No purge begins before the copy has ended.
            let call = Call::new(2, DefragmentRequest::default().into());
            member.cluster.send_message("1", &ClientMessage::Request(call));
        }
        for revision in PUTS..25 * PUTS {
            member.cluster.run_until(member.cluster.now() + 50);
            member.put(1);
            member.call(CompactionRequest { revision, physical: false }).unwrap();
        }
    }
}
