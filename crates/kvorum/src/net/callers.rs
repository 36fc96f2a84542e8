//! Tracks pending gRPC calls and open watch streams. The task that serves them owns this state; see
//! [`super::task`].

use std::collections::BTreeMap;

use api::session::{Call, Response, WatchCall};
use api::watch::WatchResponse;
use api::{Error, Result};
use tokio::sync::oneshot;

use super::leader::LeaderTracker;
use super::task::{TaskRequest, WatchSender};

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
    /// The caller has disconnected.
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
        match request {
            TaskRequest::Call { requires_leader: true, reply, .. }
                if self.leaders.is_leaderless() =>
            {
                // Sending a reply fails only if the caller has disconnected.
                let _ = reply.send(Err(Error::NoLeader));
            }
            TaskRequest::Call { call, reply, .. } => {
                let is_write = call.request.is_change();
                self.calls.insert(call.id, PendingCall { reply, is_write });
                return Some(ToMember::Call(call));
            }
            TaskRequest::Open { answers, .. }
                if answers.requires_leader && self.leaders.is_leaderless_too_long(now) =>
            {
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
            TaskRequest::End { id } => {
                let was_pending =
                    self.calls.remove(&id).is_some() | self.streams.remove(&id).is_some();
                return was_pending.then_some(ToMember::End(id));
            }
        }
        None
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

    /// Sends a response on a watch stream. Returns false if the stream has ended.
    pub(crate) fn send(&mut self, id: u64, result: Result<WatchResponse>) -> bool {
        let is_open = self.streams.get(&id).is_some_and(|answers| answers.send(result));
        if !is_open {
            self.streams.remove(&id);
        }
        is_open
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
    use crate::net::task::{CallOptions, TaskHandle};

    fn handle_next(
        callers: &mut Callers,
        requests: &mut UnboundedReceiver<TaskRequest>,
    ) -> Option<ToMember> {
        callers.handle_request(0, requests.try_recv().expect("a request"))
    }

    #[tokio::test]
    async fn a_stream_that_is_read_too_slowly_ends() {
        let (mut callers, (task, mut requests)) = (Callers::new(1000), TaskHandle::new());
        let mut stream = task.watch(CallOptions::default());
        assert!(handle_next(&mut callers, &mut requests).is_none());
        let kv = KeyValue { value: vec![0; 20 * 1024 * 1024].into(), ..KeyValue::default() };
        let event = Event { kv, ..Event::default() };
        let mut send = || {
            let events = vec![event.clone()];
            callers.send(1, Ok(WatchResponse { events, ..WatchResponse::default() }))
        };
        assert!(send());
        stream.next().await.expect("the first response");
        assert!(send() && !send(), "two unread responses exceed the limit");
        stream.next().await.expect("the buffered response");
        let error = stream.next().await.expect_err("the stream has ended");
        assert!(error.text().contains("too slowly"), "{error}");
        drop(stream);
        assert!(handle_next(&mut callers, &mut requests).is_none(), "the stream has already ended");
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
