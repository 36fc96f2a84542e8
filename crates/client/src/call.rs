//! Calls, which are requests with exactly one answer.

use std::collections::{BTreeMap, BTreeSet};

use api::error::Error;

use crate::io::{CallId, Timeouts};
use crate::{CALL_BYTES, CALLS};

/// All calls that wait for an answer.
#[derive(Default)]
pub(crate) struct Calls {
    calls: BTreeMap<CallId, Call>,
    /// The calls that have to be sent, in order.
    unsent: BTreeSet<CallId>,
    /// The time at which each call ends. Invariant: each call has one timer, at [`Call::ends_at`].
    timers: BTreeSet<(u64, CallId)>,
    /// Invariant: the sum of [`Call::bytes`].
    bytes: usize,
    last: u64,
}

struct Call {
    /// The message. A read keeps it, because it may have to be sent again. A write keeps it only
    /// until it is sent.
    body: Vec<u8>,
    /// The size of the message.
    bytes: usize,
    read: bool,
    deadline: u64,
    /// The milliseconds for which the call waits for a session.
    wait: u64,
    /// The time until which the call waits for a session, if there is none.
    give_up: Option<u64>,
}

impl Call {
    fn ends_at(&self) -> u64 {
        self.give_up.map_or(self.deadline, |give_up| give_up.min(self.deadline))
    }
}

impl Calls {
    pub(crate) fn next_id(&mut self) -> CallId {
        self.last += 1;
        CallId(self.last)
    }

    /// Whether no more calls can be started.
    pub(crate) fn is_full(&self) -> bool {
        self.calls.len() >= CALLS || self.bytes >= CALL_BYTES
    }

    pub(crate) fn start(
        &mut self,
        now: u64,
        id: CallId,
        body: Vec<u8>,
        read: bool,
        timeouts: Timeouts,
    ) {
        let deadline = now.saturating_add(timeouts.within);
        let bytes = body.len();
        let call = Call { body, bytes, read, deadline, wait: timeouts.wait, give_up: None };
        self.bytes += bytes;
        self.timers.insert((call.ends_at(), id));
        self.calls.insert(id, call);
        self.unsent.insert(id);
    }

    /// The message of the next call to send.
    pub(crate) fn send_next(&mut self) -> Option<Vec<u8>> {
        let id = self.unsent.pop_first()?;
        let call = self.calls.get_mut(&id)?;
        Some(if call.read { call.body.clone() } else { std::mem::take(&mut call.body) })
    }

    pub(crate) fn has_unsent(&self) -> bool {
        !self.unsent.is_empty()
    }

    /// Ends a call. Returns false if it had ended before.
    pub(crate) fn end(&mut self, id: CallId) -> bool {
        let Some(call) = self.calls.remove(&id) else { return false };
        self.bytes -= call.bytes;
        self.timers.remove(&(call.ends_at(), id));
        self.unsent.remove(&id);
        true
    }

    /// Handles the loss of the session. Returns the calls that end now, each with whether it may
    /// have taken effect. These are the writes that were sent. If the calls cannot be sent `again`
    /// at once, they are also those that do not wait for a session.
    pub(crate) fn lost(&mut self, now: u64, again: bool) -> Vec<(CallId, bool)> {
        let mut ended = Vec::new();
        for id in self.calls.keys().copied().collect::<Vec<_>>() {
            let read = self.calls.get(&id).is_some_and(|call| call.read);
            let known = read || self.unsent.contains(&id);
            if known && (again || !self.wait(now, id)) {
                self.unsent.insert(id);
            } else {
                self.end(id);
                ended.push((id, !known));
            }
        }
        ended
    }

    /// Lets a call wait for a session. Returns true if its time for this is over.
    pub(crate) fn wait(&mut self, now: u64, id: CallId) -> bool {
        let Some(call) = self.calls.get_mut(&id) else { return true };
        self.timers.remove(&(call.ends_at(), id));
        let give_up = *call.give_up.get_or_insert(now.saturating_add(call.wait));
        self.timers.insert((call.ends_at(), id));
        give_up <= now
    }

    /// A member has answered, so the calls have a session again.
    pub(crate) fn found(&mut self) {
        for (id, call) in &mut self.calls {
            if call.give_up.is_some() {
                self.timers.remove(&(call.ends_at(), *id));
                call.give_up = None;
                self.timers.insert((call.ends_at(), *id));
            }
        }
    }

    /// Ends the calls whose deadline has passed. Returns them with the reason, which is `cause`
    /// if a call was waiting for a session.
    pub(crate) fn expire(&mut self, now: u64, cause: Option<&Error>) -> Vec<(CallId, Error)> {
        let mut ended = Vec::new();
        while let Some(&(at, id)) = self.timers.first() {
            if at > now {
                break;
            }
            let is_waiting = self.calls.get(&id).is_some_and(|call| call.give_up.is_some());
            let cause = cause.filter(|_| is_waiting);
            ended.push((id, cause.cloned().unwrap_or(Error::Timeout)));
            self.end(id);
        }
        ended
    }

    pub(crate) fn wake_at(&self) -> Option<u64> {
        self.timers.first().map(|(at, _)| *at)
    }
}
