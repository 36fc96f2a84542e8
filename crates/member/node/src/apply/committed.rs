//! Committed entries that are not applied yet, and their commands.

use std::collections::VecDeque;

use api::cluster::MemberRemoveRequest;
use api::identity::RaftId;
use api::session::{Request, Response};
use api::{Message, Result};
use mvcc::WriteTxn;
use raft::eraftpb::{ConfChange, Entry, EntryType};

use crate::auth::LeaseKeys;
use crate::consensus::log::LogPosition;
use crate::consensus::request_id::RequestId;
use crate::state::command::Command;
use crate::state::level::LevelChange;

#[derive(Default)]
pub(crate) struct Committed {
    pub(crate) entries: VecDeque<Entry>,
    /// The partly applied command that precedes `entries`, if any.
    pub(crate) in_progress: Option<Applying>,
    /// Whether the first of `entries` is a change of members that waits for a sync or for a peer.
    pub(crate) is_held: bool,
    /// A commit index that was handed to the log.
    pub(crate) logged_commit: u64,
    /// The number of the batch that has `logged_commit`.
    pub(crate) commit_batch: u64,
    /// Whether a peer has reported that this member is removed.
    pub(crate) is_removal_confirmed: bool,
}

/// A command that is being applied.
pub(crate) struct Applying {
    pub(crate) position: LogPosition,
    pub(crate) id: RequestId,
    /// For a physical compaction, its revision. The client is answered only after the compacted
    /// revisions are deleted from disk.
    pub(crate) purges: Option<i64>,
    /// The lease that the command revokes.
    pub(crate) revokes: Option<i64>,
    /// The wall time in the command.
    pub(crate) wall_ms: Option<u64>,
    pub(crate) work: Work,
}

/// The progress of a command.
pub(crate) enum Work {
    Done(Result<Response>),
    /// The user's permissions for the keys of the request's leases are being checked.
    Check(LeaseKeys, Request),
    /// A write that runs in steps, so that a large one does not block the node.
    Write(WriteTxn),
}

impl Committed {
    /// The state at a start with this commit index.
    pub(crate) fn new(commit: u64) -> Self {
        Self { logged_commit: commit, ..Self::default() }
    }

    /// Whether the entry that is held removes this member.
    pub(crate) fn holds_removal_of(&self, RaftId(id): RaftId) -> bool {
        let first = self.entries.front().filter(|_| self.is_held);
        let command = first.and_then(|entry| command_of(entry).ok()?);
        command.is_some_and(|command| command.request == MemberRemoveRequest { id }.into())
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.entries.is_empty() && self.in_progress.is_none()
    }
}

/// Decodes the command in a committed entry, if it has one.
pub(crate) fn command_of(entry: &Entry) -> Result<Option<Command>, String> {
    let unknown = || format!("entry {} has a command that is unknown to this version", entry.index);
    if entry.entry_type() == EntryType::EntryConfChange {
        // The context of raft's `ConfChange` carries the command.
        let change = ConfChange::decode(&*entry.data).map_err(|error| error.to_string())?;
        let command = Command::decode(&*change.context).map_err(|error| error.to_string())?;
        let is_known = command.claim.is_some()
            || command.status_change.is_some()
            || !command.enrolled.is_empty()
            || command.request.changes_members();
        return if is_known { Ok(Some(command)) } else { Err(unknown()) };
    }
    match (entry.entry_type(), entry.data.is_empty()) {
        (EntryType::EntryNormal, true) => Ok(None),
        (EntryType::EntryNormal, false) => match Command::decode(&*entry.data) {
            Ok(command) if command.request.is_change() => Ok(Some(command)),
            Ok(command @ Command { request: Request::LeaseKeepAlive(_), wall_ms: Some(_), .. }) => {
                Ok(Some(command))
            }
            Ok(_) if LevelChange::read(&entry.data).level > 0 => Ok(None),
            Ok(_) => Err(unknown()),
            Err(error) => Err(format!("entry {} cannot be read: {error}", entry.index)),
        },
        _ => Err(format!("entry {} is of an unknown kind", entry.index)),
    }
}
