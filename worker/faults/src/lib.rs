//! The rules of faults as a wasm module, for `kvorum/testing` of the npm package. The members run
//! in their own module, which has none of these rules. JavaScript moves the bytes between the two.
//!
//! ```text
//!  clients ── ask ──► Interceptor: callers ──► filter ── send ──► a member's `client`
//!          ◄─ answer ─                                ◄─ reply ──
//!  test ── fault ──► Run ── step ──► orders: start, crash, freeze, wait, …
//! ```
//!
//! No method calls JavaScript, which fetches each member's [outputs](Rules::outputs) instead.
//! Members are given by their indexes, and times in milliseconds.

mod interceptor;
mod orders;

use api::Message;
use api::report::MemberReport;
use api::session::{Response, ServerMessage};
use faults::{Failover, Faults, Run, Settings, View, member_name};
use serde::Serialize;
use wasm_bindgen::prelude::*;

use crate::interceptor::Interceptor;

/// The election timeout of the members, which JavaScript cannot change.
const ELECTION_MS: u64 = 1000;

/// The faults of one cluster.
#[wasm_bindgen]
pub struct Rules {
    faults: Faults,
    views: Vec<View>,
    /// The interceptor of each member that runs.
    interceptors: Vec<Option<Interceptor>>,
    /// The latest fault, or why its words are none.
    run: Result<Run, faults::Error>,
    /// The members that have got the latest order, if that is a call.
    called: Vec<usize>,
}

#[wasm_bindgen]
impl Rules {
    /// The rules for members that are down. The first [steps](Self::step) start them.
    #[wasm_bindgen(constructor)]
    #[must_use]
    pub fn new(members: usize, is_quick: bool, timeout_ms: Option<f64>) -> Self {
        let failover = match timeout_ms {
            _ if is_quick => Failover::Quick,
            Some(ms) => Failover::TimeoutMs(ms.ceil() as u64),
            None => Failover::LikeEtcd,
        };
        let settings = Settings { members, election_ms: ELECTION_MS, failover, is_relayed: false };
        let faults = Faults::new(settings);
        Self {
            views: vec![View::Down; members],
            interceptors: (0..members).map(|_| None).collect(),
            run: Ok(Run::start(&faults, Vec::new())),
            called: Vec::new(),
            faults,
        }
    }

    /// Records that a member starts.
    pub fn boot(&mut self, member: usize) {
        self.views[member] = View::Starting;
        self.interceptors[member] = Some(Interceptor::new(&self.faults, member));
    }

    /// Records that a member has ended. There is a reason if it has stopped by itself.
    pub fn stop(&mut self, member: usize, is_removed: bool, reason: Option<String>) {
        self.interceptors[member] = None;
        self.views[member] = match reason {
            _ if is_removed => View::Removed,
            Some(why) => View::Stopped(format!("{} has stopped: {why}", member_name(member))),
            None => View::Down,
        };
    }

    /// Records that a member is paused, or goes on.
    pub fn freeze(&mut self, now: f64, member: usize, is_frozen: bool) {
        let Some(interceptor) = &mut self.interceptors[member] else { return };
        interceptor.freeze(now as u64, is_frozen);
        self.views[member] = interceptor.view();
    }

    /// Takes a `MemberReport`. Returns whether the member's role, leader or peers have changed.
    pub fn report(&mut self, now: f64, member: usize, report: JsValue) -> Result<bool, JsValue> {
        let report: MemberReport = serde_wasm_bindgen::from_value(report)?;
        let Some(interceptor) = &mut self.interceptors[member] else { return Ok(false) };
        let has_changed = interceptor.record_report(now as u64, report);
        self.views[member] = interceptor.view();
        Ok(has_changed)
    }

    /// Takes a request in JSON. The arguments are those of a member's `ask`, and `caller` has the
    /// numbers of the session and of the call.
    pub fn ask(
        &mut self,
        now: f64,
        member: usize,
        caller: &[f64],
        path: &str,
        json: &str,
        token: Option<String>,
    ) {
        let (session, id) = (caller[0] as u64, caller[1] as u64);
        self.pass(now, member, session, |Interceptor { callers, outputs, .. }| {
            callers.ask((session, id), path, json, token, outputs)
        });
    }

    /// Like [`ask`](Self::ask), with a protobuf message and a gRPC path.
    #[wasm_bindgen(js_name = askBytes)]
    pub fn ask_bytes(
        &mut self,
        now: f64,
        member: usize,
        caller: &[f64],
        path: &str,
        message: &[u8],
        token: Option<String>,
    ) {
        let (session, id) = (caller[0] as u64, caller[1] as u64);
        self.pass(now, member, session, |Interceptor { callers, outputs, .. }| {
            callers.ask_bytes((session, id), path, message, token, outputs)
        });
    }

    /// Cancels a call whose caller no longer waits.
    pub fn cancel(&mut self, member: usize, session: f64, id: f64) {
        if let Some(interceptor) = &mut self.interceptors[member] {
            interceptor.callers.cancel((session as u64, id as u64));
        }
    }

    /// Holds or releases the events of a session whose client reads too slowly.
    pub fn hold(&mut self, now: f64, member: usize, session: f64, is_held: bool) {
        self.pass(now, member, session as u64, |interceptor| {
            interceptor.callers.hold(session as u64, is_held)
        });
    }

    /// Ends a session, and its watches.
    pub fn end(&mut self, now: f64, member: usize, session: f64) {
        self.pass(now, member, session as u64, |interceptor| {
            interceptor.callers.end(session as u64)
        });
    }

    /// Takes a member's `ServerMessage`. It is assumed valid: both modules are built together.
    pub fn reply(&mut self, now: f64, member: usize, session: f64, body: &[u8]) {
        if let Some(interceptor) = &mut self.interceptors[member] {
            let message = ServerMessage::decode(body).unwrap_or_default();
            interceptor.reply(now as u64, session as u64, message);
        }
    }

    /// Takes all that is due for a member and for its clients: a list of `interceptor::Output`.
    pub fn outputs(&mut self, now: f64, member: usize) -> JsValue {
        let outputs = self.interceptors[member]
            .as_mut()
            .map(|interceptor| interceptor.take_outputs(now as u64));
        to_js(&outputs.unwrap_or_default())
    }

    /// The time at which a member has [outputs](Self::outputs) without any input.
    #[wasm_bindgen(js_name = wakeAt)]
    #[must_use]
    pub fn wake_at(&self, member: usize) -> Option<f64> {
        self.interceptors[member].as_ref()?.wake_at().map(|at| at as f64)
    }

    /// Whether a member refuses a call, or a stream, that requires a leader.
    #[wasm_bindgen(js_name = lacksLeader)]
    #[must_use]
    pub fn lacks_leader(&self, now: f64, member: usize, is_stream: bool) -> bool {
        self.interceptors[member]
            .as_ref()
            .is_some_and(|interceptor| interceptor.refuses(now as u64, is_stream))
    }

    /// The time that a frame takes between two members; infinite if their link is cut.
    #[must_use]
    pub fn delay(&self, one: usize, other: usize) -> f64 {
        let delay = self.faults.lock().network.delay(&member_name(one), &member_name(other));
        delay.map_or(f64::INFINITY, |ms| ms as f64)
    }

    /// The member that a majority follows.
    #[must_use]
    pub fn leader(&self) -> Option<usize> {
        self.faults.leader(&self.views)
    }

    /// The members that run and reach each other, if they are a majority.
    #[must_use]
    pub fn majority(&self) -> Vec<usize> {
        self.faults.majority(&self.views)
    }

    /// Whether the cluster has removed a member.
    #[wasm_bindgen(js_name = isRemoved)]
    #[must_use]
    pub fn is_removed(&self, member: usize) -> bool {
        self.faults.is_removed(member)
    }

    /// The timeline so far, the faults that never fired, and the suspicions.
    #[must_use]
    pub fn summary(&self) -> String {
        self.faults.lock().report()
    }
}

impl Rules {
    /// Passes the message for the node that `translate` makes of a client's input.
    fn pass(
        &mut self,
        now: f64,
        member: usize,
        session: u64,
        translate: impl FnOnce(&mut Interceptor) -> Option<api::session::ClientMessage>,
    ) {
        if let Some(interceptor) = &mut self.interceptors[member]
            && let Some(message) = translate(interceptor)
        {
            interceptor.request(now as u64, session, message);
        }
    }

    /// The first error of the called members, or else any response; `None` until all have answered.
    fn answer(&self) -> Option<api::Result<Response>> {
        let answer_of = |member: &usize| match &self.interceptors[*member] {
            Some(interceptor) => interceptor.own_answer.clone(),
            None => Some(Err(api::Error::Stopped)),
        };
        let answers: Vec<_> = self.called.iter().map(answer_of).collect::<Option<_>>()?;
        answers.into_iter().reduce(Result::and)
    }
}

fn to_js(value: &impl Serialize) -> JsValue {
    serde_wasm_bindgen::to_value(value).expect("the value has only texts, bytes and small numbers")
}
