//! Tests of raft with a disk that hangs or is full.

use api::identity::RaftId;
use api::limits::REQUEST_BYTES;

use super::*;
use crate::consensus::admission::{Admit, Forwarded, MAX_FORWARDED};
use crate::consensus::unsynced::UNSYNCED_BYTES;
use crate::host::config::StorageLimits;

const MIB: usize = 1024 * 1024;
const LIMITS: StorageLimits = StorageLimits::NATIVE;

/// Member 1 of a cluster. Tests run it step by step.
struct Raft {
    node: RaftNode,
    batch: u64,
}

impl Raft {
    fn new(voters: Vec<u64>) -> Self {
        let conf = ConfState { voters, ..ConfState::default() };
        let start = RaftStart {
            hard_state: HardState::default(),
            anchor: LogPosition::default(),
            entries: Vec::new(),
            applied: 0,
        };
        let node =
            RaftNode::new(1, conf, start, 1, Timing::default(), Admission::new(LIMITS, u64::MAX));
        Self { node: node.expect("start from an empty log"), batch: 0 }
    }

    /// A leader whose log is durable.
    fn leading() -> Self {
        let mut raft = Self::new(vec![1]);
        raft.node.campaign();
        raft.turn();
        raft.sync();
        raft
    }

    /// Drains raft's `Ready`s into batches, without syncing them.
    fn turn(&mut self) {
        while self.node.has_ready() {
            let batch = self.batch + 1;
            if !self.node.step_ready(batch).records.is_empty() {
                self.batch = batch;
            }
        }
    }

    /// Member 2 leads, and appends an entry of this size.
    fn append(&mut self, index: u64, bytes: usize) {
        let entry = Entry { term: 1, index, data: vec![0; bytes].into(), ..Entry::default() };
        let mut message = Message {
            from: 2,
            to: 1,
            term: 1,
            index: index - 1,
            log_term: u64::from(index > 1),
            entries: vec![entry],
            ..Message::default()
        };
        message.set_msg_type(MessageType::MsgAppend);
        self.node.step(2, &message.encode_to_vec()).expect("the append is valid");
        self.turn();
    }

    /// Member 2 forwards a command of this size.
    fn forward(&mut self, bytes: usize, needs_space: bool) {
        let command = vec![0; bytes];
        self.node.begin_admission_turn();
        self.node.admission().queue(Forwarded {
            from: RaftId(2),
            command,
            needs_space,
            changes_members: false,
            deadline: crate::clock::Time::NEVER,
        });
    }

    /// Proposes all forwarded commands that are admitted.
    fn propose_forwarded(&mut self) {
        self.node.begin_admission_turn();
        for needs_space in [false, true] {
            while let Some((Forwarded { command, .. }, admits)) =
                self.node.next_forwarded(needs_space)
            {
                assert!(admits == Admit::Never || self.node.propose(command, needs_space));
            }
        }
        self.turn();
    }

    /// Proposes commands that need space until no more are admitted. Returns their total size.
    fn fill(&mut self, bytes: usize) -> usize {
        self.node.begin_admission_turn();
        let mut admitted = 0;
        while self.node.admits(bytes, true) == Admit::Now {
            assert!(self.node.propose(vec![0; bytes], true));
            admitted += bytes;
        }
        self.turn();
        admitted
    }

    /// Reports all batches as durable.
    fn sync(&mut self) {
        self.node.persisted(self.batch);
        self.turn();
    }
}

#[test]
fn a_leaders_uncommitted_writes_fit_into_the_reserve() {
    for bytes in [100, MIB / 4, REQUEST_BYTES] {
        let mut raft = Raft::leading();
        let admitted = raft.fill(bytes);
        assert_eq!(admitted, LIMITS.log_bytes.div_ceil(bytes) * bytes);
        let needed = (admitted + LIMITS.margin_bytes(true)) as u64;
        assert!(needed <= LIMITS.log_reserve_bytes(), "{admitted}");
        // Commands that free space are still admitted.
        assert_eq!(raft.node.admits(bytes, false), Admit::Now);
        // Once the admitted writes are committed, as many again are admitted.
        raft.sync();
        assert_eq!(raft.fill(bytes), admitted);
    }
}

#[test]
fn a_leader_whose_disk_hangs_stops_appending() {
    let mut raft = Raft::leading();
    for _ in 0..2 * UNSYNCED_BYTES / MIB {
        if raft.node.admits(MIB, false) == Admit::Now {
            assert!(raft.node.propose(vec![0; MIB], false));
            raft.turn();
        }
    }
    let appended = raft.node.raw.store().size().1;
    assert!((UNSYNCED_BYTES - MIB..=UNSYNCED_BYTES).contains(&appended), "{appended}");
    assert_eq!(raft.node.admits(1, false), Admit::Later);
    raft.sync();
    assert_eq!(raft.node.admits(1, false), Admit::Now);
}

#[test]
fn a_follower_whose_disk_hangs_drops_appends() {
    let mut raft = Raft::new(vec![1, 2]);
    for index in 1..=(2 * UNSYNCED_BYTES / MIB) as u64 {
        raft.append(index, MIB);
    }
    let last = raft.node.last_index() as usize * MIB;
    assert!((UNSYNCED_BYTES - MIB..=UNSYNCED_BYTES).contains(&last), "{last}");
    assert_eq!(raft.node.leader(), 2, "the follower keeps its leader");
}

#[test]
fn forwarded_writes_wait_unless_they_need_no_space() {
    let mut raft = Raft::leading();
    let before = raft.node.last_index();
    for _ in 0..20 {
        raft.forward(MIB, true);
    }
    raft.forward(10, false);
    raft.propose_forwarded();
    let admitted = LIMITS.log_bytes.div_ceil(MIB) as u64 + 1;
    assert_eq!(raft.node.last_index() - before, admitted);
    for _ in 0..20 {
        raft.sync();
        raft.propose_forwarded();
    }
    assert_eq!(raft.node.last_index() - before, 21, "every write must be appended");
}

#[test]
fn too_many_forwarded_writes_are_dropped() {
    for (bytes, limit) in [(MIB, LIMITS.forwarded_bytes() / MIB), (1, MAX_FORWARDED)] {
        let mut raft = Raft::leading();
        let before = raft.node.last_index();
        for _ in 0..limit + 10 {
            raft.forward(bytes, true);
        }
        for _ in 0..limit {
            raft.propose_forwarded();
            raft.sync();
            // The store has flushed these entries.
            raft.node.admission().set_behind(false, <_>::default());
        }
        assert_eq!(raft.node.last_index() - before, limit as u64);
    }
}

#[test]
fn writes_forwarded_in_another_term_are_dropped() {
    let mut raft = Raft::leading();
    raft.fill(MIB);
    raft.forward(10, true);
    raft.node.step_down();
    raft.sync();
    assert!(raft.node.campaign());
    raft.turn();
    raft.sync();
    assert!(raft.node.is_leader());
    let last = raft.node.last_index();
    raft.propose_forwarded();
    assert_eq!(raft.node.last_index(), last);
}

#[test]
fn a_write_that_does_not_fit_delays_no_other() {
    let mut raft = Raft::leading();
    let before = raft.node.last_index();
    raft.node.admission().set_free_bytes(MIB as u64);
    raft.forward(MIB, true);
    raft.forward(MIB / 4, true);
    raft.propose_forwarded();
    assert_eq!(raft.node.last_index() - before, 1, "only the small write must be appended");
    raft.sync();
    raft.node.begin_admission_turn();
    assert_eq!(raft.node.admits(MIB, true), Admit::Never);
    assert_eq!(raft.node.admits(MIB, false), Admit::Never);
    // Space is kept for commands that free space, and for raft.
    let all = MIB - LIMITS.margin_bytes(true) - 256;
    assert_eq!(raft.node.admits(all, true), Admit::Now);
    assert_eq!(raft.node.admits(all + 1, true), Admit::Never);
    assert_eq!(raft.node.admits(all + 1, false), Admit::Now);
    // The peer with the least free space counts.
    raft.node.admission().set_peers_free_bytes((MIB / 2) as u64);
    assert_eq!(raft.node.admits(all, true), Admit::Never);
    // A full peer does not block commands that free space.
    assert_eq!(raft.node.admits(all, false), Admit::Now);
    raft.node.admission().set_peers_free_bytes(u64::MAX);
    // The reported free space may not include the last proposal yet.
    assert!(raft.node.propose(vec![0; all], true));
    assert_eq!(raft.node.admits(10, true), Admit::Later);
    raft.turn();
    assert_eq!(raft.node.admits(10, true), Admit::Later);
}
