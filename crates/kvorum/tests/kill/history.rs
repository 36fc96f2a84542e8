//! Checks that the answers to clients agree with the order of writes that a watch has observed.
//!
//! This reuses the simulator's `strict_serializability` checker, which needs the order of all
//! writes. Each write creates one revision and puts a unique value, so a watch from the first
//! revision reveals that order. The watch's events are checked against a model of the store, too.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use api::Bytes;
use api::kv::{RangeRequest, RangeResponse};
use api::session::{Request, Response};
use api::watch::Event;
use sim::invariants::Violation;
use sim::invariants::strict_serializability::History;
use sim::truth::CommittedLog;

/// All requests and answers of the clients, in order. Clones append to the same list.
#[derive(Clone, Debug, Default)]
pub(crate) struct Record(Arc<Mutex<Vec<Entry>>>);

#[derive(Debug)]
enum Entry {
    /// A request was sent. `value` is the unique value of a write.
    Sent {
        caller: String,
        value: Option<Bytes>,
        request: Request,
    },
    /// A request timed out or failed. If it was a write, it may still have been applied.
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
    pub(crate) fn sent(&self, caller: &str, value: Option<Bytes>, request: Request) {
        self.entries().push(Entry::Sent { caller: caller.into(), value, request });
    }

    pub(crate) fn answered(&self, caller: &str, response: Response) {
        self.entries().push(Entry::Answered { caller: caller.into(), response });
    }

    pub(crate) fn failed(&self, caller: &str) {
        self.entries().push(Entry::Failed { caller: caller.into() });
    }

    fn entries(&self) -> MutexGuard<'_, Vec<Entry>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Checks that all answers agree with `watched_events`, which has one entry per revision. The
    /// first is revision 2, because an empty store is at revision 1.
    pub(crate) fn check(&self, watched_events: Vec<Vec<Event>>) -> Result<CheckedHistory, String> {
        let mut checker = HistoryChecker { watched_events, ..HistoryChecker::default() };
        for entry in self.entries().drain(..) {
            checker.process(entry)?;
        }
        while checker.log.model().revision() <= checker.watched_events.len() as i64 {
            checker.commit_next()?;
        }
        let answered = checker.history.answered;
        Ok(CheckedHistory { log: checker.log, answered })
    }
}

/// A history that has passed the check, with the model of the store that results from it.
pub(crate) struct CheckedHistory {
    log: CommittedLog,
    pub(crate) answered: u64,
}

impl CheckedHistory {
    /// The last revision.
    pub(crate) fn revision(&self) -> i64 {
        self.log.model().revision()
    }

    /// The correct answer to this read at the last revision.
    pub(crate) fn read(&self, range: RangeRequest) -> RangeResponse {
        match self.log.model().read_at(&Request::Range(range), self.revision()) {
            Response::Range(response) => response,
            _ => unreachable!("a range request gets a range response"),
        }
    }
}

#[derive(Debug, Default)]
struct HistoryChecker {
    watched_events: Vec<Vec<Event>>,
    request_by_value: BTreeMap<Bytes, Request>,
    log: CommittedLog,
    history: History,
    in_flight: BTreeMap<String, u64>,
}

impl HistoryChecker {
    fn process(&mut self, entry: Entry) -> Result<(), String> {
        match entry {
            Entry::Sent { caller, value, request } => {
                if let Some(value) = value {
                    self.request_by_value.insert(value, request.clone());
                }
                let id = self.history.invoke(&caller, request, &self.log);
                self.in_flight.insert(caller, id);
            }
            Entry::Failed { caller } => self.history.lost(&caller),
            Entry::Answered { caller, response } => {
                let revision = response.header().revision;
                while self.log.model().revision() < revision {
                    self.commit_next()?;
                }
                let id = self.in_flight.remove(&caller).unwrap_or_default();
                let answered = self.history.answered(&caller, id, Ok(response), &self.log);
                answered.map_err(describe)?;
            }
        }
        Ok(())
    }

    /// Applies the write of the next revision to the model, and checks the watch's events for it.
    fn commit_next(&mut self) -> Result<(), String> {
        let revision = self.log.model().revision() + 1;
        let Some(events) = self.watched_events.get(revision as usize - 2) else {
            return Err(format!("revision {revision} was acknowledged, and then lost"));
        };
        let value = events.iter().find_map(|event| self.request_by_value.get(&event.kv.value));
        let Some(request) = value.cloned() else {
            return Err(format!("no request matches revision {revision}: {events:?}"));
        };
        if !self.log.append(0, 0, Some(request)) {
            return Err(format!("revision {revision} repeats an earlier one: {events:?}"));
        }
        let entry = self.log.at(self.log.last()).expect("the entry was just appended");
        self.history.committed(self.log.last(), entry).map_err(describe)?;
        let expected = self.log.model().store.events(&[], &[0], revision, revision);
        let expected: Vec<Event> =
            expected.into_iter().map(|event| Event { prev_kv: None, ..event.clone() }).collect();
        match expected == *events {
            true => Ok(()),
            false => Err(format!("at {revision} a watch saw {events:?}, not {expected:?}")),
        }
    }
}

fn describe(violation: Violation) -> String {
    format!("{}: {}", violation.property, violation.text)
}
