//! Tracks calls (requests with exactly one answer) and their timeouts.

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
    /// When each call times out. Invariant: each call has one timer, at [`Call::ends_at`].
    timers: BTreeSet<(u64, CallId)>,
    /// Invariant: the sum of [`Call::bytes`].
    bytes: usize,
    last_id: u64,
    /// No call times out before this time.
    pub(crate) busy_until: u64,
}

struct Call {
    /// The encoded request. A read keeps it for retries; a write keeps it only until it is sent.
    body: Vec<u8>,
    /// The original length of `body`.
    bytes: usize,
    is_read: bool,
    deadline: u64,
    /// How long the call waits for a session with a member, in milliseconds.
    connect_timeout: u64,
    /// Set while the call waits for a session.
    connect_deadline: Option<u64>,
}

impl Call {
    fn ends_at(&self) -> u64 {
        self.connect_deadline.map_or(self.deadline, |at| at.min(self.deadline))
    }
}

impl Calls {
    pub(crate) fn next_id(&mut self) -> CallId {
        self.last_id += 1;
        CallId(self.last_id)
    }

    pub(crate) fn is_full(&self) -> bool {
        self.calls.len() >= CALLS || self.bytes >= CALL_BYTES
    }

    pub(crate) fn start(
        &mut self,
        now: u64,
        id: CallId,
        body: Vec<u8>,
        is_read: bool,
        timeouts: Timeouts,
    ) {
        let deadline = now.saturating_add(timeouts.total);
        let bytes = body.len();
        let connect_timeout = timeouts.connect;
        let call = Call { body, bytes, is_read, deadline, connect_timeout, connect_deadline: None };
        self.bytes += bytes;
        self.timers.insert((call.ends_at(), id));
        self.calls.insert(id, call);
        self.unsent.insert(id);
        debug_assert_eq!(self.timers.len(), self.calls.len());
    }

    pub(crate) fn pop_unsent(&mut self) -> Option<Vec<u8>> {
        let id = self.unsent.pop_first()?;
        let call = self.calls.get_mut(&id)?;
        Some(if call.is_read { call.body.clone() } else { std::mem::take(&mut call.body) })
    }

    pub(crate) fn has_unsent(&self) -> bool {
        !self.unsent.is_empty()
    }

    /// Whether a call is a write that the member has got, or will get.
    pub(crate) fn is_sent_write(&self, id: CallId) -> bool {
        self.calls.get(&id).is_some_and(|call| !call.is_read) && !self.unsent.contains(&id)
    }

    /// Ends a call. Returns false if it had ended before.
    pub(crate) fn end(&mut self, id: CallId) -> bool {
        let Some(call) = self.calls.remove(&id) else { return false };
        self.bytes -= call.bytes;
        self.timers.remove(&(call.ends_at(), id));
        self.unsent.remove(&id);
        debug_assert_eq!(self.timers.len(), self.calls.len());
        debug_assert!(!self.calls.is_empty() || self.bytes == 0);
        true
    }

    /// Handles the loss of the session. Returns the calls that fail now, each with whether it may
    /// have taken effect. Writes that were sent always fail. Other calls are queued again, unless
    /// `retry_now` is false and their connect timeout has expired.
    pub(crate) fn session_lost(&mut self, now: u64, retry_now: bool) -> Vec<(CallId, bool)> {
        debug_assert_eq!(self.bytes, self.calls.values().map(|call| call.bytes).sum::<usize>());
        debug_assert!(self.calls.iter().all(|(id, it)| self.timers.contains(&(it.ends_at(), *id))));
        self.busy_until = 0;
        let mut ended = Vec::new();
        for id in self.calls.keys().copied().collect::<Vec<_>>() {
            let is_read = self.calls.get(&id).is_some_and(|call| call.is_read);
            let can_retry = is_read || self.unsent.contains(&id);
            if can_retry && (retry_now || !self.start_connect_timer(now, id)) {
                self.unsent.insert(id);
            } else {
                self.end(id);
                ended.push((id, !can_retry));
            }
        }
        ended
    }

    /// Starts a call's connect timer if it is not running yet. Returns true if it has expired.
    pub(crate) fn start_connect_timer(&mut self, now: u64, id: CallId) -> bool {
        let Some(call) = self.calls.get_mut(&id) else { return true };
        self.timers.remove(&(call.ends_at(), id));
        let deadline =
            *call.connect_deadline.get_or_insert(now.saturating_add(call.connect_timeout));
        self.timers.insert((call.ends_at(), id));
        debug_assert_eq!(self.timers.len(), self.calls.len());
        deadline <= now
    }

    /// Stops all connect timeouts, because a member has answered.
    pub(crate) fn connected(&mut self) {
        for (id, call) in &mut self.calls {
            if call.connect_deadline.is_some() {
                self.timers.remove(&(call.ends_at(), *id));
                call.connect_deadline = None;
                self.timers.insert((call.ends_at(), *id));
            }
        }
    }

    /// A call whose deadline has passed, with its error: `cause` if the call still waits for a
    /// session, and otherwise a timeout.
    pub(crate) fn first_expired(&self, now: u64, cause: Option<&Error>) -> Option<(CallId, Error)> {
        let &(_, id) = self.timers.first().filter(|(at, _)| self.busy_until.max(*at) <= now)?;
        let is_waiting = self.calls.get(&id).is_some_and(|call| call.connect_deadline.is_some());
        Some((id, cause.filter(|_| is_waiting).cloned().unwrap_or(Error::Timeout)))
    }

    pub(crate) fn wake_at(&self) -> Option<u64> {
        self.timers.first().map(|(at, _)| self.busy_until.max(*at))
    }
}
