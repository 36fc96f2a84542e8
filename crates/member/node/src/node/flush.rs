//! Flushes for a host whose users copy the store's file alone, as they do with etcd's database. It
//! asks for one from time to time, and for a last one after the member has left.

use super::Node;
use crate::host::io::{Input, Output};
use crate::host::phase::Phase;

/// The next step of the flush after a member has left.
#[derive(Debug)]
#[expect(clippy::large_enum_variant, reason = "it is only returned, like `Output`")]
pub enum FinalFlush {
    /// A job for the store, or a batch for the log.
    Output(Output),
    /// The node waits for the result of such an output.
    Waiting,
    /// The flush is over.
    Done {
        /// Whether the store's file has the changes of the whole log.
        is_complete: bool,
    },
}

impl Node {
    /// Asks for a flush, unless the store's file has all applied entries.
    pub fn request_flush(&mut self) {
        if let Some(running) = self.stage.running() {
            running.request_flush(&self.state);
        }
    }

    /// Whether the store has a file yet.
    pub fn has_database(&self) -> bool {
        self.state.store.base().is_some()
    }

    /// Reports the free bytes of the store's disk. Readers then give way before the history that
    /// they hold fills the disk, and a snapshot that cannot fit is not requested.
    pub fn set_disk_free(&mut self, bytes: Option<u64>) {
        self.stage.space().disk.free_bytes = bytes;
    }

    /// After [`Output::Left`]: takes the result of the last output, if there is one, and continues
    /// the flush of all applied entries.
    pub fn flush_after_leaving(&mut self, result: Option<Input<'_>>) -> FinalFlush {
        let Self { local, state, stage, .. } = self;
        let Some(running) = stage.running().filter(|_| local.phase == Phase::Left) else {
            return FinalFlush::Done { is_complete: false };
        };
        match result {
            Some(Input::Persisted { number }) => drop(local.outbox.persisted(number)),
            Some(Input::Done(done)) => running.handle_job_done(local, state, done),
            _ => {}
        }
        let is_complete = running.flush_finally(local, state);
        local.outbox.flush();
        while let Some(output) = local.outbox.pop() {
            if matches!(output, Output::Job(_) | Output::Persist(_)) {
                return FinalFlush::Output(output);
            }
        }
        let is_durable = !local.outbox.is_syncing();
        match is_complete {
            Some(is_complete) if is_durable || !is_complete => FinalFlush::Done { is_complete },
            _ => FinalFlush::Waiting,
        }
    }
}
