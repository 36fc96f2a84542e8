//! Answers callers once the condition that they wait for holds.

use api::session::Response;
use api::{Error, Result};

use super::Node;
use crate::caller::Caller;
use crate::waits::Wait;

impl Node {
    /// Answers a caller once `until` returns an answer, or with `timeout_error` at the deadline.
    pub(super) fn wait(
        &mut self,
        caller: Caller,
        deadline: u64,
        timeout_error: Error,
        until: impl Fn(&Self) -> Option<Result<Response>> + Send + 'static,
    ) {
        self.waits.push(Wait { caller, until: Box::new(until), deadline, timeout_error });
    }

    /// Answers the callers whose condition holds, or whose deadline has passed.
    pub(super) fn answer_waits(&mut self) {
        for wait in std::mem::take(&mut self.waits) {
            let timed_out =
                (wait.deadline <= self.clock.now).then(|| Err(wait.timeout_error.clone()));
            match (wait.until)(self).or(timed_out) {
                Some(result) => self.answer(wait.caller, result),
                None if self.state.sessions.origin(wait.caller.session).is_none() => {}
                None => self.waits.push(wait),
            }
        }
    }
}
