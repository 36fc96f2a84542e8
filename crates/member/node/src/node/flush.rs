//! Flushes for a host whose users copy the store's file alone, as they do with etcd's database. It
//! asks for one from time to time, and for a last one after the member has left.

use super::Node;
use crate::host::io::{Input, Output};
use crate::host::phase::Phase;

impl Node {
    /// Whether the store has a file yet.
    pub fn has_database(&self) -> bool {
        self.state.store.base().is_some()
    }

    /// Handles an input for a member that has stopped. Only its final flush needs any.
    pub(super) fn handle_after_leaving(&mut self, input: Input<'_>) {
        let Self { local, state, stage, .. } = self;
        match (&local.phase, input, stage.running()) {
            (Phase::Left, Input::FinalFlush, _) => local.phase = Phase::Flushing,
            (Phase::Flushing, Input::Persisted { number }, _) => {
                drop(local.outbox.persisted(number));
            }
            (Phase::Flushing, Input::Done(done), Some(running)) => {
                running.handle_job_done(local, state, done);
            }
            _ => {}
        }
    }

    /// Continues the flush of all applied entries. Returns `None` while that waits for the disk.
    pub(super) fn poll_final_flush(&mut self) -> Option<Output> {
        let Self { local, state, stage, .. } = self;
        let Some(running) = stage.running() else {
            local.phase = Phase::Flushed;
            return Some(Output::Flushed { is_complete: false });
        };
        let is_complete = running.flush_finally(local, state);

        // Peers and clients hear nothing from a member that has left.
        local.outbox.flush();
        while let Some(output) = local.outbox.pop() {
            if matches!(output, Output::Job(_) | Output::Persist(_) | Output::Halt(_)) {
                return Some(output);
            }
        }

        // The file counts as complete only once the log's record of it is durable.
        let is_complete = is_complete?;
        if is_complete && local.outbox.is_syncing() {
            return None;
        }
        local.phase = Phase::Flushed;
        Some(Output::Flushed { is_complete })
    }
}
