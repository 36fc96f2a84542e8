//! The messages between a node and its sidecar.
//!
//! The sidecar is a task in the node's process that talks to other systems: it follows another
//! cluster, and writes the archive. Both ends are the same build and no message is stored, so the
//! format may change freely.

use prost::Message;

use crate::one_of::one_of;
use crate::session::{Answer, Call, ClientMessage};

const RESTORED_FROM: &str = "from archive ";

/// The token of a cluster that is restored from the archive of `cluster`, an id in 16 hexadecimal
/// digits. Data directories hold it, and members pass it on to those that join.
#[must_use]
pub fn restored_token(cluster: &str) -> String {
    [RESTORED_FROM, cluster].concat()
}

/// The id of the archived cluster in a token that begins with a [`restored_token`].
#[must_use]
pub fn restored_from(token: &str) -> Option<u64> {
    u64::from_str_radix(token.strip_prefix(RESTORED_FROM)?.get(..16)?, 16).ok()
}

one_of! {
    /// A message from a node to its sidecar.
    ToSidecar {
        /// The member's state has changed. It is sent before any answer that depends on the change.
        State(MemberState) = 1,
        /// The answer to a call of the sidecar.
        Answer(Answer) = 2,
        /// A client's message to a replica, which the node has not checked. The sidecar replies to
        /// it, or passes it back.
        Route(SessionMessage) = 3,
        /// A call that only the sidecar can answer. The node has checked the user's permission.
        Serve(SessionCall) = 4,
    }
}

one_of! {
    /// A message from a sidecar to its node.
    FromSidecar {
        /// The first message, with the sidecar's tasks. If it has none, no other message follows.
        SidecarTasks(SidecarTasks) = 1,
        /// A call of the sidecar itself.
        Call(Call) = 2,
        /// A message from `Route`, passed back for the node to answer.
        Pass(SessionMessage) = 3,
        /// The answer for a client.
        Reply(SessionAnswer) = 4,
        /// The archive has grown.
        Archived(Archived) = 5,
        /// The lines that the sidecar adds to the member's status.
        Status(StatusLines) = 6,
        /// Whether the archive lets this member form a new cluster.
        ArchiveCheck(ArchiveCheck) = 7,
    }
}

/// The tasks of a sidecar.
#[derive(Clone, Copy, PartialEq, Eq, Message)]
pub struct SidecarTasks {
    /// Whether the sidecar follows another cluster, and routes the requests of clients.
    #[prost(bool, tag = "1")]
    pub follows: bool,
    /// Whether the sidecar writes an archive. The node then deletes compacted history only once it
    /// is archived, and forms a new cluster with others only after an [`ArchiveCheck`].
    #[prost(bool, tag = "2")]
    pub archives: bool,
}

/// The state of a member, as far as its sidecar needs it.
#[derive(Clone, Copy, PartialEq, Eq, Message)]
pub struct MemberState {
    /// The id of the member's cluster; 0 until that has formed.
    #[prost(uint64, tag = "1")]
    pub cluster: u64,
    /// Whether the member is the leader.
    #[prost(bool, tag = "2")]
    pub leads: bool,
    /// Whether the cluster is following another cluster; `None` if it never has.
    #[prost(bool, optional, tag = "3")]
    pub follows: Option<bool>,
    /// The last revision of the followed cluster that the member has applied. It is 0 while the
    /// history has a gap, and if no cluster is followed.
    #[prost(int64, tag = "4")]
    pub reached: i64,
    /// Changes up to this revision may be missing in the member's history.
    #[prost(int64, tag = "5")]
    pub purged: i64,
    /// The id of the archived cluster that this one was restored from ([`restored_from`]), or 0.
    #[prost(uint64, tag = "6")]
    pub restored_from: u64,
    /// Whether authentication is enabled in the replicated state.
    #[prost(bool, tag = "7")]
    pub has_auth: bool,
    /// The id of the cluster that is or was followed, or 0.
    #[prost(uint64, tag = "8")]
    pub followed: u64,
    /// Whether a cutover has begun, and has neither completed nor been undone.
    #[prost(bool, tag = "9")]
    pub is_finishing: bool,
    /// A revision at which the data differs from that of the followed cluster, or 0.
    #[prost(int64, tag = "10")]
    pub differs_at: i64,
    /// Whether compacted history is kept only because it is not archived yet.
    #[prost(bool, tag = "11")]
    pub awaits_archive: bool,
    /// A fingerprint of the followed prefix; `None` if it is not recorded yet.
    #[prost(fixed64, optional, tag = "12")]
    pub prefix: Option<u64>,
    /// Whether the member is one of several initial members, and has neither a cluster nor data.
    #[prost(bool, tag = "13")]
    pub is_founding: bool,
}

/// What the sidecar of a [founding](MemberState::is_founding) member has found in the archive.
#[derive(Clone, PartialEq, Eq, Message)]
pub struct ArchiveCheck {
    /// Why no new cluster may form, for the user; `None` if the archive has no data.
    #[prost(string, optional, tag = "1")]
    pub refusal: Option<String>,
}

/// A message of a client.
#[derive(Clone, PartialEq, Eq, Message)]
pub struct SessionMessage {
    /// The node's number for the client's session.
    #[prost(uint64, tag = "1")]
    pub session: u64,
    /// The message.
    #[prost(message, required, tag = "2")]
    pub message: ClientMessage,
}

/// A call of a client.
#[derive(Clone, PartialEq, Eq, Message)]
pub struct SessionCall {
    /// The node's number for the client's session.
    #[prost(uint64, tag = "1")]
    pub session: u64,
    /// The call.
    #[prost(message, required, tag = "2")]
    pub call: Call,
}

/// An answer for a client.
#[derive(Clone, PartialEq, Eq, Message)]
pub struct SessionAnswer {
    /// The node's number for the client's session.
    #[prost(uint64, tag = "1")]
    pub session: u64,
    /// The answer.
    #[prost(message, required, tag = "2")]
    pub answer: Answer,
}

impl SessionAnswer {
    /// The call id that stands in when a watch is rejected: watch requests have no call id.
    pub const WATCH: u64 = u64::MAX;
}

/// The progress of the archive.
#[derive(Clone, Copy, PartialEq, Eq, Message)]
pub struct Archived {
    /// The history up to this revision is in the archive.
    #[prost(int64, tag = "1")]
    pub revision: i64,
    /// Whether the last attempt to use the archive has failed.
    #[prost(bool, tag = "2")]
    pub is_failing: bool,
}

/// Lines for `endpoint status`. Empty ones are left out.
#[derive(Clone, PartialEq, Eq, Message)]
pub struct StatusLines {
    /// The followed cluster and the replication lag: a `ReplicaStatus`.
    #[prost(string, tag = "1")]
    pub follow: String,
    /// The age of the archive: an `ArchiveStatus`.
    #[prost(string, tag = "2")]
    pub archive: String,
    /// Whether `follow` says that nobody feeds the replica, because its leader does not follow.
    #[prost(bool, tag = "3")]
    pub is_unfed: bool,
    /// The time in `archive`, in milliseconds since 1970, or 0.
    #[prost(uint64, tag = "4")]
    pub archived_until_ms: u64,
}
