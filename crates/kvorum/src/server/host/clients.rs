//! Passes the calls and watch streams of clients to the node, and its answers back. In a test
//! cluster both go through the filter of faults.

use api::Error;
use api::session::{Answer, Cancel, ClientMessage, End as SessionEnd, Hold, ServerMessage};
use faults::WatchStep;
use node::Input;

use super::Host;
use crate::calls::callers::ToMember;
use crate::calls::task::TaskRequest;
use crate::transport::queue::Fill;

/// The id of the client session that all unary gRPC calls share. Each watch stream has its own
/// session, identified by the stream's id, because the node assigns watch ids for each session.
const CALLS_SESSION: u64 = 0;

impl Host {
    pub(super) fn handle_request(&mut self, request: TaskRequest) {
        let now = self.now();
        if let Some(filter) = &self.filter
            && self.callers.lacks_leader(now, &request)
        {
            filter.refused(match &request {
                TaskRequest::Call { call, .. } => call.request.name(),
                _ => "Watch",
            });
        }
        let (session, message) = match self.callers.handle_request(now, request) {
            Some(ToMember::Call(call)) => (CALLS_SESSION, ClientMessage::Request(call)),
            Some(ToMember::Watch(id, call)) => (id, ClientMessage::Watch(call)),
            Some(ToMember::Release(id)) => (id, ClientMessage::Hold(Hold { is_held: false })),
            Some(ToMember::Cancel(id)) => (CALLS_SESSION, ClientMessage::Cancel(Cancel { id })),
            Some(ToMember::End(id)) => {
                // The id may be that of a read, of which only the filter has to be notified.
                self.passes(CALLS_SESSION, &mut ClientMessage::Cancel(Cancel { id }));
                return self.end_session(id);
            }
            None => return,
        };
        self.pass_on(session, message);
    }

    /// Gives the node a message of a client, unless a fault loses it.
    fn pass_on(&mut self, session: u64, mut message: ClientMessage) {
        if self.passes(session, &mut message) {
            self.handle(Input::Client { session, message });
        }
    }

    fn passes(&mut self, session: u64, message: &mut ClientMessage) -> bool {
        self.filter.as_mut().is_none_or(|filter| filter.request(session, message))
    }

    /// Notifies the node that a watch stream has ended.
    pub(super) fn end_session(&mut self, session: u64) {
        self.pass_on(session, ClientMessage::End(SessionEnd {}));
    }

    /// Passes an answer of the node to the caller that waits for it.
    pub(super) fn answer(&mut self, session: u64, mut message: ServerMessage) {
        if self.filter.as_mut().is_some_and(|filter| !filter.answer(session, &mut message)) {
            return;
        }
        let answer = match message {
            ServerMessage::Response(Answer { id, result }) => {
                if matches!(
                    result,
                    Err(Error::Timeout | Error::TimeoutLeaderFail | Error::TimeoutConnectionLost)
                ) {
                    match self.callers.is_write(id) {
                        true => self.metrics.write_failed(),
                        false => self.metrics.read_failed(),
                    }
                }
                return self.callers.answer(id, result);
            }
            ServerMessage::Lost(error) if session == CALLS_SESSION => {
                return self.callers.fail_calls(&error);
            }
            ServerMessage::Watch(response) => Ok(response),
            ServerMessage::Lost(error) => Err(error),
            ServerMessage::Nothing => return,
        };
        match self.callers.send(session, answer) {
            Some(Fill::Full) => {
                let message = ClientMessage::Hold(Hold { is_held: true });
                self.handle(Input::Client { session, message });
            }
            // A held session still gets the rest of a revision, however large that is.
            Some(Fill::Unchanged | Fill::Slow) => {}
            None => self.end_session(session),
        }
    }

    pub(super) fn step_watches(&mut self, step: WatchStep) {
        let Some(filter) = &mut self.filter else { return };
        for (session, message) in filter.rules.step_watches(step) {
            // A stream whose queue is full is held already, and must stay so.
            if !(matches!(message, ClientMessage::Hold(_)) && self.callers.is_full(session)) {
                self.handle(Input::Client { session, message });
            }
        }
    }
}
