//! Views of a member's state, for tests and the page's simulation (the Lab).

use api::frame::MemberIdentity;
use api::history::{HistoryPartRequest, HistoryPartResponse};
use api::identity::Boot;
use api::kv::PutRequest;
use api::member_keys::KeyPair;
use api::noise::Session;
use api::session::Request;
use mvcc::{Budget, HistoryCursor};
use raft::eraftpb::EntryType;

use super::{Node, Stage};
use crate::consensus::raft_node::RaftNode;
use crate::peers::memory_snapshot::MemorySnapshot;
use crate::space::holds::is_tight;
use crate::state::command::{Kind, LogEntry};

/// The state of a member's log.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct LogView {
    /// The raft id for which the member voted in its term, or 0.
    pub vote: u64,
    /// The first entry that the log still holds.
    pub first: u64,
    /// The last index that the member knows to be committed.
    pub committed: u64,
    /// The last index that is applied to its store.
    pub applied: u64,
    /// The last index of the log.
    pub last: u64,
}

/// An entry in the list of members.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct MemberView {
    /// The member's raft id.
    pub id: u64,
    /// The member's name, once it has started.
    pub name: Option<String>,
    /// Whether the member is a voter in raft.
    pub votes: bool,
    /// Whether the member remains a learner until a client promotes it.
    pub is_learner: bool,
    /// Whether the member is a guest.
    pub is_guest: bool,
}

/// The change of members in a log entry. A number is a raft id.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum MemberChange {
    /// A directory starts as this member.
    Claim(u64),
    /// This member is promoted.
    Promote(u64),
    /// This guest loses its vote.
    Demote(u64),
    /// This member is removed.
    Remove(u64),
    /// An addition, an invitation, or a change of addresses or keys.
    Other,
}

/// The state of raft on a member.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct RaftView {
    /// The member's raft id.
    pub id: u64,
    /// The current term.
    pub term: u64,
    /// Whether the member leads.
    pub leads: bool,
    /// Whether the member has a vote, by the changes of members that it has applied.
    pub votes: bool,
    /// Whether the member is the only voter. There may be learners.
    pub is_only_voter: bool,
    /// The last index that the member knows to be committed.
    pub commit: u64,
    /// Index and term of the last entry that is no longer in its log.
    pub anchor: (u64, u64),
    /// The last index of the member's log.
    pub last: u64,
    /// The last index that is applied to its store.
    pub applied: u64,
    /// The revision of the member's store.
    pub revision: i64,
}

impl Node {
    /// The number of ticks without a message of a leader after which this member stands for
    /// election.
    #[must_use]
    pub fn election_timeout(&self) -> Option<usize> {
        self.stage.raft().map(RaftNode::election_timeout)
    }

    /// The state of raft on this member, once its cluster has formed.
    #[must_use]
    pub fn raft_view(&self) -> Option<RaftView> {
        let raft = self.stage.raft()?;
        Some(RaftView {
            id: raft.id().0,
            term: raft.term(),
            leads: raft.is_leader(),
            votes: !raft.is_learner(),
            is_only_voter: raft.voters().len() == 1,
            commit: raft.commit(),
            anchor: (raft.anchor().index, raft.anchor().term),
            last: raft.log().last(),
            applied: self.state.applied,
            revision: self.state.store.revision(),
        })
    }

    /// The lowest index of this member's log that has changed since the last call.
    #[must_use]
    pub fn take_changed_index(&self) -> u64 {
        self.stage.raft().map_or(u64::MAX, |raft| raft.log().take_changed())
    }

    /// The members, as of the last entry that this member has applied.
    #[must_use]
    pub fn members_view(&self) -> Vec<MemberView> {
        let rules = self.local.rules(&self.state);
        let members = self.state.members.iter().map(|member| MemberView {
            id: member.id.0,
            name: member.is_started().then(|| member.name.clone()),
            votes: member.votes,
            is_learner: member.learner,
            is_guest: rules.is_guest(member),
        });
        members.collect()
    }

    /// The raft ids in the roster by which this member judges its peers.
    #[must_use]
    pub fn roster_view(&self) -> Vec<u64> {
        self.local.peers.rosters.own().members.iter().map(|member| member.id.0).collect()
    }

    /// The change of members in an entry of this member's log, if it has one.
    #[must_use]
    pub fn change_at(&self, index: u64) -> Option<MemberChange> {
        let entry = self.stage.raft()?.log().entry(index);
        let entry = entry.filter(|entry| entry.entry_type() == EntryType::EntryConfChange)?;
        let command = LogEntry::parse(entry).ok()?.into_command()?;
        Some(match (command.request, command.kind) {
            (Request::MemberPromote(promote), _) => MemberChange::Promote(promote.id),
            (Request::MemberRemove(remove), _) => MemberChange::Remove(remove.id),
            (_, Kind::Claim(claim, _)) => MemberChange::Claim(claim.id.0),
            (_, Kind::StatusChange(change)) if !change.is_permanent => {
                MemberChange::Demote(change.id.0)
            }
            _ => MemberChange::Other,
        })
    }

    /// The term and the content of an entry of this member's log.
    #[must_use]
    pub fn entry(&self, index: u64) -> Option<(u64, &[u8])> {
        let entry = self.stage.raft()?.log().entry(index)?;
        Some((entry.term, &entry.data))
    }

    /// The hash of the store at a revision (0 for the newest), if that can still be read.
    #[must_use]
    pub fn store_hash(&self, revision: i64) -> Option<mvcc::Hash> {
        self.state.store.hash(revision).ok()
    }

    /// What a backup of this member would hold. The history must fit into one part.
    #[must_use]
    pub fn backup(&self) -> HistoryPartResponse {
        let store = &self.state.store;
        let mut cursor = HistoryCursor::new(store, &HistoryPartRequest::default())
            .expect("it is the newest revision");
        loop {
            if let Some(part) =
                cursor.step(store, &mut Budget::new(usize::MAX)).expect("the store is intact")
            {
                assert!(part.next.is_none(), "the history has several parts");
                return HistoryPartResponse { auth: Some(self.state.users.stored()), ..part };
            }
        }
    }

    /// Puts a key without a log entry, as a bug might.
    pub fn corrupt(&mut self, put: &PutRequest) {
        self.state.store.put(put).expect("the put is valid");
    }

    /// This member's name, its boot, and its directory's key.
    #[must_use]
    pub fn credentials(&self) -> (MemberIdentity, Option<KeyPair>) {
        let keys = self.local.peers.keys.as_ref();
        (self.local.identity.member_identity(), keys.map(|keys| keys.pair().clone()))
    }

    /// Calls `visit` with each session of Noise: with the boot that sends in it, its id, and
    /// whether this member is that boot.
    pub fn visit_sessions(&self, mut visit: impl FnMut((Boot, u64, bool), &Session)) {
        for ((_, peer, _), channel) in &self.local.peers.noise.channels {
            if let Some(sending) = &channel.sending {
                visit((self.local.identity.boot(), sending.id, true), &sending.session);
            }
            channel.receiving.iter().for_each(|(id, session)| visit((*peer, *id, false), session));
        }
    }

    /// The keys and nonces with which this member is about to send.
    pub fn snapshot_memory(&mut self) -> MemorySnapshot {
        self.local.peers.snapshot()
    }

    /// Goes back to earlier keys and nonces, without noticing it.
    pub fn restore_memory(&mut self, snapshot: MemorySnapshot) {
        self.local.peers.restore(snapshot);
    }

    /// Whether a lack of space limits deletions, or makes readers give way.
    #[must_use]
    pub fn is_short_of_space(&self) -> bool {
        let Stage::Running(running) = &self.stage else { return false };
        is_tight(&self.local, &self.state, &running.space)
    }

    /// The boots of the peers with which this member exchanges raft's messages.
    #[must_use]
    pub fn accepted_boots(&self) -> Vec<Boot> {
        let peers = self.local.peers.by_name.values().filter(|peer| peer.is_up());
        peers.filter_map(|peer| Some(peer.active.as_ref()?.boot)).collect()
    }

    /// If this leader has just appended a change of the voters, and is not forced: for each voter
    /// after the change, whether it is connected.
    #[must_use]
    pub fn voters_after(&self, index: u64) -> Option<Vec<bool>> {
        let raft =
            self.stage.raft().filter(|raft| raft.is_leader() && !raft.is_forcing_new_cluster())?;
        let entry = raft.log().entry(index).filter(|entry| entry.term == raft.term())?;
        let command = LogEntry::parse(entry).ok()?.into_command();
        let command = command.filter(|_| index > self.state.applied)?;
        let mut members = self.state.members.clone();
        let rules = self.local.rules(&self.state);
        match command.kind {
            Kind::StatusChange(change) => members.apply_status_change(change),
            _ => drop(members.apply(rules, command.id, &command.request).ok()?),
        }
        let voters = members.conf().voters;
        let up = self.local.peers.up();
        let is_connected = |id: &u64| *id == raft.id().0 || up.contains(id);
        (voters != self.state.members.conf().voters)
            .then(|| voters.iter().map(is_connected).collect())
    }

    /// The state of this member's log, once its cluster has formed.
    #[must_use]
    pub fn log_view(&self) -> Option<LogView> {
        let raft = self.stage.raft()?;
        let first = raft.anchor().index + 1;
        let last = raft.log().last();
        Some(LogView {
            vote: raft.vote(),
            first,
            committed: raft.commit(),
            applied: self.state.applied,
            last,
        })
    }
}
