//! The filter between the services and the node. It carries out the faults of calls, and records
//! the traffic of clients and the errors that they are given.

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use api::Error;
use api::session::{Answer, Call, ClientMessage, Request, Response, ServerMessage};
use api::watch::{EventType, WatchRequest, WatchResponse};

use super::MemberFaults;
use super::watches::{WatchStep, Watches};
use crate::calls::task::TaskRequest;

/// The time for which the node may still report that it has applied a write which has failed.
const OUTCOME_TIMEOUT: Duration = Duration::from_secs(60);
/// The least time between two looks at all pending calls.
const SCAN_INTERVAL: Duration = Duration::from_millis(10);

/// The filter of one member.
pub(crate) struct Filter {
    faults: MemberFaults,
    /// The leader that the member believes in.
    pub(crate) leader: Option<String>,
    /// The calls of clients, by their id.
    calls: BTreeMap<u64, PendingCall>,
    watches: Watches,
    scanned: Instant,
}

struct PendingCall {
    request: Request,
    began: Instant,
    /// The number of failovers that had begun before it.
    failovers: u64,
    /// Whether it was sent to a leader that was lost.
    is_doomed: bool,
    /// The time at which a doomed write fails, until it has.
    times_out_at: Option<Instant>,
    /// Whether its client has got an error, or has gone.
    has_failed: bool,
    is_applied: bool,
}

impl Filter {
    pub(crate) fn new(faults: MemberFaults) -> Self {
        let (leader, calls, watches) = <_>::default();
        Self { faults, leader, calls, watches, scanned: Instant::now() }
    }

    /// Passes a request on its way to the node. `lacks_leader` is set if the host refuses it.
    /// Returns whether the node gets it.
    pub(crate) fn request(&mut self, request: &mut TaskRequest, lacks_leader: bool) -> bool {
        match request {
            TaskRequest::Call { call, .. } if lacks_leader => {
                self.record(call.request.name(), Error::NoLeader.text());
            }
            TaskRequest::Open { .. } if lacks_leader => {
                self.record("Watch", Error::NoLeader.text());
            }
            TaskRequest::Call { call, .. } => {
                let is_own = call.credentials.as_ref().is_some_and(|user| user.is_own);
                return is_own || self.begin_call(call);
            }
            TaskRequest::Send { id, call } => {
                self.faults.cluster.note_client();
                self.faults.cluster.calls().check_token(&mut call.credentials);
                if let WatchRequest::Create(create) = &call.request {
                    let keys = self.watches.note_request(*id, create);
                    self.faults.cluster.traffic().note_watch(&keys);
                }
            }
            TaskRequest::End { id } => return self.abandon(*id),
            TaskRequest::Open { .. } | TaskRequest::Writable { .. } => {}
        }
        true
    }

    /// Passes a message of the node on its way to a client.
    pub(crate) fn answer(&mut self, session: u64, message: &mut ServerMessage) {
        match message {
            ServerMessage::Response(answer) => {
                if !self.answer_call(answer) {
                    *message = ServerMessage::Nothing;
                }
            }
            ServerMessage::Watch(response) => self.answer_watch(session, response),
            ServerMessage::Lost(error) => self.end_stream(session, error),
            ServerMessage::Nothing => {}
        }
    }

    /// The doomed writes whose time is over, each with its error.
    pub(crate) fn time_out(&mut self) -> Vec<(u64, Error)> {
        let (now, mut due) = (Instant::now(), Vec::new());
        if now < self.scanned + SCAN_INTERVAL {
            return due;
        }
        self.scanned = now;
        // etcd names the cause if there has been an election meanwhile.
        let has_new_leader = self.leader.is_some()
            && !self.faults.cluster.calls().failover.has_lost(self.leader.as_deref());
        let error = if has_new_leader { Error::TimeoutLeaderFail } else { Error::Timeout };
        for (&id, call) in &mut self.calls {
            if call.times_out_at.take_if(|at| *at <= now).is_none() {
                continue;
            }
            due.push((id, error.clone()));
            if !std::mem::replace(&mut call.has_failed, true) {
                let outcome = if call.is_applied { ", but was applied" } else { "" };
                let text = format!("{}: {}{outcome}", call.request.name(), error.text());
                self.faults.cluster.timeline().error(&self.faults.name, text);
            }
        }
        self.calls.retain(|_, call| {
            let may_be_applied = !call.is_applied && now < call.began + OUTCOME_TIMEOUT;
            !call.has_failed || call.times_out_at.is_some() || may_be_applied
        });
        due
    }

    /// Notes that a watch stream has ended with an error.
    pub(crate) fn end_stream(&mut self, session: u64, error: &Error) {
        self.record("Watch", error.text());
        self.watches.forget(session);
    }

    /// The messages that make the node take this step, each with its session.
    pub(crate) fn step_watches(&mut self, step: WatchStep) -> Vec<(u64, ClientMessage)> {
        self.watches.step(step)
    }

    fn begin_call(&mut self, Call { id, request, credentials }: &mut Call) -> bool {
        let cluster = &self.faults.cluster;
        cluster.note_client();
        cluster.traffic().note_request(request);
        let mut faults = cluster.calls();
        faults.check_token(credentials);
        let (failover, began) = (&mut faults.failover, Instant::now());
        let is_doomed = failover.has_lost(self.leader.as_deref());
        let is_lost = is_doomed && is_write(request) && !failover.applies_next(&self.faults.name);
        let times_out_at = is_lost.then(|| began + failover.timeout);
        let call = PendingCall {
            request: request.clone(),
            began,
            failovers: failover.count,
            is_doomed,
            times_out_at,
            has_failed: false,
            is_applied: false,
        };
        self.calls.insert(*id, call);
        !is_lost
    }

    /// Notes that a caller has gone. Returns whether the node hears of it.
    fn abandon(&mut self, id: u64) -> bool {
        self.watches.forget(id);
        let Some(call) = self.calls.get_mut(&id) else { return true };
        call.has_failed = true;
        let (name, is_decided) = (call.request.name(), call.times_out_at.is_some());
        if !is_write(&call.request) {
            self.calls.remove(&id);
        }
        self.record(name, "no answer before the client gave up or lost its connection");
        !is_decided
    }

    /// Returns whether the client gets the answer.
    fn answer_call(&mut self, Answer { id, result }: &mut Answer) -> bool {
        let Some(mut call) = self.calls.remove(id) else { return true };
        let (cluster, name) = (&self.faults.cluster, call.request.name());
        if is_write(&call.request) && !call.has_failed {
            // A write that was under way when the leader was lost is doomed, too. One that is
            // applied fails only after that, or it could overwrite what its client writes next.
            let failover = &cluster.calls().failover;
            let met_failover = call.is_doomed || call.failovers != failover.count;
            call.times_out_at =
                call.times_out_at.or(met_failover.then(|| call.began + failover.timeout));
        }
        if call.times_out_at.is_some() || call.has_failed {
            if let Ok(response) = result {
                cluster.traffic().note_answer(&call.request, response, true);
                call.is_applied = true;
            }
            self.calls.insert(*id, call);
            // The callers have forgotten one that has failed.
            return false;
        }
        let needs_leader = matches!(&call.request, Request::Range(range) if !range.serializable);
        if call.is_doomed && needs_leader && result.is_ok() {
            *result = Err(Error::LeaderChanged);
        }
        match &*result {
            Err(error) => self.record(name, error.text()),
            Ok(Response::Authenticate(login)) => cluster.calls().add_token(&login.token),
            Ok(Response::LeaseKeepAlive(lease)) if lease.ttl <= 0 => {
                self.record(name, "the lease has expired");
            }
            Ok(response) => {
                let is_lost = cluster.calls().loses(&call.request, response);
                cluster.traffic().note_answer(&call.request, response, is_lost);
                if is_lost {
                    // This is etcd's answer to a write whose fate it does not know.
                    self.record(name, &format!("{}, but was applied", Error::Timeout.text()));
                    *result = Err(Error::Timeout);
                }
            }
        }
        true
    }

    fn answer_watch(&mut self, session: u64, response: &mut WatchResponse) {
        let cluster = &self.faults.cluster;
        for event in response.events.iter().filter(|event| event.kind() == EventType::Delete) {
            cluster.traffic().note_deletion(&event.kv.key, event.kv.mod_revision);
        }
        let ended = self.watches.answer(session, response);
        if response.compact_revision != 0 {
            self.record("Watch", Error::Compacted.text());
            if let Some(keys) = ended {
                cluster.traffic().note_compacted(keys, response.compact_revision);
            }
        } else if !response.cancel_reason.is_empty() {
            self.record("Watch", &response.cancel_reason);
        }
    }

    fn record(&self, call: &str, error: &str) {
        self.faults.cluster.timeline().error(&self.faults.name, format!("{call}: {error}"));
    }
}

fn is_write(request: &Request) -> bool {
    request.is_change() && !request.is_read()
}
