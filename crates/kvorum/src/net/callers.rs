//! The gRPC calls and watch streams of a task's clients.

use std::collections::BTreeMap;

use api::session::{Call, Response, WatchCall};
use api::watch::WatchResponse;
use api::{Error, Result};
use tokio::sync::oneshot;

use super::leader::Leaders;
use super::task::{Answers, TaskRequest};

/// All calls that wait for an answer, and all open watch streams.
pub(crate) struct Callers {
    calls: BTreeMap<u64, Waiting>,
    streams: BTreeMap<u64, Answers>,
    pub(crate) leaders: Leaders,
}

/// A call that waits for its answer.
struct Waiting {
    reply: oneshot::Sender<Result<Response>>,
    /// Whether the call changes something.
    changes: bool,
}

/// What to send to the member, with the id of the call or stream.
pub(crate) enum ToMember {
    Call(Call),
    Watch(u64, WatchCall),
    /// The caller has disconnected.
    End(u64),
}

impl Callers {
    /// Starts without callers. `election_ms` is the election timeout of members.
    pub(crate) fn new(election_ms: u64) -> Self {
        let (calls, streams) = (BTreeMap::new(), BTreeMap::new());
        Self { calls, streams, leaders: Leaders::new(election_ms) }
    }

    /// Handles a request of a caller. Returns what to send to the member, if anything.
    pub(crate) fn take(&mut self, now: u64, ask: TaskRequest) -> Option<ToMember> {
        match ask {
            TaskRequest::Call { leader: true, reply, .. } if self.leaders.is_none() => {
                // This fails if the caller has disconnected, as do the calls below.
                let _ = reply.send(Err(Error::NoLeader));
            }
            TaskRequest::Call { call, reply, .. } => {
                let changes = call.request.is_change();
                self.calls.insert(call.id, Waiting { reply, changes });
                return Some(ToMember::Call(call));
            }
            TaskRequest::Open { answers, .. }
                if answers.leader && self.leaders.is_leaderless_too_long(now) =>
            {
                answers.send(Err(Error::NoLeader));
            }
            TaskRequest::Open { id, answers } => {
                self.streams.insert(id, answers);
            }
            TaskRequest::Send { id, call } if self.streams.contains_key(&id) => {
                return Some(ToMember::Watch(id, call));
            }
            // The stream has ended, and its caller gets the reason.
            TaskRequest::Send { .. } => {}
            TaskRequest::End { id } => {
                let known = self.calls.remove(&id).is_some() | self.streams.remove(&id).is_some();
                return known.then_some(ToMember::End(id));
            }
        }
        None
    }

    /// Whether a call that waits for its answer changes something.
    pub(crate) fn changes(&self, id: u64) -> bool {
        self.calls.get(&id).is_some_and(|waiting| waiting.changes)
    }

    /// The number of open watch streams.
    pub(crate) fn streams(&self) -> usize {
        self.streams.len()
    }

    /// Answers a call.
    pub(crate) fn answer(&mut self, id: u64, result: Result<Response>) {
        if let Some(waiting) = self.calls.remove(&id) {
            let _ = waiting.reply.send(result);
        }
    }

    /// Answers all calls with an error, because the member will not answer them.
    pub(crate) fn fail_calls(&mut self, error: &Error) {
        for (_, waiting) in std::mem::take(&mut self.calls) {
            let _ = waiting.reply.send(Err(error.clone()));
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
        let ended = self.streams.extract_if(.., |_, answers| answers.leader);
        let send = |(id, answers): (u64, Answers)| {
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

    fn take(callers: &mut Callers, asks: &mut UnboundedReceiver<TaskRequest>) -> Option<ToMember> {
        callers.take(0, asks.try_recv().expect("something is asked"))
    }

    #[tokio::test]
    async fn a_stream_that_is_read_too_slowly_ends() {
        let (mut callers, (task, mut asks)) = (Callers::new(1000), TaskHandle::new());
        let mut stream = task.watch(CallOptions::default());
        assert!(take(&mut callers, &mut asks).is_none());
        let kv = KeyValue { value: vec![0; 20 * 1024 * 1024].into(), ..KeyValue::default() };
        let event = Event { kv, ..Event::default() };
        let mut send = || {
            let events = vec![event.clone()];
            callers.send(1, Ok(WatchResponse { events, ..WatchResponse::default() }))
        };
        assert!(send());
        stream.next().await.expect("it is read in time");
        assert!(send() && !send(), "two are too many");
        stream.next().await.expect("the first of them");
        let error = stream.next().await.expect_err("and then no more");
        assert!(error.text().contains("too slowly"), "{error}");
        drop(stream);
        assert!(take(&mut callers, &mut asks).is_none(), "it is over already");
    }

    #[tokio::test]
    async fn an_abandoned_call_is_forgotten() {
        let (mut callers, (task, mut asks)) = (Callers::new(1000), TaskHandle::new());
        let status = Request::Status(StatusRequest {});
        let call = tokio::spawn(async move { task.call(status, CallOptions::default()).await });
        yield_now().await;
        assert!(matches!(take(&mut callers, &mut asks), Some(ToMember::Call(Call { id: 1, .. }))));
        call.abort();
        call.await.expect_err("it is abandoned");
        assert!(matches!(take(&mut callers, &mut asks), Some(ToMember::End(1))));
        assert!(callers.calls.is_empty());
    }
}
