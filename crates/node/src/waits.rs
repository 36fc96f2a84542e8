//! Callers that wait for a condition on this member, such as a new leader after MoveLeader, or the
//! end of a physical compaction. Neither a log entry nor a read of the store answers them.

use api::session::Response;
use api::{Error, Result};

use crate::caller::Caller;

/// Checks a node, and returns the answer once the condition holds.
type WaitCondition<N> = Box<dyn Fn(&N) -> Option<Result<Response>> + Send>;

/// A waiting caller.
pub(crate) struct Wait<N> {
    pub(crate) caller: Caller,
    pub(crate) until: WaitCondition<N>,
    pub(crate) deadline: u64,
    /// The error that the caller gets at the deadline.
    pub(crate) timeout_error: Error,
}

/// All waiting callers.
pub(crate) struct Waits<N>(Vec<Wait<N>>);

impl<N> Default for Waits<N> {
    fn default() -> Self {
        Self(Vec::new())
    }
}

impl<N> Waits<N> {
    pub(crate) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    pub(crate) fn add(&mut self, wait: Wait<N>) {
        self.0.push(wait);
    }

    /// Takes all waiting callers, to check their conditions.
    pub(crate) fn take(&mut self) -> Vec<Wait<N>> {
        std::mem::take(&mut self.0)
    }
}
