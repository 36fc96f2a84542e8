//! Deletes single keys, and restores them on undo.

use api::Bytes;
use api::kv::{DeleteRangeRequest, KeyValue, RequestOp, TxnRequest};
use api::session::{Request, Response};
use leptos::prelude::*;

use crate::browser::time;
use crate::keys::rules::undo::{self, Step};
use crate::keys::rules::{basis, kube};
use crate::page::rules::outcome::{Answered, Outcome, PendingRequest};
use crate::page::state::connection::{Connection, TIMEOUTS};
use crate::shared::rules::{bytes, command, text};

/// The keys that were deleted on this page. Copies share the same state.
#[derive(Clone, Copy)]
pub(crate) struct Deleted {
    connection: Connection,
    /// The deleted keys that can be restored, the newest last.
    pairs: RwSignal<Vec<KeyValue>>,
    pub(crate) outcome: RwSignal<Option<Outcome>>,
    /// The number of completed deletions.
    pub(crate) count: RwSignal<u32>,
}

impl Deleted {
    pub(crate) fn new(connection: Connection) -> Self {
        let (pairs, outcome, count) =
            (RwSignal::default(), RwSignal::default(), RwSignal::default());
        Self { connection, pairs, outcome, count }
    }

    /// The key that `undo` would restore.
    pub(crate) fn last(self) -> Option<Bytes> {
        self.pairs.with(|pairs| pairs.last().map(|kv| kv.key.clone()))
    }

    /// Whether `undo` would write an object of Kubernetes.
    pub(crate) fn is_last_an_object(self) -> bool {
        let pairs = self.pairs.read_untracked();
        pairs.last().is_some_and(|kv| kube::may_be_object(&kv.key, &kv.value))
    }

    /// Deletes a key if it is still as `seen`. `outcome` shows the pending request, or its failure.
    pub(crate) fn delete(self, seen: KeyValue, outcome: RwSignal<Option<Outcome>>) {
        let (name, key) = (name(&seen.key), seen.key.clone());
        self.connection.command.set(command::delete(&key, false));
        let description = format!("Delete {name}");
        outcome.set(Some(pending_outcome(description.clone())));
        let success = vec![RequestOp::DeleteRange(DeleteRangeRequest { key, ..<_>::default() })];
        let request = TxnRequest { success, ..basis::put(&seen, Bytes::new(), None) };
        self.connection.call(&request.into(), TIMEOUTS, move |answer| {
            // Use `try_set`, because the component that owns `outcome` may be unmounted by now.
            match answer.result {
                Ok(Response::Txn(txn)) if !txn.succeeded => {
                    let why = format!("{description}: not done, because the key has changed.");
                    outcome.try_set(Some(Outcome::Failed(why)));
                }
                Ok(response) => {
                    outcome.try_set(None);
                    let answered = self.connection.answered(&response, answer.millis);
                    self.record(format!("Deleted {name}"), seen, answered);
                }
                Err(error) => drop(outcome.try_set(Some(Outcome::of_write(&description, &error)))),
            }
        });
    }

    fn record(self, description: String, pair: KeyValue, answered: Answered) {
        self.pairs.update(|all| {
            all.push(pair);
            let excess = all.len().saturating_sub(undo::DELETED_KEYS_MAX);
            drop(all.drain(..excess));
        });
        self.outcome.set(Some(Outcome::Done(description, answered)));
        self.count.update(|n| *n = n.wrapping_add(1));
    }

    /// Restores the last deleted key.
    pub(crate) fn undo(self) {
        let busy = self.outcome.read_untracked().as_ref().is_some_and(|o| o.pending().is_some());
        let last = self.pairs.with_untracked(|pairs| pairs.last().cloned());
        let Some(kv) = last.filter(|_| !busy) else { return };
        let name = name(&kv.key);
        let description = format!("Restore {name}");
        self.outcome.set(Some(pending_outcome(description.clone())));
        let request = Request::Txn(undo::txn(&[Step::restore(kv.clone())]));
        self.connection.call(&request, TIMEOUTS, move |answer| {
            let outcome = match answer.result {
                Ok(response) => {
                    self.pairs.update(|pairs| pairs.retain(|pair| *pair != kv));
                    let answered = self.connection.answered(&response, answer.millis);
                    let done = matches!(&response, Response::Txn(txn) if txn.succeeded);
                    let skipped = format!("{name} was not restored: it exists again");
                    let text = if done { description } else { skipped };
                    Outcome::Done(text, answered)
                }
                Err(api::Error::LeaseNotFound) => {
                    self.pairs.update(|pairs| pairs.retain(|pair| *pair != kv));
                    let why = format!("{name} was not restored: its lease has ended.");
                    Outcome::Failed(why)
                }
                Err(error) => Outcome::of_write(&description, &error),
            };
            self.outcome.set(Some(outcome));
        });
    }

    /// Drops the deleted keys, so that they can no longer be restored.
    pub(crate) fn dismiss(self) {
        self.pairs.update(Vec::clear);
        self.outcome.set(None);
    }
}

fn name(key: &[u8]) -> String {
    format!("“{}”", text::short(&bytes::readable_key(key).text))
}

fn pending_outcome(description: String) -> Outcome {
    Outcome::Pending(PendingRequest { description, sent_ms: time::now_ms() })
}
