//! Deletes keys, and puts them back.

use api::Bytes;
use api::kv::{DeleteRangeRequest, KeyValue};
use api::session::{Request, Response};
use leptos::prelude::*;

use super::{PATIENCE, Page};
use crate::browser::time;
use crate::rules::outcome::{Answered, Outcome, PendingRequest};
use crate::rules::undo::{self, Step};
use crate::rules::{bytes, command, text};

/// The keys that were deleted on this page. Copies share the same state.
#[derive(Clone, Copy)]
pub(crate) struct Deleted {
    page: Page,
    /// The deleted keys that can be put back, the newest last.
    pairs: RwSignal<Vec<KeyValue>>,
    /// The outcome of the last deletion, or of the last key that was put back.
    pub(crate) outcome: RwSignal<Option<Outcome>>,
    /// The number of deletions that are done.
    pub(crate) count: RwSignal<u32>,
}

impl Deleted {
    pub(crate) fn new(page: Page) -> Self {
        let (pairs, outcome, count) =
            (RwSignal::default(), RwSignal::default(), RwSignal::default());
        Self { page, pairs, outcome, count }
    }

    /// The key that `undo` puts back.
    pub(crate) fn last(self) -> Option<Bytes> {
        self.pairs.with(|pairs| pairs.last().map(|kv| kv.key.clone()))
    }

    /// Deletes a key. `outcome` shows that this is under way, or why it has failed.
    pub(crate) fn delete(self, key: Bytes, outcome: RwSignal<Option<Outcome>>) {
        let name = name(&key);
        self.page.command.set(command::delete(&key, false));
        let what = format!("Delete {name}");
        outcome.set(Some(waits(what.clone())));
        let request = DeleteRangeRequest { key, prev_kv: true, ..DeleteRangeRequest::default() };
        self.page.call(&Request::DeleteRange(request), PATIENCE, move |answer| {
            // The row may have gone meanwhile, and its `outcome` with it.
            match answer.result {
                Ok(response) => {
                    outcome.try_set(None);
                    let answered = self.page.answered(&response, answer.millis);
                    if let Response::DeleteRange(deleted) = response {
                        self.record(&name, deleted.prev_kvs, answered);
                    }
                }
                Err(error) => drop(outcome.try_set(Some(Outcome::of_write(&what, &error)))),
            }
        });
    }

    fn record(self, name: &str, pairs: Vec<KeyValue>, answered: Answered) {
        let what = match pairs.is_empty() {
            true => format!("{name} was gone already"),
            false => format!("Deleted {name}"),
        };
        self.pairs.update(|all| {
            all.extend(pairs);
            let excess = all.len().saturating_sub(undo::KEPT);
            drop(all.drain(..excess));
        });
        self.outcome.set(Some(Outcome::Done(what, answered)));
        self.count.update(|n| *n = n.wrapping_add(1));
    }

    /// Puts the last key back.
    pub(crate) fn undo(self) {
        let busy = self
            .outcome
            .with_untracked(|outcome| outcome.as_ref().is_some_and(|f| f.waits().is_some()));
        let last = self.pairs.with_untracked(|pairs| pairs.last().cloned());
        let Some(kv) = last.filter(|_| !busy) else { return };
        let name = name(&kv.key);
        let what = format!("Put back {name}");
        self.outcome.set(Some(waits(what.clone())));
        let request = Request::Txn(undo::txn(&[Step::restore(kv.clone())]));
        self.page.call(&request, PATIENCE, move |answer| {
            let outcome = match answer.result {
                Ok(response) => {
                    self.pairs.update(|pairs| pairs.retain(|pair| *pair != kv));
                    let answered = self.page.answered(&response, answer.millis);
                    let done = matches!(&response, Response::Txn(txn) if txn.succeeded);
                    let text =
                        if done { what } else { format!("{name} was put again since, and stays") };
                    Outcome::Done(text, answered)
                }
                Err(error) => Outcome::of_write(&what, &error),
            };
            self.outcome.set(Some(outcome));
        });
    }

    /// Forgets the deleted keys: they can no longer be put back.
    pub(crate) fn dismiss(self) {
        self.pairs.update(Vec::clear);
        self.outcome.set(None);
    }
}

fn name(key: &[u8]) -> String {
    format!("“{}”", text::short(&bytes::readable_key(key).text))
}

fn waits(what: String) -> Outcome {
    Outcome::PendingRequest(PendingRequest { what, since: time::now_ms() })
}
