//! The steps of a fault, in the form in which JavaScript carries them out.

use faults::{Error, Fault, Order, Outcome, Run, Step, View};
use serde::Serialize;
use wasm_bindgen::prelude::*;

use crate::{Rules, to_js};

/// The wait for a call without a time of its own. Its member gives up long before.
const CALL_MS: u64 = 60_000;

/// An [`Order`], or the end of a fault. `kvorum_faults.d.ts` describes the fields.
#[derive(Default, Serialize)]
struct Task {
    r#type: &'static str,
    members: Vec<usize>,
    ms: f64,
    name: Option<String>,
    turn: usize,
    words: Vec<String>,
    text: String,
    code: u32,
}

#[wasm_bindgen]
impl Rules {
    /// Begins the fault that these words name.
    pub fn fault(&mut self, words: &[u8]) {
        self.run = Fault::parse(words).map(|fault| Run::fault(&self.faults, fault));
    }

    /// Returns the next `Task`, given the words that the last one has returned, or its failure.
    pub fn step(
        &mut self,
        now: f64,
        words: Option<Vec<String>>,
        failure: Option<String>,
    ) -> JsValue {
        let outcome = match (failure, words) {
            (Some(reason), _) => Outcome::Failed(reason),
            (None, Some(words)) => Outcome::Words(words),
            _ if self.called.is_empty() => Outcome::Done,
            _ => Outcome::Answer(self.answer().unwrap_or(Err(api::Error::Timeout))),
        };
        self.called.clear();
        let step = match &mut self.run {
            Ok(run) => run.step(now as u64, self.views.clone(), outcome),
            Err(error) => Step::End(Err(error.clone())),
        };
        // The rules remember these, until a `rewind`.
        for view in &mut self.views {
            if let View::Stopped(_) | View::Removed = view {
                *view = View::Down;
            }
        }
        to_js(&match step {
            Step::Order(order) => self.task(now, order),
            Step::End(Ok(words)) => Task { r#type: "end", words, ..Task::default() },
            Step::End(Err(error)) => refusal(error),
        })
    }

    /// Whether the call of the latest task has ended.
    #[wasm_bindgen(js_name = isAnswered)]
    #[must_use]
    pub fn is_answered(&self) -> bool {
        self.answer().is_some()
    }

    /// The revision at which the latest fault has compacted the history; 0 if it has not.
    #[must_use]
    pub fn compacted(&self) -> f64 {
        self.run.as_ref().ok().and_then(Run::compacted).unwrap_or_default() as f64
    }
}

impl Rules {
    fn task(&mut self, now: f64, order: Order) -> Task {
        let task =
            |r#type, members: &[usize]| Task { r#type, members: members.into(), ..<_>::default() };
        match order {
            Order::Start(members) => task("start", &members),
            Order::Open(member) => task("open", &[member]),
            Order::Crash(member) => task("crash", &[member]),
            Order::Freeze(member) => task("freeze", &[member]),
            Order::Thaw(member) => task("thaw", &[member]),
            Order::DropConnections(member) => task("dropConnections", &[member]),
            Order::Links => task("links", &[]),
            Order::Call { members, request, within_ms } => {
                for &member in &members {
                    self.interceptors[member]
                        .iter_mut()
                        .for_each(|interceptor| interceptor.call(request.clone()));
                }
                self.called = members;
                Task { ms: within_ms.unwrap_or(CALL_MS) as f64, ..task("call", &self.called) }
            }
            Order::Watches(member, step) => {
                self.interceptors[member]
                    .iter_mut()
                    .for_each(|interceptor| interceptor.step_watches(step));
                task("flush", &[member])
            }
            Order::Sleep(ms) => Task { ms: ms as f64, ..task("sleep", &[]) },
            Order::Pause { until } => Task { ms: until as f64 - now, ..task("pause", &[]) },
            Order::Save => task("save", &[]),
            Order::Restore => task("restore", &[]),
            Order::Endpoints(name) => Task { name: Some(name), ..task("endpoints", &[]) },
            Order::CutClient { name, turn } => Task { name, turn, ..task("cutClient", &[]) },
            Order::HealClients => task("healClients", &[]),
        }
    }
}

/// Names an error and its details, because JavaScript has error classes and advice of its own.
fn refusal(error: Error) -> Task {
    let (text, mut code) = (error.to_string(), 0);
    let (name, words) = match error {
        Error::NoFollower { .. } => ("noFollower", Vec::new()),
        Error::NoMajority { .. } => ("noMajority", Vec::new()),
        Error::NoAgreement { waited, .. } => ("noAgreement", vec![waited.as_secs().to_string()]),
        Error::IsDown(member) | Error::IsDownAlready(member) => ("isDown", vec![member]),
        Error::IsFrozen(member) => ("isFrozen", vec![member]),
        Error::NotFrozen(member) => ("notFrozen", vec![member]),
        Error::WasRemoved(member) => ("wasRemoved", vec![member]),
        Error::NoLinkToCut => ("oneSided", Vec::new()),
        Error::NoLease(id) => ("noLease", vec![id]),
        Error::TwoLeases { text, one, other } => {
            let ids = [one.max(other), one.min(other)].map(|id| format!("{id:#x}"));
            ("twoLeases", vec![text, ids.join(" or ")])
        }
        Error::TooManyLostAnswers(limit) => ("tooManyLostAnswers", vec![limit.to_string()]),
        Error::NoClient(client) => ("noClient", vec![client]),
        Error::Call { reason, .. } => {
            code = reason.code() as u32;
            ("call", vec![reason.text().into()])
        }
        Error::Invalid(_) | Error::NoLinkToSlow | Error::TooManyClients(_) => {
            ("invalid", Vec::new())
        }
        _ => ("failed", Vec::new()),
    };
    Task { r#type: "refusal", name: Some(name.into()), words, text, code, ..Task::default() }
}
