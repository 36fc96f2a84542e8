//! The status that a member reports to its own page, and to the clients of its relay.

use prost::Message;
use serde::{Deserialize, Serialize};

use crate::identity::{Boot, ClusterId, RaftId};
use crate::through::message_through;
use crate::{ErrorKind, Reason};

/// The role of a member in its cluster.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub enum Role {
    /// The member's cluster has not formed yet.
    Waiting {
        /// The names of the initial members that are not connected yet.
        awaited: Vec<String>,
    },
    /// The member leads.
    Leader,
    /// The member follows a leader.
    #[default]
    Follower,
    /// The member asks for votes.
    Candidate,
    /// The member's peers, or the relay, refuse it.
    Refused(Reason),
    /// The member has stopped itself, because continuing could lose data.
    Halted(Reason),
}

/// The state of the connection to a peer.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum LinkState {
    /// The peer is not connected.
    Down,
    /// The handshake is under way.
    Greeting,
    /// The handshake is complete.
    Up,
    /// A relay has announced the peer. Both are guests without a vote, and so need no handshake.
    Announced,
}

impl LinkState {
    /// Whether the peer is connected, or would be when it is needed.
    pub fn is_reachable(self) -> bool {
        matches!(self, Self::Up | Self::Announced)
    }
}

/// A peer, as a member sees it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct PeerReport {
    /// The peer's name.
    pub name: String,
    /// The state of the connection to the peer.
    pub link: LinkState,
}

/// One of the last entries of a member's log.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct EntryReport {
    /// The entry's index.
    pub index: u64,
    /// The term of the leader that appended the entry.
    pub term: u64,
    /// The entry's command in a few words, such as `put key1`. Only the member's own host gets it:
    /// it is not encoded, because the clients of a relay have not logged in.
    pub command: String,
}

/// The status of a member.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct MemberReport {
    /// The member's name.
    pub name: String,
    /// The member's cluster, once that has formed.
    pub cluster: Option<ClusterId>,
    /// The member's raft id, once its cluster has formed.
    pub raft: Option<RaftId>,
    /// The member's current boot (run).
    pub boot: Boot,
    /// The member's role.
    pub role: Role,
    /// The leader's name, if the member knows one.
    pub leader: Option<String>,
    /// Raft term.
    pub term: u64,
    /// Last committed index.
    pub commit: u64,
    /// Last applied index.
    pub applied: u64,
    /// The last index of the member's log.
    pub last: u64,
    /// The last index of the member's log that is synced. `synced <= last`.
    pub synced: u64,
    /// The store's revision.
    pub revision: i64,
    /// The cluster's feature level: it determines which operations and fields the log may contain.
    pub level: u32,
    /// Every other member.
    pub peers: Vec<PeerReport>,
    /// The names of members without a vote.
    pub observers: Vec<String>,
    /// The names of guests: invited members that may leave at any time.
    pub guests: Vec<String>,
    /// The last entries of the member's log, as far as it has them in memory.
    pub entries: Vec<EntryReport>,
    /// How far the member is, while it catches up. Only its own host gets this.
    pub download: Option<Download>,
}

/// The progress of a member that catches up, in bytes.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Download {
    /// What has arrived.
    pub received: u64,
    /// What the member needs in all, estimated. `received <= total`.
    pub total: u64,
}

/// The kinds of messages between members, for the page that shows them.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum MessageKind {
    /// Any other message, such as handshakes and forwarded requests.
    Other,
    /// The answer of a follower to a heartbeat.
    HeartbeatAnswer,
    /// A heartbeat of the leader.
    Heartbeat,
    /// A follower's acknowledgement that entries are durable in its log.
    AppendAnswer,
    /// Entries for the log.
    Append,
    /// A snapshot of the store, for a member that is far behind.
    Snapshot,
    /// A vote was refused.
    VoteRefused,
    /// A vote was granted.
    VoteGranted,
    /// A candidate asks for a vote, or first for a pre-vote.
    Vote,
}

impl MessageKind {
    /// The kind with this discriminant; [`Other`](Self::Other) for an unknown one.
    #[must_use]
    pub fn of(number: u64) -> Self {
        use MessageKind::*;
        let all = [
            HeartbeatAnswer,
            Heartbeat,
            AppendAnswer,
            Append,
            Snapshot,
            VoteRefused,
            VoteGranted,
            Vote,
        ];
        all.into_iter().find(|kind| *kind as u64 == number).unwrap_or(Other)
    }
}

/// A report on the wire. `role` numbers the variants of [`Role`] from 1.
#[derive(Clone, PartialEq, Message)]
struct Wire {
    #[prost(string, tag = "1")]
    name: String,
    #[prost(message, optional, tag = "2")]
    cluster: Option<ClusterId>,
    #[prost(message, optional, tag = "3")]
    raft: Option<RaftId>,
    #[prost(message, required, tag = "4")]
    boot: Boot,
    #[prost(uint32, tag = "5")]
    role: u32,
    /// The names that a waiting member awaits, or the reason if it is refused or has halted.
    #[prost(string, repeated, tag = "6")]
    texts: Vec<String>,
    #[prost(string, optional, tag = "7")]
    leader: Option<String>,
    #[prost(uint64, tag = "8")]
    term: u64,
    #[prost(uint64, tag = "9")]
    commit: u64,
    #[prost(uint64, tag = "10")]
    applied: u64,
    #[prost(int64, tag = "11")]
    revision: i64,
    #[prost(message, repeated, tag = "12")]
    peers: Vec<PeerWire>,
    #[prost(uint32, tag = "13")]
    level: u32,
    #[prost(uint64, tag = "14")]
    last: u64,
    #[prost(uint64, tag = "15")]
    synced: u64,
    #[prost(string, repeated, tag = "16")]
    observers: Vec<String>,
    #[prost(string, repeated, tag = "17")]
    guests: Vec<String>,
    #[prost(message, repeated, tag = "18")]
    entries: Vec<EntryWire>,
    /// The number of the reason's kind, or 0.
    #[prost(uint64, tag = "19")]
    kind: u64,
}

/// An entry on the wire, without its command.
#[derive(Clone, PartialEq, Message)]
struct EntryWire {
    #[prost(uint64, tag = "1")]
    index: u64,
    #[prost(uint64, tag = "2")]
    term: u64,
}

/// A peer on the wire. `link` numbers the variants of [`LinkState`] from 1.
#[derive(Clone, PartialEq, Message)]
struct PeerWire {
    #[prost(string, tag = "1")]
    name: String,
    #[prost(uint32, tag = "2")]
    link: u32,
}

impl From<&MemberReport> for Wire {
    fn from(report: &MemberReport) -> Self {
        let (role, texts) = match &report.role {
            Role::Waiting { awaited } => (1, awaited.clone()),
            Role::Leader => (2, Vec::new()),
            Role::Follower => (3, Vec::new()),
            Role::Candidate => (4, Vec::new()),
            Role::Refused(reason) => (5, vec![reason.text.clone()]),
            Role::Halted(reason) => (6, vec![reason.text.clone()]),
        };
        let kind = match &report.role {
            Role::Refused(reason) | Role::Halted(reason) => reason.kind,
            _ => None,
        };
        let link = |peer: &PeerReport| match peer.link {
            LinkState::Down => 1,
            LinkState::Greeting => 2,
            LinkState::Up => 3,
            LinkState::Announced => 4,
        };
        let peers = report.peers.iter();
        let entry = |entry: &EntryReport| EntryWire { index: entry.index, term: entry.term };
        Self {
            name: report.name.clone(),
            cluster: report.cluster,
            raft: report.raft,
            boot: report.boot,
            role,
            texts,
            kind: kind.map_or(0, |kind| kind as u64),
            leader: report.leader.clone(),
            term: report.term,
            commit: report.commit,
            applied: report.applied,
            last: report.last,
            synced: report.synced,
            revision: report.revision,
            level: report.level,
            peers: peers.map(|p| PeerWire { name: p.name.clone(), link: link(p) }).collect(),
            observers: report.observers.clone(),
            guests: report.guests.clone(),
            entries: report.entries.iter().map(entry).collect(),
        }
    }
}

impl From<Wire> for MemberReport {
    fn from(wire: Wire) -> Self {
        let reason = |mut texts: Vec<String>| {
            Reason::received(ErrorKind::numbered(wire.kind), texts.pop().unwrap_or_default())
        };
        let role = match wire.role {
            1 => Role::Waiting { awaited: wire.texts },
            2 => Role::Leader,
            4 => Role::Candidate,
            5 => Role::Refused(reason(wire.texts)),
            6 => Role::Halted(reason(wire.texts)),
            _ => Role::Follower,
        };
        let link = |number| match number {
            2 => LinkState::Greeting,
            3 => LinkState::Up,
            4 => LinkState::Announced,
            _ => LinkState::Down,
        };
        let peers = wire.peers.into_iter();
        let entry = |EntryWire { index, term }| EntryReport { index, term, ..<_>::default() };
        Self {
            name: wire.name,
            cluster: wire.cluster,
            raft: wire.raft,
            boot: wire.boot,
            role,
            leader: wire.leader,
            term: wire.term,
            commit: wire.commit,
            applied: wire.applied,
            last: wire.last,
            synced: wire.synced,
            revision: wire.revision,
            level: wire.level,
            peers: peers.map(|p| PeerReport { name: p.name, link: link(p.link) }).collect(),
            observers: wire.observers,
            guests: wire.guests,
            entries: wire.entries.into_iter().map(entry).collect(),
            download: None,
        }
    }
}

message_through!(MemberReport, Wire);

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_commands_of_entries_stay_with_the_host() {
        let report = |command: &str| MemberReport {
            entries: vec![EntryReport { index: 7, term: 2, command: command.into() }],
            guests: vec!["ada".into()],
            ..<_>::default()
        };
        assert_eq!(MemberReport::decode(&*report("put secret").encode_to_vec()), Ok(report("")));
    }

    #[test]
    fn reports_round_trip() {
        let roles = [
            Role::Waiting { awaited: vec!["2".into(), "3".into()] },
            Role::Leader,
            Role::Follower,
            Role::Candidate,
            Role::Refused("wiped".into()),
            Role::Halted("damaged".into()),
        ];
        for (role, link) in roles.into_iter().zip([LinkState::Down, LinkState::Up].iter().cycle()) {
            let peers = vec![PeerReport { name: "2".into(), link: *link }];
            let cluster = Some(ClusterId(7));
            let leader = Some("2".into());
            let name = "1".into();
            let last = 9;
            let synced = 8;
            let observers = vec!["2".into()];
            let report = MemberReport {
                name,
                cluster,
                role,
                leader,
                last,
                synced,
                peers,
                observers,
                ..<_>::default()
            };
            assert_eq!(MemberReport::decode(&*report.encode_to_vec()), Ok(report));
        }
    }
}
