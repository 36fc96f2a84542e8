//! Holds back the messages of clients, in their order, while a member cannot serve them yet: a
//! [sleeping](super::sleep) member catches up with the clock, or the
//! [initial check](super::initial_check) of the data is in progress.

use api::Error;
use api::limits::PROPOSALS_IN_FLIGHT;
use api::session::ClientMessage;

use super::overdue::Awaited;
use super::{InitialCheck, Node};
use crate::clients::caller::SessionAddress;
use crate::clock::Time;

/// A client's message that waits.
pub(super) struct Queued {
    pub(super) address: SessionAddress,
    pub(super) message: ClientMessage,
    pub(super) awaited: Awaited,
    /// The wall time of the message's arrival.
    arrived_ms: u64,
    deadline: Time,
}

impl Node {
    /// Serves a client's message, or queues it.
    pub(super) fn handle_client_message(
        &mut self,
        address: SessionAddress,
        message: ClientMessage,
    ) {
        let arrived_ms = self.local.clock.wall();
        let deadline = self.local.request_deadline();
        let awaited = Awaited::Nothing;
        let mut queued = Queued { address, message, awaited, arrived_ms, deadline };
        if self.queued.is_empty() && self.may_serve(&mut queued) {
            return self.serve_client_message(address, queued.message, None);
        }
        self.queued.push_back(queued);
    }

    /// Serves the queued messages whose time has come. Returns whether there were any.
    pub(super) fn serve_queued(&mut self) -> bool {
        let count = self.queued.len();
        // The reads that wait for leases, and that later messages have passed.
        let mut passed: Vec<Queued> = Vec::new();
        while let Some(mut next) = self.queued.pop_front() {
            let is_of_session = |read: &Queued| read.address == next.address;
            let ends_read =
                matches!(next.message, ClientMessage::End(_)) && passed.iter().any(is_of_session);
            let refusal = if !ends_read && self.may_serve(&mut next) {
                None
            } else if next.deadline <= self.local.now() {
                Some(Error::Timeout)
            } else if passed.len() + self.queued.len() >= PROPOSALS_IN_FLIGHT && !ends_read {
                Some(Error::TooManyRequests)
            } else if next.may_be_passed() {
                passed.push(next);
                continue;
            } else {
                self.queued.push_front(next);
                break;
            };
            self.serve_client_message(next.address, next.message, refusal);
        }
        passed.into_iter().rev().for_each(|read| self.queued.push_front(read));
        self.queued.len() < count
    }

    /// Whether a message has to wait no longer. Records the leases that it waits for.
    fn may_serve(&self, queued: &mut Queued) -> bool {
        match self.local.policies.has_wall_leases() {
            true => self.has_caught_up(&queued.message, queued.arrived_ms, &mut queued.awaited),
            false => self.initial_check != InitialCheck::Pending,
        }
    }
}

impl Queued {
    /// Writes keep their order, but a read that waits for leases holds up nothing.
    fn may_be_passed(&self) -> bool {
        !matches!(self.awaited, Awaited::Nothing)
            && matches!(&self.message, ClientMessage::Request(call) if call.request.is_read())
    }
}
