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
