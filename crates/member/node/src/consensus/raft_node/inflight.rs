//! Limits the bytes that a leader sends to a follower before the follower answers. raft counts only
//! messages, and takes each response to a heartbeat as a reason to send more.

use std::mem::take;

use api::limits::{FRAGMENT_BYTES, PEER_INFLIGHT_MESSAGES, RAFT_BATCH_BYTES};
use raft::eraftpb::{Message, MessageType};
use raft::{Inflights, Progress, ProgressState};

use super::RaftNode;

/// The appends in flight to a follower that lacks more than they hold. With the largest entries,
/// they take half of a link's queue.
const LARGE_APPENDS: usize = 6;

impl RaftNode {
    /// Adapts the number of appends in flight to what each follower lacks.
    pub(super) fn limit_inflight(&mut self) {
        if !self.is_leader() {
            return;
        }
        for &member in &self.members {
            let limit =
                if self.is_far_behind(member) { LARGE_APPENDS } else { PEER_INFLIGHT_MESSAGES };
            self.raw.raft.adjust_max_inflight_msgs(member, limit);
        }
    }

    fn is_far_behind(&self, member: u64) -> bool {
        self.log().bytes_after(self.matched(member)) > LARGE_APPENDS * RAFT_BATCH_BYTES
    }

    /// Whether a further append would be large, or add to many bytes in flight. It is wasted if the
    /// earlier ones were lost, as for a member that was away.
    fn has_backlog(&self, member: u64) -> bool {
        let sent = self.raw.raft.prs().get(member).map_or(0, |progress| progress.next_idx - 1);
        self.log().bytes_after(sent) > FRAGMENT_BYTES || self.is_far_behind(member)
    }

    /// Whether a message has more than `bytes` of entries, and is a *probe*: an append that looks
    /// for the end of a follower's log. raft repeats it with each heartbeat until it is answered.
    pub(crate) fn is_large_probe(&self, message: &Message, bytes: usize) -> bool {
        message.msg_type() == MessageType::MsgAppend
            && self.raw.raft.prs().get(message.to).is_some_and(|p| p.state == ProgressState::Probe)
            && message.entries.iter().map(|entry| entry.data.len()).sum::<usize>() > bytes
    }

    /// Takes the entries out of the large probes of this turn, while they still count as probes.
    /// Responses that arrive together may cause several, and then end the probing.
    fn empty_unsent_probes(&mut self, member: u64) {
        let mut outbox = take(&mut self.outbox);
        let mut newest = take(&mut self.raw.raft.msgs);
        for message in outbox.iter_mut().chain(&mut newest) {
            if message.to == member && self.is_large_probe(message, FRAGMENT_BYTES) {
                message.entries.clear();
            }
        }
        (self.outbox, self.raw.raft.msgs) = (outbox, newest);
    }

    /// Passes a checked message to raft. Its errors are for harmless messages that it drops.
    pub(super) fn step_within_limits(&mut self, message: Message) {
        let from = message.from;
        let kind = message.msg_type();
        let is_current = self.is_leader() && message.term == self.term();
        let is_limited = kind == MessageType::MsgHeartbeatResponse && self.has_backlog(from);
        if is_current && matches!((kind, message.reject), (MessageType::MsgAppendResponse, false)) {
            self.empty_unsent_probes(from);
        }
        match self.raw.raft.mut_prs().get_mut(from).filter(|_| is_current) {
            Some(progress) if accepts_empty_probe(&message, progress) => {
                progress.become_replicate();
                let _ = self.raw.step(message);
                self.raw.raft.send_append(from);
            }
            // Let raft send its next append, which reveals a loss, but without the entries.
            Some(progress) if is_limited && progress.ins.full() => {
                let full = std::mem::replace(&mut progress.ins, Inflights::new(1));
                let next_idx = progress.next_idx;
                let sent = self.raw.raft.msgs.len();
                let _ = self.raw.step(message);
                let is_append = |it: &&mut Message| it.msg_type() == MessageType::MsgAppend;
                let appends = self.raw.raft.msgs[sent..].iter_mut().filter(is_append);
                appends.for_each(|append| append.entries.clear());
                let progress = self.raw.raft.mut_prs().get_mut(from);
                if let Some(progress) = progress.filter(|p| p.state == ProgressState::Replicate) {
                    (progress.ins, progress.next_idx) = (full, next_idx);
                }
            }
            _ => drop(self.raw.step(message)),
        }
    }
}

/// Whether a message accepts a probe, and acknowledges no new entry. raft would ignore it.
fn accepts_empty_probe(message: &Message, progress: &Progress) -> bool {
    message.msg_type() == MessageType::MsgAppendResponse
        && !message.reject
        && progress.state == ProgressState::Probe
        && (progress.next_idx - 1..=progress.matched).contains(&message.index)
}
