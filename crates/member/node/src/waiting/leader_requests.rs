//! Requests that only the leader can answer although they need no log entry: KeepAlive and
//! TimeToLive of leases. Each member forwards its clients' requests to the leader, and retries them
//! until they are answered.
//!
//! ```text
//!  client ──► this member ──LeaderRequests──► leader: answers after a majority has confirmed
//!                 ▲ │                           │     that it leads, as for a linearizable read
//!                 │ └─ sent again ──────────────┤ after a timeout, or when another member leads
//!                 └──────────Answered───────────┘
//! ```
//!
//! A leader sends its own clients' requests to itself in the same way. It may leave a request
//! unanswered, so only requests that may be executed twice are forwarded like this.

use std::collections::{BTreeMap, BTreeSet};

use api::session::{Answer, Call, Request, Response};
use api::{Bytes, Error, Result, limits};

use crate::clients::caller::Caller;
use crate::clock::Time;

/// How many of the newest requests are sent again while the leader is silent. Their answers show
/// whether the older ones were lost. Copies of whole batches would slow a busy leader further.
const PROBES: usize = 64;

/// A client's request that the leader has not answered yet.
struct LeaderRequest {
    caller: Caller,
    request: Request,
    deadline: Time,
    /// The lease's keys, read locally if the client requested them. They are added to the leader's
    /// answer.
    keys: Vec<Bytes>,
    /// The term of the leader to which the request was last sent, and the time.
    sent: Option<(u64, Time)>,
}

/// The requests of this member's clients that only the leader can answer.
#[derive(Default)]
pub(crate) struct LeaderRequests {
    last_id: u64,
    waiting: BTreeMap<u64, LeaderRequest>,
    /// The requests that are to be sent, for the first time or again.
    unsent: BTreeSet<u64>,
    /// The id in the last answer since the last tick, even if that answer was a duplicate.
    last_answered: Option<u64>,
}

impl LeaderRequests {
    pub(crate) fn add(
        &mut self,
        caller: Caller,
        request: Request,
        keys: Vec<Bytes>,
        deadline: Time,
    ) -> Result<()> {
        if self.waiting.len() >= limits::READS_IN_FLIGHT {
            return Err(Error::TooManyRequests);
        }
        self.last_id += 1;
        self.waiting
            .insert(self.last_id, LeaderRequest { caller, request, deadline, keys, sent: None });
        self.unsent.insert(self.last_id);
        Ok(())
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.waiting.is_empty()
    }

    pub(crate) fn has_unsent(&self) -> bool {
        !self.unsent.is_empty()
    }

    /// Takes the requests that are to be sent now, to the leader of this term.
    pub(crate) fn take_unsent(&mut self, term: u64, now: Time) -> Vec<Call> {
        let mut calls = Vec::new();
        for id in std::mem::take(&mut self.unsent) {
            let Some(request) = self.waiting.get_mut(&id) else { continue };
            request.sent = Some((term, now));
            calls.push(Call::new(id, request.request.clone()));
        }
        calls
    }

    /// Marks requests for a retry if they were sent in another term, or `timeout` ago.
    pub(crate) fn retry(&mut self, term: u64, now: Time, timeout: u64) {
        // The leader answers in order, so later requests are still queued. Copies of them would
        // delay the next requests, until all time out.
        let last_answered = self.last_answered.take();
        if let Some(id) = last_answered {
            let queued = self.waiting.range_mut(id..).filter_map(|(_, it)| it.sent.as_mut());
            queued.for_each(|(_, sent_at)| *sent_at = now);
        }
        for (newer_requests, (id, request)) in self.waiting.iter().rev().enumerate() {
            let Some((sent_term, sent_at)) = request.sent else { continue };
            let may_repeat = last_answered.is_some() || newer_requests < PROBES;
            if sent_term != term || may_repeat && sent_at + timeout <= now {
                self.unsent.insert(*id);
            }
        }
    }

    /// Handles the leader's answer. Returns the caller, and the answer with this member's revision
    /// and the lease's keys; `None` if the request was answered before.
    pub(crate) fn answered(
        &mut self,
        Answer { id, mut result }: Answer,
        revision: i64,
    ) -> Option<(Caller, Result<Response>)> {
        self.last_answered = Some(id);
        let request = self.waiting.remove(&id)?;
        if let Ok(response) = &mut result {
            if let Some(header) = response.header_mut() {
                header.revision = revision;
            }
            if let Response::LeaseTimeToLive(lease) = response
                && lease.ttl >= 0
            {
                lease.keys = request.keys;
            }
        }
        Some((request.caller, result))
    }

    /// Drops the requests whose deadline has passed. Returns their callers.
    pub(crate) fn expire(&mut self, now: Time) -> Vec<Caller> {
        let expired = self.waiting.extract_if(.., |_, request| request.deadline <= now);
        expired.map(|(_, request)| request.caller).collect()
    }
}

#[cfg(test)]
mod tests {
    use api::lease::LeaseKeepAliveRequest;

    use super::*;

    const BATCH: usize = 1000;

    fn sent_batch() -> LeaderRequests {
        let mut requests = LeaderRequests::default();
        for id in 0..BATCH as u64 {
            let caller = Caller { session: 1, id };
            let renewal = LeaseKeepAliveRequest { id: 7 };
            requests.add(caller, renewal.into(), Vec::new(), Time::NEVER).expect("room");
        }
        assert_eq!(requests.take_unsent(1, Time::at(0)).len(), BATCH);
        requests
    }

    fn retry(requests: &mut LeaderRequests, term: u64, ms: u64) -> Vec<Call> {
        requests.retry(term, Time::at(ms), 500);
        requests.take_unsent(term, Time::at(ms))
    }

    #[test]
    fn a_silent_leader_gets_only_probes_whose_answers_reveal_lost_requests() {
        let mut requests = sent_batch();
        assert_eq!(retry(&mut requests, 1, 500).len(), PROBES);
        assert_eq!(retry(&mut requests, 1, 600).len(), 0);
        for Call { id, .. } in retry(&mut requests, 1, 1000) {
            requests.answered(Answer { id, result: Err(Error::LeaseNotFound) }, 1);
        }
        assert_eq!(retry(&mut requests, 1, 1100).len(), BATCH - PROBES);
    }

    #[test]
    fn a_new_leader_gets_all_requests() {
        assert_eq!(retry(&mut sent_batch(), 2, 100).len(), BATCH);
    }
}
