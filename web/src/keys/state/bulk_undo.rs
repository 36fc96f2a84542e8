//! Undoes the deletion of many keys. The old values are read from the cluster's history, so this
//! fails after a compaction.

use api::kv::{KeyValue, RangeRequest};
use api::{Bytes, Error};
use leptos::prelude::*;

use crate::browser::visit;
use crate::keys::rules::undo::{self, Tally};
use crate::keys::rules::{bulk, kube};
use crate::keys::state::report::Report;
use crate::keys::state::write::txn;
use crate::page::rules::outcome::Outcome;
use crate::page::state::connection::Connection;
use crate::page::state::pager::RangePager;
use crate::shared::rules::text;

/// The state of the last deletion.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) enum Undoable {
    #[default]
    Nothing,
    /// The keys with a prefix were deleted, at a revision.
    Deleted(Bytes, i64),
    /// The keys are being restored.
    Restoring,
}

/// The undo of the last deletion. Copies share the same state.
#[derive(Clone, Copy)]
pub(crate) struct BulkUndo {
    connection: Connection,
    report: Report,
    pub(crate) state: RwSignal<Undoable>,
    /// Whether the undo waits for a confirmation, because it would write objects of Kubernetes.
    pub(crate) is_asked: RwSignal<bool>,
}

impl BulkUndo {
    pub(crate) fn new(connection: Connection, report: Report) -> Self {
        let (state, is_asked) = <_>::default();
        let undo = Self { connection, report, state, is_asked };
        connection.on_replaced(move || undo.remember(Undoable::Nothing));
        visit::ask_before_leaving(move || *state.read() == Undoable::Restoring);
        undo
    }

    pub(crate) fn remember(self, state: Undoable) {
        self.state.set(state);
        self.is_asked.set(false);
    }

    /// Restores the keys. If they include objects of Kubernetes, it first asks, unless the user has
    /// answered already.
    pub(crate) fn undo(self, is_confirmed: bool) {
        let Undoable::Deleted(prefix, revision) = self.state.get_untracked() else { return };
        let description = format!("Restore {}", bulk::describe(&prefix));
        let all = bulk::preview_request(&prefix);
        let range = RangeRequest { keys_only: false, revision: revision - 1, ..all };
        let name = description.clone();
        let action = async move {
            let error = match self.restore(range, is_confirmed).await {
                Ok(tally) => return tally.map(|tally| Outcome::Done(tally.describe())),
                Err(error) => error,
            };
            // Another undo goes on where this one has stopped, unless the cluster was replaced.
            if *self.state.read_untracked() == Undoable::Restoring {
                self.state.set(Undoable::Deleted(prefix, revision));
            }
            Some(match error {
                Error::Compacted => Outcome::Failed(format!("{name}: the history was compacted.")),
                error => Outcome::of_write(&format!("{name} has stopped"), &error),
            })
        };
        self.report.run(description, Box::pin(action));
    }

    /// Returns `None` if it has asked the user instead.
    async fn restore(
        self,
        range: RangeRequest,
        is_confirmed: bool,
    ) -> Result<Option<Tally>, Error> {
        let mut pager = RangePager::new(self.connection, range.clone());
        while !is_confirmed && let Some(part) = pager.next().await? {
            if part.kvs.iter().any(|kv| kube::may_be_object(&kv.key, &kv.value)) {
                self.is_asked.set(true);
                return Ok(None);
            }
        }
        self.state.set(Undoable::Restoring);
        let (mut pager, mut tally) = (RangePager::new(self.connection, range), Tally::default());
        while let Some(mut part) = pager.next().await? {
            while !part.kvs.is_empty() {
                self.put(undo::next(&mut part.kvs), &mut tally).await?;
                self.report.describe(format!("Restored {} so far", text::keys(tally.restored)));
            }
        }
        self.state.set(Undoable::Nothing);
        Ok(Some(tally))
    }

    /// Restores keys in one transaction. If that fails, restores them one by one.
    async fn put(self, pairs: Vec<KeyValue>, tally: &mut Tally) -> Result<(), Error> {
        let mut groups = vec![&pairs[..]];
        while let Some(pairs) = groups.pop() {
            match (txn(self.connection, undo::txn(pairs)).await, pairs) {
                (Ok((answer, _)), _) if answer.succeeded => tally.restored += pairs.len() as u64,
                // A key whose lease has expired cannot be restored.
                (Ok(_) | Err(Error::LeaseNotFound), [kv]) => tally.skipped.push(kv.key.clone()),
                (Ok(_) | Err(Error::LeaseNotFound), _) => groups.extend(pairs.chunks(1).rev()),
                (Err(error), _) => return Err(error),
            }
        }
        Ok(())
    }
}
