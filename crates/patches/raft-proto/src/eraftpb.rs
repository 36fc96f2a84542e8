//! Raft's messages, entries and states, with the field numbers of `raft`'s own definitions.
//!
//! Logs and peers depend on this encoding, so field numbers must never change.

use std::sync::LazyLock;

use bytes::Bytes;

/// The kind of a log entry.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, prost::Enumeration)]
#[repr(i32)]
pub enum EntryType {
    /// A command for the state machine.
    EntryNormal = 0,
    /// A [`ConfChange`].
    EntryConfChange = 1,
    /// A [`ConfChangeV2`].
    EntryConfChangeV2 = 2,
}

/// The kind of a raft message.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, prost::Enumeration)]
#[repr(i32)]
#[expect(missing_docs, reason = "the names are those of the raft paper and of `raft`")]
pub enum MessageType {
    MsgHup = 0,
    MsgBeat = 1,
    MsgPropose = 2,
    MsgAppend = 3,
    MsgAppendResponse = 4,
    MsgRequestVote = 5,
    MsgRequestVoteResponse = 6,
    MsgSnapshot = 7,
    MsgHeartbeat = 8,
    MsgHeartbeatResponse = 9,
    MsgUnreachable = 10,
    MsgSnapStatus = 11,
    MsgCheckQuorum = 12,
    MsgTransferLeader = 13,
    MsgTimeoutNow = 14,
    MsgReadIndex = 15,
    MsgReadIndexResp = 16,
    MsgRequestPreVote = 17,
    MsgRequestPreVoteResponse = 18,
}

/// How a change of several members passes through joint consensus.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, prost::Enumeration)]
#[repr(i32)]
pub enum ConfChangeTransition {
    /// Use joint consensus only if the change needs it, and leave it automatically.
    Auto = 0,
    /// Always use joint consensus, and leave it automatically.
    Implicit = 1,
    /// Always use joint consensus, and stay in it until an empty [`ConfChangeV2`] is applied.
    Explicit = 2,
}

/// The kind of a membership change.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, prost::Enumeration)]
#[repr(i32)]
pub enum ConfChangeType {
    /// The member becomes a voter.
    AddNode = 0,
    /// The member is removed.
    RemoveNode = 1,
    /// The member becomes a learner.
    AddLearnerNode = 2,
}

/// An entry of the log.
#[derive(Clone, PartialEq, Eq, prost::Message)]
#[expect(missing_docs, reason = "the names are those of the raft paper and of `raft`")]
pub struct Entry {
    #[prost(enumeration = "EntryType", tag = "1")]
    pub entry_type: i32,
    #[prost(uint64, tag = "2")]
    pub term: u64,
    #[prost(uint64, tag = "3")]
    pub index: u64,
    #[prost(bytes = "bytes", tag = "4")]
    pub data: Bytes,
    #[prost(bytes = "bytes", tag = "6")]
    pub context: Bytes,
    /// Unused; `raft` keeps this field for compatibility with old logs.
    #[prost(bool, tag = "5")]
    pub sync_log: bool,
}

/// The membership, index and term at which a snapshot was taken.
#[derive(Clone, PartialEq, Eq, prost::Message)]
#[expect(missing_docs, reason = "the names are those of the raft paper and of `raft`")]
pub struct SnapshotMetadata {
    #[prost(message, optional, tag = "1")]
    pub conf_state: Option<ConfState>,
    #[prost(uint64, tag = "2")]
    pub index: u64,
    #[prost(uint64, tag = "3")]
    pub term: u64,
}

/// A snapshot of the state machine.
#[derive(Clone, PartialEq, Eq, prost::Message)]
#[expect(missing_docs, reason = "the names are those of the raft paper and of `raft`")]
pub struct Snapshot {
    #[prost(bytes = "bytes", tag = "1")]
    pub data: Bytes,
    #[prost(message, optional, tag = "2")]
    pub metadata: Option<SnapshotMetadata>,
}

/// A raft message.
#[derive(Clone, PartialEq, Eq, prost::Message)]
#[expect(missing_docs, reason = "the names are those of the raft paper and of `raft`")]
pub struct Message {
    #[prost(enumeration = "MessageType", tag = "1")]
    pub msg_type: i32,
    #[prost(uint64, tag = "2")]
    pub to: u64,
    #[prost(uint64, tag = "3")]
    pub from: u64,
    #[prost(uint64, tag = "4")]
    pub term: u64,
    #[prost(uint64, tag = "5")]
    pub log_term: u64,
    #[prost(uint64, tag = "6")]
    pub index: u64,
    #[prost(message, repeated, tag = "7")]
    pub entries: Vec<Entry>,
    #[prost(uint64, tag = "8")]
    pub commit: u64,
    #[prost(uint64, tag = "15")]
    pub commit_term: u64,
    #[prost(message, optional, tag = "9")]
    pub snapshot: Option<Snapshot>,
    #[prost(uint64, tag = "13")]
    pub request_snapshot: u64,
    #[prost(bool, tag = "10")]
    pub reject: bool,
    #[prost(uint64, tag = "11")]
    pub reject_hint: u64,
    #[prost(bytes = "bytes", tag = "12")]
    pub context: Bytes,
    #[prost(uint64, tag = "14")]
    pub deprecated_priority: u64,
    #[prost(int64, tag = "16")]
    pub priority: i64,
}

/// The state that a member must persist: its term, vote and commit index.
#[derive(Clone, PartialEq, Eq, prost::Message)]
#[expect(missing_docs, reason = "the names are those of the raft paper and of `raft`")]
pub struct HardState {
    #[prost(uint64, tag = "1")]
    pub term: u64,
    #[prost(uint64, tag = "2")]
    pub vote: u64,
    #[prost(uint64, tag = "3")]
    pub commit: u64,
}

/// The membership of the cluster.
#[derive(Clone, PartialEq, Eq, prost::Message)]
pub struct ConfState {
    /// The ids of the voters.
    #[prost(uint64, repeated, tag = "1")]
    pub voters: Vec<u64>,
    /// The ids of the learners.
    #[prost(uint64, repeated, tag = "2")]
    pub learners: Vec<u64>,
    /// The voters of the old configuration, during joint consensus.
    #[prost(uint64, repeated, tag = "3")]
    pub voters_outgoing: Vec<u64>,
    /// Old voters that become learners when joint consensus ends.
    #[prost(uint64, repeated, tag = "4")]
    pub learners_next: Vec<u64>,
    /// Whether joint consensus ends automatically.
    #[prost(bool, tag = "5")]
    pub auto_leave: bool,
}

/// A change of one member.
#[derive(Clone, PartialEq, Eq, prost::Message)]
#[expect(missing_docs, reason = "the names are those of the raft paper and of `raft`")]
pub struct ConfChange {
    #[prost(enumeration = "ConfChangeType", tag = "2")]
    pub change_type: i32,
    #[prost(uint64, tag = "3")]
    pub node_id: u64,
    #[prost(bytes = "bytes", tag = "4")]
    pub context: Bytes,
    #[prost(uint64, tag = "1")]
    pub id: u64,
}

/// One of the changes in a [`ConfChangeV2`].
#[derive(Clone, PartialEq, Eq, prost::Message)]
#[expect(missing_docs, reason = "the names are those of the raft paper and of `raft`")]
pub struct ConfChangeSingle {
    #[prost(enumeration = "ConfChangeType", tag = "1")]
    pub change_type: i32,
    #[prost(uint64, tag = "2")]
    pub node_id: u64,
}

/// A change of several members at once.
#[derive(Clone, PartialEq, Eq, prost::Message)]
#[expect(missing_docs, reason = "the names are those of the raft paper and of `raft`")]
pub struct ConfChangeV2 {
    #[prost(enumeration = "ConfChangeTransition", tag = "1")]
    pub transition: i32,
    #[prost(message, repeated, tag = "2")]
    pub changes: Vec<ConfChangeSingle>,
    #[prost(bytes = "bytes", tag = "3")]
    pub context: Bytes,
}

/// Defines the getters and setters that `raft` calls.
macro_rules! accessors {
    ($($message:ident { $($accessor:tt)* })*) => {
        $(impl $message { accessors!(@ $($accessor)*); })*
    };
    (@) => {};
    (@ get $name:ident = $field:ident: $type:ty; $($rest:tt)*) => {
        #[doc = concat!("The field `", stringify!($field), "`.")]
        #[must_use]
        pub fn $name(&self) -> &$type { &self.$field }
        accessors!(@ $($rest)*);
    };
    (@ copy $name:ident = $field:ident: $type:ty; $($rest:tt)*) => {
        #[doc = concat!("The field `", stringify!($field), "`.")]
        #[must_use]
        pub fn $name(&self) -> $type { self.$field }
        accessors!(@ $($rest)*);
    };
    // An enum field, stored as `i32`: call prost's getter, which converts it.
    (@ kind $name:ident = $field:ident: $type:ty; $($rest:tt)*) => {
        #[doc = concat!("The field `", stringify!($field), "`.")]
        #[must_use]
        pub fn $name(&self) -> $type { self.$field() }
        accessors!(@ $($rest)*);
    };
    (@ set $name:ident = $field:ident: $type:ty; $($rest:tt)*) => {
        #[doc = concat!("Sets the field `", stringify!($field), "`.")]
        pub fn $name(&mut self, value: $type) { self.$field = value; }
        accessors!(@ $($rest)*);
    };
    (@ take $name:ident = $field:ident: $type:ty; $($rest:tt)*) => {
        #[doc = concat!("Takes the field `", stringify!($field), "` out of the message.")]
        #[must_use]
        pub fn $name(&mut self) -> $type { std::mem::take(&mut self.$field) }
        accessors!(@ $($rest)*);
    };
    (@ mut $name:ident = $field:ident: $type:ty; $($rest:tt)*) => {
        #[doc = concat!("The field `", stringify!($field), "`, to be changed.")]
        pub fn $name(&mut self) -> &mut $type { &mut self.$field }
        accessors!(@ $($rest)*);
    };
    // A nested message. If it is missing, it reads as the default.
    (@ message $get:ident $set:ident $take:ident $mut:ident = $field:ident: $type:ty;
        $($rest:tt)*) => {
        #[doc = concat!("The field `", stringify!($field), "`, empty if it is missing.")]
        #[must_use]
        pub fn $get(&self) -> &$type {
            static EMPTY: LazyLock<$type> = LazyLock::new(Default::default);
            self.$field.as_ref().unwrap_or(&EMPTY)
        }
        #[doc = concat!("Sets the field `", stringify!($field), "`.")]
        pub fn $set(&mut self, value: $type) { self.$field = Some(value); }
        #[doc = concat!("Takes the field `", stringify!($field), "` out of the message.")]
        #[must_use]
        pub fn $take(&mut self) -> $type { self.$field.take().unwrap_or_default() }
        #[doc = concat!("The field `", stringify!($field), "`, to be changed.")]
        pub fn $mut(&mut self) -> &mut $type { self.$field.get_or_insert_default() }
        accessors!(@ $($rest)*);
    };
}

accessors! {
    Entry {
        kind get_entry_type = entry_type: EntryType;
        copy get_term = term: u64;
        copy get_index = index: u64;
        set set_index = index: u64;
        get get_data = data: [u8];
        take take_data = data: Bytes;
        take take_context = context: Bytes;
    }
    SnapshotMetadata {
        message get_conf_state set_conf_state take_conf_state mut_conf_state
            = conf_state: ConfState;
        copy get_term = term: u64;
        copy get_index = index: u64;
    }
    Snapshot {
        get get_data = data: [u8];
        message get_metadata set_metadata take_metadata mut_metadata = metadata: SnapshotMetadata;
    }
    Message {
        kind get_msg_type = msg_type: MessageType;
        copy get_index = index: u64;
        set set_index = index: u64;
        get get_entries = entries: [Entry];
        set set_entries = entries: Vec<Entry>;
        take take_entries = entries: Vec<Entry>;
        mut mut_entries = entries: Vec<Entry>;
        set set_commit = commit: u64;
        set set_priority = priority: i64;
        take take_context = context: Bytes;
        message get_snapshot set_snapshot take_snapshot mut_snapshot = snapshot: Snapshot;
    }
    ConfState {
        get get_voters = voters: [u64];
        get get_learners = learners: [u64];
        get get_voters_outgoing = voters_outgoing: [u64];
        get get_learners_next = learners_next: [u64];
        set set_voters = voters: Vec<u64>;
        set set_learners = learners: Vec<u64>;
        set set_voters_outgoing = voters_outgoing: Vec<u64>;
        set set_learners_next = learners_next: Vec<u64>;
    }
    ConfChange {
        kind get_change_type = change_type: ConfChangeType;
        take take_context = context: Bytes;
    }
    ConfChangeSingle {
        kind get_change_type = change_type: ConfChangeType;
    }
    ConfChangeV2 {
        kind get_transition = transition: ConfChangeTransition;
        set set_changes = changes: Vec<ConfChangeSingle>;
    }
}

impl Snapshot {
    /// Whether there is no snapshot.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.get_metadata().index == 0
    }
}

impl<V, L> From<(V, L)> for ConfState
where
    V: IntoIterator<Item = u64>,
    L: IntoIterator<Item = u64>,
{
    fn from((voters, learners): (V, L)) -> Self {
        Self {
            voters: voters.into_iter().collect(),
            learners: learners.into_iter().collect(),
            ..Self::default()
        }
    }
}
