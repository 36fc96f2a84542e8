//! Answers callers once the condition that they wait for holds.

use api::frame::PeerBody;
use api::kv::{CompactionResponse, ResponseHeader};
use api::maintenance::MoveLeaderResponse;
use api::session::Response;
use api::{Code, Error, Result};

use super::Running;
use crate::jobs::ARCHIVE_WAIT_MS;
use crate::local::Local;
use crate::space::holds::awaits_archive;
use crate::space::monitor::no_space_alarm;
use crate::state::replicated::Replicated;
use crate::waiting::{Until, unreachable_member};

const UNARCHIVED: &str = "kvorum: the history is compacted, but stays on disk until the archive \
    has it, or space runs short. `endpoint status` shows the state of the archive";

const UNFLUSHED: &str = "kvorum: the history is compacted, but the disk has no space to store \
    that. Delete more keys and compact again, or add space";

/// The time for which a physical compaction waits for a stuck flush.
const STUCK_FLUSH_WAIT_MS: u64 = 20_000;

impl Running {
    /// Answers the callers whose condition holds, or whose deadline has passed.
    pub(super) fn answer_waits(&mut self, local: &mut Local, state: &Replicated) {
        for mut wait in std::mem::take(&mut self.waiting.waits) {
            if let Until::Handshake { member, id, ref request } = wait.until
                && local.peers.up().contains(&member.0)
            {
                local.send_to(member, &PeerBody::Request { id, request });
                wait.until = Until::Answer { member, id };
            }
            let timed_out = (wait.deadline <= local.now()).then(|| Err(wait.until.timeout_error()));
            match self.result_of(local, state, &wait.until).or(timed_out) {
                Some(result) => self.answer(local, state, wait.caller, result),
                None if local.sessions.origin(wait.caller.session).is_none() => {}
                None => self.waiting.waits.push(wait),
            }
        }
    }

    /// The answer to a caller, if its condition holds.
    fn result_of(
        &self,
        local: &Local,
        state: &Replicated,
        until: &Until,
    ) -> Option<Result<Response>> {
        match *until {
            Until::Purged { revision, applied_at } => {
                // Other readers end by themselves, but an archive may be away for days.
                if !state.is_purged(revision)
                    && !self.space.is_counting
                    && awaits_archive(local, state, &self.space)
                    && (local.sidecar.archived.is_failing
                        || local.now() >= applied_at + ARCHIVE_WAIT_MS)
                {
                    return Some(Err(Error::Other(Code::FailedPrecondition, UNARCHIVED.into())));
                }
                if !state.is_purged(revision)
                    && self.space.disk.is_long_stuck()
                    && local.now() >= applied_at + STUCK_FLUSH_WAIT_MS
                {
                    return Some(Err(Error::Other(Code::ResourceExhausted, UNFLUSHED.into())));
                }
                let header = ResponseHeader { revision: state.store.revision(), ..<_>::default() };
                (state.is_purged(revision) && !self.scheduler.has_freed)
                    .then(|| Ok(Response::Compact(CompactionResponse { header })))
            }
            Until::Defragmented { generation } => self.scheduler.defragment_result(generation),
            Until::Leader(id) => (self.raft.leader() == id)
                .then(|| Ok(Response::MoveLeader(MoveLeaderResponse::default()))),
            Until::Answer { member, .. } => {
                let is_lost = member != self.raft.id() && !local.peers.up().contains(&member.0);
                is_lost.then(|| Err(unreachable_member()))
            }
            Until::Handshake { member, .. } => {
                (!local.peers.connects_on_demand(member)).then(|| Err(unreachable_member()))
            }
            Until::NoSpaceAlarm => state
                .alarms
                .is_raised(no_space_alarm(self.raft.id()))
                .then_some(Err(Error::NoSpace)),
        }
    }
}
