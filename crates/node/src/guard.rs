//! Checks all messages from peers before they reach raft, because the crate panics on messages that
//! a correct peer does not send. An invalid message is dropped, without an effect on others.

use prost::Message as _;
use raft::RaftLog as Log;
use raft::eraftpb::{ConfChange, Entry, EntryType, Message, MessageType};

use crate::log::RaftLog;

/// The state against which a message is checked.
pub(crate) struct Guard<'a> {
    /// This member.
    pub(crate) id: u64,
    /// The member whose frame the message came in.
    pub(crate) sender: u64,
    /// This member's term.
    pub(crate) term: u64,
    /// This member's log.
    pub(crate) log: &'a Log<RaftLog>,
}

/// The largest plausible difference of terms. Terms grow by one with each election, so a larger
/// jump is an invalid message, which would also bring the counter near its end.
const TERM_JUMP: u64 = 1 << 40;

impl Guard<'_> {
    /// Checks a message. An error says why raft must not get it.
    pub(crate) fn check(&self, message: &Message) -> Result<(), &'static str> {
        self.check_ends(message)?;
        self.check_kind(message)
    }

    /// Checks the offer of a snapshot, whose data is sent outside of raft. An error says why it
    /// must not be requested.
    pub(crate) fn check_offer(&self, message: &Message) -> Result<(), &'static str> {
        self.check_ends(message)?;
        no_entries(message)?;
        let snapshot = message.get_snapshot();
        let metadata = snapshot.get_metadata();
        let conf = metadata.get_conf_state();
        let mut members = [conf.voters.as_slice(), conf.learners.as_slice()].concat();
        members.sort_unstable();
        // raft would panic on duplicate members, and without a voter.
        let sound = members.is_sorted_by(|a, b| a < b) && !conf.voters.is_empty();
        if message.msg_type() != MessageType::MsgSnapshot || !snapshot.data.is_empty() {
            return Err("it offers no snapshot");
        }
        if metadata.index == 0 || metadata.term == 0 || metadata.term > message.term {
            return Err("its snapshot stands nowhere");
        }
        let listed = members.binary_search(&self.id).is_ok();
        if !sound || !listed || !conf.voters_outgoing.is_empty() || !conf.learners_next.is_empty() {
            return Err("its snapshot is of other members");
        }
        self.check_committed(metadata.index, metadata.term)
    }

    fn check_ends(&self, message: &Message) -> Result<(), &'static str> {
        if message.to != self.id {
            return Err("it is addressed to another member");
        }
        if message.from != self.sender {
            return Err("it names another sender than its frame");
        }
        // The sender has completed its handshake, and was not removed. It may be a new member that
        // is not in this log yet.
        if message.from == self.id {
            return Err("its sender is not another member");
        }
        if message.term == 0 && message.msg_type() != MessageType::MsgReadIndex {
            return Err("it has no term");
        }
        if message.term > self.term.saturating_add(TERM_JUMP) {
            return Err("its term is out of reach");
        }
        Ok(())
    }

    /// Refuses an entry that contradicts a committed one: raft would panic on it.
    fn check_committed(&self, index: u64, term: u64) -> Result<(), &'static str> {
        // For entries that are no longer in the log the term is 0.
        let known = if index <= self.log.committed { self.log.term(index).ok() } else { None };
        match known {
            Some(known) if known != term && known != 0 => Err("it contradicts what is committed"),
            _ => Ok(()),
        }
    }

    fn check_kind(&self, message: &Message) -> Result<(), &'static str> {
        use MessageType as M;
        match message.msg_type() {
            M::MsgAppend => {
                check_entries(message)?;
                // A late message of a former leader may contradict entries that were committed
                // since. raft ignores it.
                if message.term < self.term {
                    return Ok(());
                }
                let mut entries = message.entries.iter();
                entries.try_for_each(|entry| self.check_committed(entry.index, entry.term))
            }
            M::MsgHeartbeat if message.commit > self.log.last_index() => {
                Err("it commits beyond this log")
            }
            // A late answer of an earlier term may do this, because this log was truncated since.
            // raft ignores it.
            M::MsgAppendResponse
                if message.term == self.term && message.index > self.log.last_index() =>
            {
                Err("it acknowledges beyond this log")
            }
            M::MsgAppendResponse if message.reject && message.reject_hint > message.index => {
                Err("it refuses an entry for want of a later one")
            }
            M::MsgAppendResponse if message.request_snapshot != 0 => {
                Err("no peer asks for a snapshot")
            }
            M::MsgReadIndex | M::MsgReadIndexResp => check_read(message),
            M::MsgHeartbeat
            | M::MsgHeartbeatResponse
            | M::MsgAppendResponse
            | M::MsgRequestVote
            | M::MsgRequestVoteResponse
            | M::MsgRequestPreVote
            | M::MsgRequestPreVoteResponse
            | M::MsgTimeoutNow => no_entries(message),
            // Proposals and offers of snapshots have frames of their own. The other kinds never
            // leave their member.
            M::MsgPropose
            | M::MsgSnapshot
            | M::MsgTransferLeader
            | M::MsgHup
            | M::MsgBeat
            | M::MsgUnreachable
            | M::MsgSnapStatus
            | M::MsgCheckQuorum => Err("no peer sends this kind"),
        }
    }
}

fn no_entries(message: &Message) -> Result<(), &'static str> {
    match message.entries.as_slice() {
        [] => Ok(()),
        _ => Err("it holds entries where there are none"),
    }
}

/// Checks the request for the index of a read: it has one entry, whose data is the context.
fn check_read(message: &Message) -> Result<(), &'static str> {
    match message.entries.as_slice() {
        [entry] if !entry.data.is_empty() => Ok(()),
        _ => Err("a read needs its context"),
    }
}

/// Checks entries: they follow the given index without a gap, their terms do not fall, and do not
/// exceed that of the message.
fn check_entries(message: &Message) -> Result<(), &'static str> {
    if message.log_term > message.term {
        return Err("its log is of a later term than itself");
    }
    // raft uses the term 0 for positions that are in no log, so it would find such a position in
    // this one.
    if (message.index == 0) != (message.log_term == 0) {
        return Err("its entries follow nothing");
    }
    let mut before = (message.index, message.log_term);
    for entry in &message.entries {
        check_entry(entry, before)?;
        before = (entry.index, entry.term);
    }
    match before.1 <= message.term {
        true => Ok(()),
        false => Err("its entries are of a later term than itself"),
    }
}

fn check_entry(entry: &Entry, (index, term): (u64, u64)) -> Result<(), &'static str> {
    if index.checked_add(1) != Some(entry.index) {
        return Err("its entries are not contiguous");
    }
    if entry.term < term || entry.term == 0 {
        return Err("the terms of its entries fall");
    }
    // The number itself is checked: an unknown number is read as a normal entry, and makes raft
    // panic.
    match entry.entry_type {
        kind if kind == EntryType::EntryNormal as i32 => Ok(()),
        kind if kind == EntryType::EntryConfChange as i32 => match ConfChange::decode(&*entry.data)
        {
            Ok(_) => Ok(()),
            Err(_) => Err("its change of members cannot be read"),
        },
        // Members are changed one at a time.
        _ => Err("its entries change several members at once, or are of no kind"),
    }
}
