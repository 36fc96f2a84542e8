//! Tracks pending gRPC calls and open watch streams. The task that serves them owns this state; see
//! [`super::task`].

use std::collections::BTreeMap;

use api::session::{Call, Response, WatchCall};
use api::watch::WatchResponse;
use api::{Error, Result};
use tokio::sync::oneshot;

use super::leader::LeaderTracker;
use super::task::{TaskRequest, WatchSender};
use crate::transport::queue::Fill;

pub(crate) struct Callers {
    calls: BTreeMap<u64, PendingCall>,
    streams: BTreeMap<u64, WatchSender>,
    pub(crate) leaders: LeaderTracker,
}

struct PendingCall {
    reply: oneshot::Sender<Result<Response>>,
    is_write: bool,
}

/// What to send to the member, with the id of the call or stream.
pub(crate) enum ToMember {
    Call(Call),
    Watch(u64, WatchCall),
    /// The stream, whose queue was full, can take events again.
    Release(u64),
    /// The caller of a write has disconnected.
    Cancel(u64),
    /// The caller of a read or of a stream has disconnected.
    End(u64),
}

impl Callers {
    /// `election_ms` is the election timeout of the members.
    pub(crate) fn new(election_ms: u64) -> Self {
        let (calls, streams) = (BTreeMap::new(), BTreeMap::new());
        Self { calls, streams, leaders: LeaderTracker::new(election_ms) }
    }

    /// Handles a request of a caller. Returns what to send to the member, if anything.
    pub(crate) fn handle_request(&mut self, now: u64, request: TaskRequest) -> Option<ToMember> {
        let lacks_leader = self.lacks_leader(now, &request);
        match request {
            TaskRequest::Call { reply, .. } if lacks_leader => {
                // Sending a reply fails only if the caller has disconnected.
                let _ = reply.send(Err(Error::NoLeader));
            }
            TaskRequest::Call { call, reply, .. } => {
                let is_write = call.request.is_change();
                self.calls.insert(call.id, PendingCall { reply, is_write });
                return Some(ToMember::Call(call));
            }
            TaskRequest::Open { answers, .. } if lacks_leader => {
                answers.send(Err(Error::NoLeader));
            }
            TaskRequest::Open { id, answers } => {
                self.streams.insert(id, answers);
            }
            TaskRequest::Send { id, call } if self.streams.contains_key(&id) => {
                return Some(ToMember::Watch(id, call));
            }
            // Drop the request: the stream has already ended with an error, which its caller gets.
            TaskRequest::Send { .. } => {}
            TaskRequest::Writable { id } => {
                return self.streams.get(&id)?.usage.is_writable().then_some(ToMember::Release(id));
            }
            TaskRequest::End { id } => {
                let call = self.calls.remove(&id);
                if call.as_ref().is_some_and(|call| call.is_write) {
                    return Some(ToMember::Cancel(id));
                }
                let was_pending = call.is_some() || self.streams.remove(&id).is_some();
                return was_pending.then_some(ToMember::End(id));
            }
        }
        None
    }

    /// Whether a request is refused because it requires a leader.
    pub(crate) fn lacks_leader(&self, now: u64, request: &TaskRequest) -> bool {
        match request {
            TaskRequest::Call { requires_leader: true, .. } => self.leaders.is_leaderless(),
            TaskRequest::Open { answers, .. } => {
                answers.requires_leader && self.leaders.is_leaderless_too_long(now)
            }
            _ => false,
        }
    }

    pub(crate) fn is_write(&self, id: u64) -> bool {
        self.calls.get(&id).is_some_and(|pending| pending.is_write)
    }

    pub(crate) fn streams(&self) -> usize {
        self.streams.len()
    }

    pub(crate) fn answer(&mut self, id: u64, result: Result<Response>) {
        if let Some(pending) = self.calls.remove(&id) {
            let _ = pending.reply.send(result);
        }
    }

    /// Answers all calls with an error, because the member will not answer them.
    pub(crate) fn fail_calls(&mut self, error: &Error) {
        for (_, pending) in std::mem::take(&mut self.calls) {
            let _ = pending.reply.send(Err(error.clone()));
        }
    }

    /// Sends a response on a watch stream. Returns the state of its queue; `None` if the stream has
    /// ended.
    pub(crate) fn send(&mut self, id: u64, result: Result<WatchResponse>) -> Option<Fill> {
        if result.is_ok() {
            return Some(self.streams.get(&id)?.send(result));
        }
        self.streams.remove(&id)?.send(result);
        None
    }

    /// Whether the queue of a watch stream is full, until [`ToMember::Release`].
    pub(crate) fn is_full(&self, id: u64) -> bool {
        self.streams.get(&id).is_some_and(|answers| answers.usage.is_full())
    }

    pub(crate) fn requires_leader(&self, id: u64) -> bool {
        self.streams.get(&id).is_some_and(|answers| answers.requires_leader)
    }

    /// Ends the streams that require a leader, if there has been none for too long. Returns their
    /// ids.
    pub(crate) fn end_leaderless(&mut self, now: u64) -> Vec<u64> {
        if !self.leaders.is_leaderless_too_long(now) {
            return Vec::new();
        }
        let ended = self.streams.extract_if(.., |_, answers| answers.requires_leader);
        let send = |(id, answers): (u64, WatchSender)| {
            answers.send(Err(Error::NoLeader));
            id
        };
        ended.map(send).collect()
    }
}

#[cfg(test)]
mod tests {
    use api::kv::KeyValue;
    use api::maintenance::StatusRequest;
    use api::session::Request;
    use api::watch::Event;
    use tokio::sync::mpsc::UnboundedReceiver;
    use tokio::task::yield_now;

    use super::*;
    use crate::calls::task::{CallOptions, TaskHandle};

    fn handle_next(
        callers: &mut Callers,
        requests: &mut UnboundedReceiver<TaskRequest>,
    ) -> Option<ToMember> {
        callers.handle_request(0, requests.try_recv().expect("a request"))
    }

    #[tokio::test]
    async fn a_full_stream_is_released_once_it_is_read() {
        let (mut callers, (task, mut requests)) = (Callers::new(1000), TaskHandle::new());
        let mut stream = task.watch(CallOptions::default());
        assert!(handle_next(&mut callers, &mut requests).is_none());
        let value = vec![0; api::limits::WATCH_QUEUE_BYTES * 3 / 4].into();
        let events = vec![Event { kv: KeyValue { value, ..<_>::default() }, ..<_>::default() }];
        let response = WatchResponse { events, ..WatchResponse::default() };
        assert_eq!(callers.send(1, Ok(response.clone())), Some(Fill::Unchanged));
        assert_eq!(callers.send(1, Ok(response)), Some(Fill::Full));
        stream.next().await.expect("the first response");
        assert!(requests.is_empty() && callers.is_full(1), "the queue is still over half full");
        stream.next().await.expect("the second response");
        assert!(matches!(handle_next(&mut callers, &mut requests), Some(ToMember::Release(1))));
        assert!(!callers.is_full(1));
    }

    #[tokio::test]
    async fn the_responses_of_a_watch_that_lags_are_merged() {
        let (mut callers, (task, mut requests)) = (Callers::new(1000), TaskHandle::new());
        let mut stream = task.watch(CallOptions::default());
        assert!(handle_next(&mut callers, &mut requests).is_none());
        for (events, expected_responses) in [(300, 128), (2, 2)] {
            for _ in 0..events {
                let events = vec![Event::default()];
                callers.send(1, Ok(WatchResponse { events, ..<_>::default() }));
            }
            let (mut received, mut responses) = (0, 0);
            while received < events {
                received += stream.next().await.expect("a response").events.len();
                responses += 1;
            }
            assert_eq!((received, responses), (events, expected_responses));
        }
        drop(callers);
        assert_eq!(stream.next().await, Err(Error::Stopped));
    }

    #[tokio::test]
    async fn an_abandoned_call_is_forgotten() {
        let (mut callers, (task, mut requests)) = (Callers::new(1000), TaskHandle::new());
        let status = Request::Status(StatusRequest {});
        let call = tokio::spawn(async move { task.call(status, CallOptions::default()).await });
        yield_now().await;
        assert!(matches!(
            handle_next(&mut callers, &mut requests),
            Some(ToMember::Call(Call { id: 1, .. }))
        ));
        call.abort();
        call.await.expect_err("the call is aborted");
        assert!(matches!(handle_next(&mut callers, &mut requests), Some(ToMember::End(1))));
        assert!(callers.calls.is_empty());
    }
}
