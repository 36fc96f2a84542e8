//! Linearizable reads, by raft's ReadIndex (section 6.4 of the raft thesis).
//!
//! Invariants:
//! * A linearizable read is answered only once its confirmed index is applied. No clock confirms.
//! * An answer confirms only reads that began before its context was sent, however late it arrives.
//! * No context is used twice, not even after a restart.
//!
//! ```text
//!  waiting ──► asked (one context for all) ──leader confirms index──► confirmed
//!                │ ▲ no answer for a while, or a new leader:              │ applied >= index
//!                └─┘ sent again with a new context                        ▼
//!                                         serializable reads ──────────► ready
//!                                                                         │ their link is not full
//!                                                                         ▼ answered
//! ```

use std::collections::VecDeque;

use api::session::{Credentials, Request};
use api::watch::WatchCreateRequest;
use api::{Error, limits};
use litemap::LiteMap;

use crate::clients::caller::{Caller, Origin};
use crate::clients::route::Route;
use crate::clock::Time;
use crate::consensus::request_id::Requester;

/// A request that waits until this member has caught up with the leader.
pub(crate) enum ReadRequest {
    /// A read, or a request whose authorization failed on possibly stale users and roles.
    Call(Route, Request),
    /// A watch whose authorization failed on possibly stale users and roles.
    Watch(WatchCreateRequest),
}

pub(crate) struct Read {
    pub(crate) caller: Caller,
    pub(crate) request: ReadRequest,
    pub(crate) credentials: Option<Credentials>,
    pub(crate) bytes: usize,
    pub(crate) deadline: Time,
}

/// The maximum bytes of pending read requests on one member.
pub(crate) const WAITING_BYTES: usize = 64 * 1024 * 1024;

/// A ReadIndex request. Its context is never used again, because the answer to an earlier request
/// must not confirm this one.
struct Attempt {
    context: Vec<u8>,
    /// The reads that began after the previous ReadIndex request.
    reads: Vec<Read>,
    sent_at: Time,
    term: u64,
}

/// The reads of this member's clients that are not answered.
#[derive(Default)]
pub(crate) struct Reads {
    last_sequence: u64,
    waiting: Vec<Read>,
    /// The unanswered ReadIndex requests, oldest first. Invariant: the first has at least one read.
    attempts: VecDeque<Attempt>,
    /// Reads with a confirmed index. Invariant: indexes do not decrease.
    confirmed: VecDeque<(u64, Vec<Read>)>,
    /// Reads that can be answered, grouped by connection, so that a full one blocks no others.
    ready: LiteMap<Origin, VecDeque<Read>>,
    /// Invariant: the number of all reads above.
    count: usize,
    /// Invariant: the sum of their sizes.
    bytes: usize,
}

impl Reads {
    pub(crate) fn is_empty(&self) -> bool {
        self.count == 0
    }

    /// The size of the unanswered reads.
    pub(crate) fn bytes(&self) -> usize {
        self.bytes
    }

    pub(crate) fn add(&mut self, read: Read) -> Result<(), Error> {
        self.add_to_count(&read)?;
        self.waiting.push(read);
        Ok(())
    }

    /// Adds a serializable read, which needs no index.
    pub(crate) fn add_ready(&mut self, origin: Origin, read: Read) -> Result<(), Error> {
        self.add_to_count(&read)?;
        self.ready.entry(origin).or_default().push_back(read);
        Ok(())
    }

    fn add_to_count(&mut self, read: &Read) -> Result<(), Error> {
        if self.count >= limits::READS_IN_FLIGHT || self.bytes >= WAITING_BYTES {
            return Err(Error::TooManyRequests);
        }
        self.count += 1;
        self.bytes += read.bytes;
        Ok(())
    }

    fn remove_from_count(&mut self, read: &Read) {
        self.count -= 1;
        self.bytes -= read.bytes;
        debug_assert!(self.count > 0 || self.bytes == 0);
    }

    /// Returns the context for a new ReadIndex request, if one is needed: reads wait and no request
    /// is in flight, or the newest request is older than `timeout`, or was sent in another term.
    pub(crate) fn next_context(
        &mut self,
        me: Requester,
        now: Time,
        timeout: u64,
        term: u64,
    ) -> Option<Vec<u8>> {
        match self.attempts.back() {
            None if self.waiting.is_empty() => return None,
            Some(newest) if newest.term == term && now < newest.sent_at + timeout => return None,
            _ => {}
        }
        self.last_sequence += 1;
        let id = me.request_id(self.last_sequence);
        let context = api::Message::encode_to_vec(&id);
        let reads = std::mem::take(&mut self.waiting);
        self.attempts.push_back(Attempt { context: context.clone(), reads, sent_at: now, term });
        debug_assert!(self.attempts.front().is_some_and(|first| !first.reads.is_empty()));
        Some(context)
    }

    /// Records the index that the leader has confirmed for a context. It is valid for all reads
    /// that began before the context was sent.
    pub(crate) fn confirm(&mut self, context: &[u8], index: u64) {
        let Some(position) = self.attempts.iter().rposition(|attempt| attempt.context == context)
        else {
            return;
        };
        let index = self.confirmed.back().map_or(index, |(last, _)| index.max(*last));
        let reads = self.attempts.drain(..=position).flat_map(|attempt| attempt.reads).collect();
        self.confirmed.push_back((index, reads));
        self.forget_attempts();
    }

    /// Forgets the oldest requests for which no read waits.
    fn forget_attempts(&mut self) {
        while self.attempts.pop_front_if(|attempt| attempt.reads.is_empty()).is_some() {}
    }

    /// Marks the reads whose index is applied as ready. Drops the reads of ended sessions.
    pub(crate) fn release_applied(&mut self, applied: u64, origin: impl Fn(u64) -> Option<Origin>) {
        while let Some((_, reads)) = self.confirmed.pop_front_if(|(index, _)| *index <= applied) {
            for read in reads {
                match origin(read.caller.session) {
                    Some(origin) => self.ready.entry(origin).or_default().push_back(read),
                    None => self.remove_from_count(&read),
                }
            }
        }
    }

    /// Whether a read is ready for an origin that `accepts` returns true for.
    pub(crate) fn is_ready(&self, accepts: impl Fn(Origin) -> bool) -> bool {
        self.ready.keys().any(|origin| accepts(*origin))
    }

    /// Takes the next ready read for an origin that `accepts` returns true for.
    pub(crate) fn take_ready(&mut self, accepts: impl Fn(Origin) -> bool) -> Option<Read> {
        let origin = *self.ready.keys().find(|origin| accepts(**origin))?;
        let reads = self.ready.get_mut(&origin)?;
        let read = reads.pop_front();
        if reads.is_empty() {
            self.ready.remove(&origin);
        }
        read.inspect(|read| self.remove_from_count(read))
    }

    /// Requests new indexes for all reads, because this process was suspended: confirmed indexes
    /// may be too old.
    pub(crate) fn restart(&mut self) {
        let confirmed = std::mem::take(&mut self.confirmed).into_iter().map(|(_, reads)| reads);
        let attempts = std::mem::take(&mut self.attempts).into_iter().map(|attempt| attempt.reads);
        let mut restarted: Vec<Read> = confirmed.chain(attempts).flatten().collect();
        restarted.append(&mut self.waiting);
        self.waiting = restarted;
    }

    /// Drops the reads whose deadline has passed. Returns their callers.
    pub(crate) fn expire(&mut self, now: Time) -> Vec<Caller> {
        self.remove(&|read| read.deadline <= now)
    }

    /// Drops the reads for which `is_over` holds. Returns their callers.
    pub(crate) fn remove(&mut self, is_over: &dyn Fn(&Read) -> bool) -> Vec<Caller> {
        let mut removed = Vec::new();
        let mut bytes = 0;
        let mut kept = (0, 0);
        let mut keep = |read: &Read| {
            let is_over = is_over(read);
            if is_over {
                removed.push(read.caller);
                bytes += read.bytes;
            } else {
                kept = (kept.0 + 1, kept.1 + read.bytes);
            }
            !is_over
        };
        self.waiting.retain(&mut keep);
        self.attempts.iter_mut().for_each(|attempt| attempt.reads.retain(&mut keep));
        self.confirmed.iter_mut().for_each(|(_, reads)| reads.retain(&mut keep));
        self.ready.iter_mut().map(|(_, reads)| reads).for_each(|reads| reads.retain(&mut keep));
        self.ready.retain(|_, reads| !reads.is_empty());
        // Drop emptied groups, so that an index that is never applied cannot block later reads.
        self.confirmed.retain(|(_, reads)| !reads.is_empty());
        self.count -= removed.len();
        self.bytes -= bytes;
        self.forget_attempts();
        debug_assert_eq!(kept, (self.count, self.bytes));
        debug_assert!(self.confirmed.iter().is_sorted_by_key(|(index, _)| *index));
        removed
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn read(id: u64, bytes: usize, deadline: u64) -> Read {
        let caller = Caller { session: 1, id };
        Read {
            caller,
            request: ReadRequest::Call(
                Route::Status,
                Request::Status(api::maintenance::StatusRequest {}),
            ),
            credentials: None,
            bytes,
            deadline: Time::at(deadline),
        }
    }

    const ME: Requester = Requester { raft: api::identity::RaftId(1), nonce: 1 };

    /// The number of reads that can be answered at this index.
    fn ready(reads: &mut Reads, applied: u64) -> usize {
        reads.release_applied(applied, |_| Some(Origin::Host));
        std::iter::from_fn(|| reads.take_ready(|_| true)).count()
    }

    #[test]
    fn reads_are_bounded_by_number_and_bytes() {
        let mut reads = Reads::default();
        for id in 0..limits::READS_IN_FLIGHT as u64 {
            assert_eq!(reads.add(read(id, 1, 10)), Ok(()));
        }
        assert_eq!(reads.add(read(0, 1, 10)), Err(Error::TooManyRequests));
        assert_eq!(reads.expire(Time::at(10)).len(), limits::READS_IN_FLIGHT);
        assert_eq!(reads.add(read(1, WAITING_BYTES - 1, 20)), Ok(()));
        assert_eq!(reads.add(read(2, 1, 20)), Ok(()));
        assert_eq!(reads.add(read(3, 1, 20)), Err(Error::TooManyRequests));
        reads.expire(Time::at(20));
        assert_eq!((reads.count, reads.bytes), (0, 0));
    }

    #[test]
    fn a_missing_index_delays_no_later_read() {
        let mut reads = Reads::default();
        reads.add(read(1, 1, 10)).expect("add a read");
        let context = reads.next_context(ME, Time::at(0), 500, 1).expect("a read waits");
        reads.confirm(&context, u64::MAX);
        assert_eq!(ready(&mut reads, 5), 0);
        assert_eq!(reads.expire(Time::at(10)).len(), 1);
        reads.add(read(2, 1, 20)).expect("add a read");
        let context = reads.next_context(ME, Time::at(11), 500, 1).expect("a read waits");
        reads.confirm(&context, 5);
        assert_eq!(ready(&mut reads, 5), 1);
    }

    #[test]
    fn a_late_answer_confirms_the_reads_before_its_request() {
        let mut reads = Reads::default();
        let ask = |reads: &mut Reads, now, term| reads.next_context(ME, Time::at(now), 500, term);
        assert_eq!(ask(&mut reads, 0, 1), None, "no read waits");
        reads.add(read(1, 1, 9000)).expect("add a read");
        let first = ask(&mut reads, 0, 1).expect("a read waits");
        reads.add(read(2, 1, 9000)).expect("add a read");
        assert_eq!(ask(&mut reads, 499, 1), None, "a ReadIndex request is in flight");
        let second = ask(&mut reads, 500, 1).expect("the request timed out");
        let third = ask(&mut reads, 501, 2).expect("the term changed");
        assert!(first != second && second != third);
        reads.confirm(&first, 5);
        assert_eq!(ready(&mut reads, 5), 1, "the second read began after the first request");
        reads.confirm(&first, 5);
        assert_eq!(ready(&mut reads, 5), 0);
        reads.confirm(&third, 5);
        assert_eq!(ready(&mut reads, 5), 1);
        reads.confirm(&second, 5);
        assert_eq!((ready(&mut reads, 5), reads.attempts.len()), (0, 0));
        assert_eq!(ask(&mut reads, 9000, 2), None, "all reads are answered");
    }

    #[test]
    fn reads_wait_only_for_their_own_link() {
        let mut reads = Reads::default();
        let one = Origin::Link(1);
        let other = Origin::Link(2);
        for (id, origin) in [(1, one), (2, other), (3, one)] {
            reads.add_ready(origin, read(id, 1, 10)).expect("add a read");
        }
        let next = |reads: &mut Reads, full: Option<Origin>| {
            reads.take_ready(|origin| Some(origin) != full).map(|read| read.caller.id)
        };
        assert_eq!(next(&mut reads, Some(one)), Some(2));
        assert_eq!(next(&mut reads, Some(one)), None);
        assert_eq!(next(&mut reads, None), Some(1));
        assert_eq!(reads.expire(Time::at(10)).len(), 1, "a ready read must expire, too");
        assert_eq!((reads.count, reads.bytes, reads.ready.len()), (0, 0, 0));
    }
}
