//! Holds back the messages of clients, in their order, while a member cannot serve them yet: a
//! [sleeping](super::sleep) member catches up with the clock, or the
//! [initial check](super::initial_check) of the data is in progress.

use api::Error;
use api::limits::PROPOSALS_IN_FLIGHT;
use api::session::ClientMessage;

use super::{InitialCheck, Node};
use crate::clients::caller::Origin;
use crate::local::clock::Time;

/// A client's message that waits.
pub(super) struct Queued {
    pub(super) origin: Origin,
    pub(super) session: u64,
    pub(super) message: ClientMessage,
    /// The wall time of the message's arrival.
    arrived_ms: u64,
    deadline: Time,
}

impl Node {
    /// Serves a client's message, or queues it.
    pub(super) fn handle_client_message(
        &mut self,
        origin: Origin,
        session: u64,
        message: ClientMessage,
    ) {
        let arrived_ms = self.local.clock.wall();
        if self.queued.is_empty() && self.may_serve(&message, arrived_ms) {
            return self.serve_client_message(origin, session, message, None);
        }
        let deadline = self.local.request_deadline();
        self.queued.push_back(Queued { origin, session, message, arrived_ms, deadline });
    }

    /// Serves the queued messages whose time has come. Returns whether there were any.
    pub(super) fn serve_queued(&mut self) -> bool {
        let count = self.queued.len();
        while let Some(first) = self.queued.front() {
            let refusal = if self.may_serve(&first.message, first.arrived_ms) {
                None
            } else if first.deadline <= self.local.now() {
                Some(Error::Timeout)
            } else if self.queued.len() > PROPOSALS_IN_FLIGHT {
                Some(Error::TooManyRequests)
            } else {
                break;
            };
            let Some(Queued { origin, session, message, .. }) = self.queued.pop_front() else {
                break;
            };
            self.serve_client_message(origin, session, message, refusal);
        }
        self.queued.len() < count
    }

    fn may_serve(&self, message: &ClientMessage, arrived_ms: u64) -> bool {
        match self.local.sleeps {
            Some(_) => self.has_caught_up(message, arrived_ms),
            None => self.initial_check != InitialCheck::Pending,
        }
    }
}
