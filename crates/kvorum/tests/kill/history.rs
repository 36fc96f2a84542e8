//! Compares the requests and answers of clients with the order of events in a watch.
//!
//! The check is the simulator's: see `strict_serializability` there. It needs the order of all
//! writes. Each write here makes one revision, in which it puts a unique value. So a watch from the
//! first revision on returns this order. The watch itself is checked as well.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use api::Bytes;
use api::kv::{RangeRequest, RangeResponse};
use api::session::{Request, Response};
use api::watch::Event;
use sim::invariants::Violation;
use sim::invariants::strict_serializability::History;
use sim::truth::CommittedLog;

/// The requests and answers of clients, in order. Clones share the same record.
#[derive(Clone, Debug, Default)]
pub(crate) struct Record(Arc<Mutex<Vec<Act>>>);

#[derive(Debug)]
enum Act {
    /// A request was sent. It has the unique value that it puts, if any.
    Asked {
        caller: String,
        value: Option<Bytes>,
        request: Request,
    },
    /// A request had no answer or an error, so a write may have happened.
    Failed {
        caller: String,
    },
    Answered {
        caller: String,
        response: Response,
    },
}

impl Record {
    /// Records a request before it is sent.
    pub(crate) fn asked(&self, caller: &str, value: Option<Bytes>, request: Request) {
        self.acts().push(Act::Asked { caller: caller.into(), value, request });
    }

    /// Records an answer.
    pub(crate) fn answered(&self, caller: &str, response: Response) {
        self.acts().push(Act::Answered { caller: caller.into(), response });
    }

    /// Records a failed request.
    pub(crate) fn failed(&self, caller: &str) {
        self.acts().push(Act::Failed { caller: caller.into() });
    }

    fn acts(&self) -> MutexGuard<'_, Vec<Act>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Checks that all answers agree with the watch, which begins at revision 2.
    pub(crate) fn check(&self, seen: Vec<Vec<Event>>) -> Result<CheckedHistory, String> {
        let mut judge = HistoryChecker { seen, ..HistoryChecker::default() };
        for act in self.acts().drain(..) {
            judge.take(act)?;
        }
        while judge.truth.model().revision() <= judge.seen.len() as i64 {
            judge.commit()?;
        }
        let answered = judge.history.answered;
        Ok(CheckedHistory { truth: judge.truth, answered })
    }
}

/// A correct history.
pub(crate) struct CheckedHistory {
    truth: CommittedLog,
    pub(crate) answered: u64,
}

impl CheckedHistory {
    /// The last revision.
    pub(crate) fn revision(&self) -> i64 {
        self.truth.model().revision()
    }

    /// The correct answer to this read at the last revision.
    pub(crate) fn read(&self, range: RangeRequest) -> RangeResponse {
        match self.truth.model().read_at(&Request::Range(range), self.revision()) {
            Response::Range(response) => response,
            _ => unreachable!("a range is read"),
        }
    }
}

#[derive(Debug, Default)]
struct HistoryChecker {
    seen: Vec<Vec<Event>>,
    asked: BTreeMap<Bytes, Request>,
    truth: CommittedLog,
    history: History,
    open: BTreeMap<String, u64>,
}

impl HistoryChecker {
    fn take(&mut self, act: Act) -> Result<(), String> {
        match act {
            Act::Asked { caller, value, request } => {
                if let Some(value) = value {
                    self.asked.insert(value, request.clone());
                }
                let id = self.history.ask(&caller, request, &self.truth);
                self.open.insert(caller, id);
            }
            Act::Failed { caller } => self.history.lost(&caller),
            Act::Answered { caller, response } => {
                let revision = response.header().revision;
                while self.truth.model().revision() < revision {
                    self.commit()?;
                }
                let id = self.open.remove(&caller).unwrap_or_default();
                let answered = self.history.answered(&caller, id, Ok(response), &self.truth);
                answered.map_err(text)?;
            }
        }
        Ok(())
    }

    /// The next revision.
    fn commit(&mut self) -> Result<(), String> {
        let revision = self.truth.model().revision() + 1;
        let Some(events) = self.seen.get(revision as usize - 2) else {
            return Err(format!("revision {revision} was acknowledged, and is nowhere"));
        };
        let value = events.iter().find_map(|event| self.asked.get(&event.kv.value));
        let Some(request) = value.cloned() else {
            return Err(format!("nobody asked for revision {revision}: {events:?}"));
        };
        if !self.truth.append(0, 0, Some(request)) {
            return Err(format!("revision {revision} repeats an earlier one: {events:?}"));
        }
        let entry = self.truth.at(self.truth.last()).expect("it was just appended");
        self.history.committed(self.truth.last(), entry).map_err(text)?;
        let right = self.truth.model().store.events(&[], &[0], revision, revision);
        let right: Vec<Event> =
            right.into_iter().map(|event| Event { prev_kv: None, ..event.clone() }).collect();
        match right == *events {
            true => Ok(()),
            false => Err(format!("at {revision} a watch saw {events:?}, not {right:?}")),
        }
    }
}

fn text(violation: Violation) -> String {
    format!("{}: {}", violation.property, violation.text)
}
