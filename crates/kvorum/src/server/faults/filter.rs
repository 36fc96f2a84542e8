//! The filter between the services and the node. It ends tokens, loses answers, lets watches fall
//! behind a compaction, and records the errors that clients are given.

use std::collections::{BTreeMap, BTreeSet};

use anyhow::ensure;
use api::kv::{DeleteRangeRequest, RequestOp, ResponseOp, TxnRequest, TxnResponse};
use api::session::{
    Answer, ClientMessage, Credentials, Hold, Request, Response, ServerMessage, WatchCall,
};
use api::watch::{WatchCancelRequest, WatchRequest, WatchResponse};
use api::{Bytes, Error};

use super::MemberFaults;
use crate::calls::task::TaskRequest;

/// The answers that may wait to be lost.
const LOST_ANSWERS: usize = 1000;
/// The logins that are remembered after tokens have ended. With one more, they all end again.
const FRESH_TOKENS: usize = 100_000;
/// Replaces a token that has ended, so that the node itself refuses the request.
const ENDED_TOKEN: &str = "ended.0";

/// The faults that wait for calls, at whichever member these arrive.
#[derive(Default)]
pub(crate) struct CallFaults {
    /// For each answer to lose, the key that the call writes; `None` for any key.
    lost_answers: Vec<Option<Bytes>>,
    /// The tokens that were issued since all have ended; `None` if they never have.
    fresh_tokens: Option<BTreeSet<String>>,
}

/// The steps by which the watches of a member fall behind a compaction.
#[derive(Clone, Copy)]
pub(crate) enum WatchStep {
    /// The open watches get no more events.
    Hold,
    /// The held watches end, because history is compacted at this revision. With `None` the
    /// compaction has failed, and they go on.
    Release(Option<i64>),
}

/// The filter of one member.
pub(crate) struct Filter {
    faults: MemberFaults,
    /// The calls of clients that wait for an answer, by their id.
    calls: BTreeMap<u64, PendingCall>,
    /// The open watches, by their session and their id.
    watches: BTreeMap<(u64, i64), Watch>,
    held_sessions: BTreeSet<u64>,
}

struct PendingCall {
    name: &'static str,
    /// The request, if its answer may have to be lost.
    request: Option<Request>,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Watch {
    Live,
    Held,
    /// The node was asked to cancel it. Its client is told of this compaction instead.
    Compacted(i64),
}

impl CallFaults {
    /// Loses the answer to the next write of this key, or of any key.
    pub(crate) fn lose_answer(&mut self, key: Option<Bytes>) -> anyhow::Result<()> {
        ensure!(
            self.lost_answers.len() < LOST_ANSWERS,
            "{LOST_ANSWERS} answers wait to be lost, which is the limit; write their keys, or use \
             `recover`"
        );
        self.lost_answers.push(key);
        Ok(())
    }

    pub(crate) fn disarm(&mut self) {
        self.lost_answers.clear();
    }

    pub(crate) fn end_tokens(&mut self) {
        self.fresh_tokens = Some(BTreeSet::new());
    }

    fn check_token(&self, credentials: &mut Option<Credentials>) {
        if let (Some(fresh), Some(Credentials { token, .. })) = (&self.fresh_tokens, credentials)
            && !token.is_empty()
            && !fresh.contains(token)
        {
            *token = ENDED_TOKEN.into();
        }
    }

    fn add_token(&mut self, token: &str) {
        let Some(fresh) = &mut self.fresh_tokens else { return };
        if fresh.len() == FRESH_TOKENS {
            fresh.clear();
        }
        fresh.insert(token.into());
    }

    /// Whether this answer is one to lose. It then counts as lost.
    fn loses(&mut self, request: &Request, response: &Response) -> bool {
        let is_written = |key: &Option<Bytes>| has_written(request, response, key.as_ref());
        let found = self.lost_answers.iter().position(is_written);
        found.map(|index| self.lost_answers.remove(index)).is_some()
    }
}

impl Filter {
    pub(crate) fn new(faults: MemberFaults) -> Self {
        let (calls, watches, held_sessions) = <_>::default();
        Self { faults, calls, watches, held_sessions }
    }

    /// Passes a request on its way to the node. `lacks_leader` is set if the host refuses it.
    pub(crate) fn request(&mut self, request: &mut TaskRequest, lacks_leader: bool) {
        match request {
            TaskRequest::Call { call, .. } if lacks_leader => {
                self.record(call.request.name(), Error::NoLeader.text());
            }
            TaskRequest::Open { .. } if lacks_leader => {
                self.record("Watch", Error::NoLeader.text());
            }
            TaskRequest::Call { call, .. } => {
                if call.credentials.as_ref().is_some_and(|credentials| credentials.is_own) {
                    return;
                }
                let faults = self.faults.cluster.calls();
                faults.check_token(&mut call.credentials);
                let request = (!faults.lost_answers.is_empty()).then(|| call.request.clone());
                self.calls.insert(call.id, PendingCall { name: call.request.name(), request });
            }
            TaskRequest::Send { call, .. } => {
                self.faults.cluster.calls().check_token(&mut call.credentials);
            }
            TaskRequest::End { id } => {
                if let Some(call) = self.calls.remove(id) {
                    self.record(
                        call.name,
                        "no answer before the client gave up or lost its connection",
                    );
                }
                self.forget(*id);
            }
            TaskRequest::Open { .. } | TaskRequest::Writable { .. } => {}
        }
    }

    /// Passes a message of the node on its way to a client.
    pub(crate) fn answer(&mut self, session: u64, message: &mut ServerMessage) {
        match message {
            ServerMessage::Response(answer) => self.answer_call(answer),
            ServerMessage::Watch(response) => self.answer_watch(session, response),
            ServerMessage::Lost(error) => self.end_stream(session, error),
            ServerMessage::Nothing => {}
        }
    }

    /// Notes that a watch stream has ended with an error.
    pub(crate) fn end_stream(&mut self, session: u64, error: &Error) {
        self.record("Watch", error.text());
        self.forget(session);
    }

    /// The messages that make the node take this step, each with its session.
    pub(crate) fn step_watches(&mut self, step: WatchStep) -> Vec<(u64, ClientMessage)> {
        let hold = |is_held| move |session| (session, ClientMessage::Hold(Hold { is_held }));
        let WatchStep::Release(compacted) = step else {
            self.watches.values_mut().for_each(|watch| *watch = Watch::Held);
            self.held_sessions = self.watches.keys().map(|(session, _)| *session).collect();
            return self.held_sessions.iter().copied().map(hold(true)).collect();
        };
        let mut messages = Vec::new();
        for (&(session, watch_id), watch) in &mut self.watches {
            if *watch == Watch::Held {
                *watch = compacted.map_or(Watch::Live, Watch::Compacted);
                let cancel = WatchCall::from(WatchRequest::Cancel(WatchCancelRequest { watch_id }));
                messages.extend(compacted.map(|_| (session, ClientMessage::Watch(cancel))));
            }
        }
        messages.extend(std::mem::take(&mut self.held_sessions).into_iter().map(hold(false)));
        messages
    }

    fn answer_call(&mut self, Answer { id, result }: &mut Answer) {
        let Some(PendingCall { name, request }) = self.calls.remove(id) else { return };
        let faults = &self.faults.cluster;
        match (&*result, request) {
            (Err(error), _) => self.record(name, error.text()),
            (Ok(Response::Authenticate(login)), _) => faults.calls().add_token(&login.token),
            (Ok(Response::LeaseKeepAlive(lease)), _) if lease.ttl <= 0 => {
                self.record(name, "the lease has expired");
            }
            (Ok(response), Some(request)) if faults.calls().loses(&request, response) => {
                // This is etcd's answer to a write whose fate it does not know.
                self.record(name, &format!("{}, but was applied", Error::Timeout.text()));
                *result = Err(Error::Timeout);
            }
            (Ok(_), _) => {}
        }
    }

    fn answer_watch(&mut self, session: u64, response: &mut WatchResponse) {
        let (key, watch_id) = ((session, response.watch_id), response.watch_id);
        if !response.canceled {
            if response.created {
                self.watches.insert(key, Watch::Live);
            }
            return;
        }
        if let Some(Watch::Compacted(compact_revision)) = self.watches.remove(&key) {
            // As in etcd, this response has no revision in its header.
            let header = api::kv::ResponseHeader { revision: 0, ..response.header };
            *response = WatchResponse {
                header,
                watch_id,
                canceled: true,
                compact_revision,
                ..<_>::default()
            };
        }
        if response.compact_revision != 0 {
            self.record("Watch", Error::Compacted.text());
        } else if !response.cancel_reason.is_empty() {
            self.record("Watch", &response.cancel_reason);
        }
    }

    fn forget(&mut self, session: u64) {
        self.watches.extract_if((session, i64::MIN)..=(session, i64::MAX), |_, _| true).count();
        self.held_sessions.remove(&session);
    }

    fn record(&self, call: &str, error: &str) {
        self.faults.cluster.timeline().error(&self.faults.name, format!("{call}: {error}"));
    }
}

/// Whether a call has written this key, or any key for `None`.
fn has_written(request: &Request, response: &Response, key: Option<&Bytes>) -> bool {
    match (request, response) {
        (Request::Put(put), _) => key.is_none_or(|key| *key == put.key),
        (Request::DeleteRange(delete), Response::DeleteRange(done)) => {
            done.deleted > 0 && covers(delete, key)
        }
        (Request::Txn(txn), Response::Txn(done)) => has_txn_written(txn, done, key),
        _ => false,
    }
}

fn has_txn_written(txn: &TxnRequest, done: &TxnResponse, key: Option<&Bytes>) -> bool {
    let branch = if done.succeeded { &txn.success } else { &txn.failure };
    branch.iter().zip(&done.responses).any(|operation| match operation {
        (RequestOp::Put(put), _) => key.is_none_or(|key| *key == put.key),
        (RequestOp::DeleteRange(delete), ResponseOp::DeleteRange(done)) => {
            done.deleted > 0 && covers(delete, key)
        }
        (RequestOp::Txn(txn), ResponseOp::Txn(done)) => has_txn_written(txn, done, key),
        _ => false,
    })
}

fn covers(delete: &DeleteRangeRequest, key: Option<&Bytes>) -> bool {
    key.is_none_or(|key| match &*delete.range_end {
        [] => *key == delete.key,
        [0] => *key >= delete.key,
        _ => (&delete.key..&delete.range_end).contains(&key),
    })
}

#[cfg(test)]
mod tests {
    use api::kv::{DeleteRangeResponse, PutRequest};

    use super::*;

    #[test]
    fn only_the_branch_that_has_run_counts_as_written() {
        let put = RequestOp::Put(PutRequest { key: "a".into(), ..<_>::default() });
        let delete = DeleteRangeRequest { key: "b".into(), range_end: "d".into(), prev_kv: false };
        let (success, failure) = (vec![put], vec![RequestOp::DeleteRange(delete)]);
        let txn = TxnRequest { compare: Vec::new(), success, failure };
        let written = |succeeded, deleted| {
            let response = DeleteRangeResponse { deleted, ..<_>::default() };
            let responses = vec![ResponseOp::DeleteRange(response)];
            let done = TxnResponse { succeeded, responses, ..<_>::default() };
            ["a", "b", "c", "d"].map(|key| has_txn_written(&txn, &done, Some(&key.into())))
        };
        assert_eq!(written(true, 0), [true, false, false, false]);
        assert_eq!(written(false, 1), [false, true, true, false]);
        assert_eq!(written(false, 0), [false; 4]);
    }

    #[test]
    fn lost_answers_and_fresh_tokens_are_limited() {
        let mut faults = CallFaults::default();
        (0..LOST_ANSWERS).for_each(|_| faults.lose_answer(None).expect("below the limit"));
        faults.lose_answer(None).expect_err("above the limit");

        let is_valid = |faults: &CallFaults| {
            let mut credentials = Some(Credentials::token("0".into()));
            faults.check_token(&mut credentials);
            credentials.is_some_and(|credentials| credentials.token == "0")
        };
        faults.end_tokens();
        (0..FRESH_TOKENS).for_each(|number| faults.add_token(&number.to_string()));
        assert!(is_valid(&faults));
        faults.add_token("one more");
        assert!(!is_valid(&faults));
    }
}
