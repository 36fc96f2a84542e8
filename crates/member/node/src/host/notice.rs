//! Events for the log of a host. The host words them, and limits their rate.

use api::identity::RaftId;

/// An event that an operator needs to know of. The size of a snapshot is that of its rows.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Notice {
    /// A follower has asked for the first piece of a snapshot of this size.
    SendingSnapshot(RaftId, u64),
    /// The last piece of a snapshot is sent to a follower.
    SentSnapshot(RaftId),
    /// This member begins to receive a snapshot, or starts over.
    ReceivingSnapshot,
    /// A snapshot of this size has replaced the store.
    ReceivedSnapshot(u64),
    /// This member has removed the pieces of a snapshot that it could not complete.
    DroppedSnapshot,
    /// A snapshot needs about this much disk space, which this member lacks; 0 if it is not known.
    NoRoomForSnapshot(u64),
    /// The cluster refuses writes, because the alarm NOSPACE is raised for this member.
    NoSpaceRaised(RaftId),
    /// The last alarm NOSPACE is disarmed.
    NoSpaceEnded,
    /// A purge has begun although a reader needs the compacted revisions.
    GaveWay(Holder),
    /// A peer runs a release that is too old. The text says which, and what to do.
    OldRelease(String),
}

/// A reader that needs compacted revisions.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Holder {
    /// The archive.
    Archive,
    /// A backup.
    Backup,
    /// A snapshot for a follower.
    Snapshot,
    /// A replica or another client that reads the whole history.
    History,
}
