//! Undoes a bulk deletion or an import of this page. The old values are read from the cluster's
//! history, so this fails after a compaction.

use std::collections::BTreeSet;

use api::kv::{KeyValue, RangeRequest, ResponseOp, TxnRequest, TxnResponse};
use api::session::{Request, Response};
use api::{Bytes, Error};
use leptos::prelude::*;

use crate::data::rules::import::Pair;
use crate::keys::rules::kube;
use crate::keys::rules::scope::Scope;
use crate::keys::rules::undo::{self, Step};
use crate::page::state::connection::{Connection, unexpected_response};
use crate::page::state::pager::RangePager;
use crate::shared::rules::progress::Progress;
use crate::shared::rules::text;
use crate::shared::state::progress;

#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum BulkChange {
    /// The keys with a prefix were deleted, at a revision.
    Deleted(String, i64),
    /// The keys of a file with this name were put, at these revisions.
    Put(String, BTreeSet<i64>),
}

impl BulkChange {
    /// The change in words, to follow "Undo".
    pub(crate) fn describe(&self) -> String {
        match self {
            Self::Deleted(prefix, _) => {
                let scope = Scope { prefix: prefix.clone(), ..Scope::default() };
                format!("deleting {}", scope.describe_keys())
            }
            Self::Put(file, _) => format!("the import of {}", text::short(file)),
        }
    }
}

/// What is known about an import, besides the revisions of its answered puts.
#[derive(Default)]
pub(crate) struct ImportRecord {
    /// The cluster's revision before the first put.
    pub(crate) base_revision: Option<i64>,
    /// The number of keys, once all are put.
    pub(crate) keys: Option<u64>,
    /// Whether the last put has failed, and may have been applied all the same.
    pub(crate) is_in_doubt: bool,
    /// The first and the last key. The user may not be allowed to read beyond them.
    span: Option<(Bytes, Bytes)>,
}

/// The last change, which can be undone. Copies share the same state.
#[derive(Clone, Copy)]
pub(crate) struct BulkUndo {
    connection: Connection,
    pub(crate) change: RwSignal<Option<BulkChange>>,
    pub(crate) import: StoredValue<ImportRecord>,
    pub(crate) progress: RwSignal<Progress>,
    /// Whether the undo waits for a confirmation, because it would change objects of Kubernetes.
    pub(crate) is_asked: RwSignal<bool>,
}

/// The number of keys that were restored, and of those skipped because they have changed since.
#[derive(Clone, Copy, Default)]
struct Counts {
    restored: u64,
    skipped: u64,
}

impl BulkUndo {
    pub(crate) fn new(connection: Connection) -> Self {
        let undo = Self {
            connection,
            change: Default::default(),
            import: Default::default(),
            progress: Default::default(),
            is_asked: Default::default(),
        };
        connection.on_replaced(move || undo.remember(None));
        crate::browser::visit::ask_before_leaving(move || undo.progress.read().is_busy());
        undo
    }

    /// Replaces the change that can be undone.
    pub(crate) fn remember(self, change: Option<BulkChange>) {
        // Use `try_set`, because the form may have been closed before the answer arrived.
        self.change.try_set(change);
        self.import.try_set_value(ImportRecord::default());
        self.progress.try_set(Progress::Idle);
        self.is_asked.try_set(false);
    }

    /// Records the revision of an import transaction. If the transaction was a retry and found its
    /// keys already written, records their `mod_revision`s instead.
    pub(crate) fn remember_puts(self, file: String, pairs: &[Pair], answer: &TxnResponse) {
        self.import.update_value(|ImportRecord { span, .. }| {
            for (key, _) in pairs {
                let (first, last) = span.take().unwrap_or_else(|| (key.clone(), key.clone()));
                *span = Some((first.min(key.clone()), last.max(key.clone())));
            }
        });
        let found = answer.responses.iter().filter_map(|response| match response {
            ResponseOp::Range(found) => found.kvs.first().map(|kv| kv.mod_revision),
            _ => None,
        });
        let done = answer.succeeded.then_some(answer.header.revision);
        self.change.update(|change| {
            let mut revisions = match change.take() {
                Some(BulkChange::Put(_, revisions)) => revisions,
                _ => BTreeSet::new(),
            };
            revisions.extend(found.chain(done));
            *change = Some(BulkChange::Put(file, revisions));
        });
    }

    /// Undoes the change. If that is one of objects of Kubernetes, it first asks, unless the user
    /// has answered already.
    pub(crate) fn undo(self, is_confirmed: bool) {
        let Some(change) = self.change.get_untracked() else { return };
        let action = async move {
            if !is_confirmed && self.has_objects(&change).await.map_err(explain)? {
                self.is_asked.set(true);
                return Ok(String::new());
            }
            let keys = self.import.try_update_value(|import| import.keys.take()).flatten();
            let mut count = self.revert(&change).await.map_err(explain)?;
            // Keys that have changed since an import are not found, and so were not counted.
            count.skipped = keys.map_or(count.skipped, |keys| keys.saturating_sub(count.restored));
            self.change.set(None);
            let doubt = match self.import.with_value(|import| import.is_in_doubt) {
                true => " The import’s last put has failed: its keys may have stayed.",
                false => "",
            };
            Ok(describe_counts(count) + doubt)
        };
        self.connection.spawn(progress::run(
            self.progress,
            "Reading the old values…",
            Box::pin(action),
        ));
    }

    async fn has_objects(self, change: &BulkChange) -> Result<bool, Error> {
        let mut pager = RangePager::new(self.connection, self.range_of(change));
        while let Some(part) = pager.next().await? {
            if part.kvs.iter().any(|kv| kube::may_be_object(&kv.key, &kv.value)) {
                return Ok(true);
            }
        }
        Ok(false)
    }

    /// The request for the pairs that a change has deleted or put.
    fn range_of(self, change: &BulkChange) -> RangeRequest {
        match change {
            BulkChange::Deleted(prefix, revision) => {
                let scope = Scope {
                    prefix: prefix.clone(),
                    revision: Some(revision - 1),
                    ..<_>::default()
                };
                RangeRequest { keys_only: false, ..scope.range(0) }
            }
            BulkChange::Put(_, revisions) => {
                let (key, last) =
                    self.import.with_value(|import| import.span.clone()).unwrap_or_default();
                RangeRequest {
                    key,
                    range_end: [&last[..], &[0]].concat().into(),
                    keys_only: false,
                    min_mod_revision: revisions.first().copied().unwrap_or_default(),
                    max_mod_revision: revisions.last().copied().unwrap_or_default(),
                    ..Scope::default().range(0)
                }
            }
        }
    }

    async fn revert(self, change: &BulkChange) -> Result<Counts, Error> {
        let mut count = Counts::default();
        let mut pager = RangePager::new(self.connection, self.range_of(change));
        while let Some(part) = pager.next().await? {
            let mut steps = match change {
                BulkChange::Deleted(..) => part.kvs.into_iter().map(Step::restore).collect(),
                BulkChange::Put(_, revisions) => self.steps_for_puts(part.kvs, revisions).await?,
            };
            while !steps.is_empty() {
                self.apply_steps(undo::next(&mut steps), &mut count).await?;
                self.progress.set(Progress::Busy(describe_counts(count)));
            }
        }
        Ok(count)
    }

    /// The steps that restore keys to their state before their puts at `revisions`. Keys that were
    /// last changed at any other revision are left out.
    async fn steps_for_puts(
        self,
        mut kvs: Vec<KeyValue>,
        revisions: &BTreeSet<i64>,
    ) -> Result<Vec<Step>, Error> {
        kvs.retain(|kv| revisions.contains(&kv.mod_revision));
        // A put that was repeated may have been applied without an answer, at an unknown revision.
        let base_revision = self.import.with_value(|import| import.base_revision);
        let is_own = |old: &KeyValue, put: &KeyValue| {
            let is_later = base_revision.is_some_and(|base| old.mod_revision > base);
            revisions.contains(&old.mod_revision) || is_later && old.value == put.value
        };
        // Each key, with the earliest of those puts that is known.
        let mut open: Vec<_> = kvs.into_iter().map(|kv| (kv.mod_revision, kv)).collect();
        let (mut steps, mut batch_size) = (Vec::new(), undo::READS_PER_TXN);
        while !open.is_empty() {
            let start = open.len().saturating_sub(batch_size);
            let reads = open[start..].iter().map(|(put, kv)| (kv.key.clone(), put - 1));
            let answers = match self.txn(undo::read(reads)).await {
                Ok((_, answers)) => answers,
                // The response is too large for one message, so retry with fewer keys.
                Err(Error::Invalid(_)) if batch_size > 1 => {
                    batch_size = (batch_size / 4).max(1);
                    continue;
                }
                Err(error) => return Err(error),
            };
            for ((_, kv), answer) in open.split_off(start).into_iter().zip(answers) {
                let ResponseOp::Range(answer) = answer else { return Err(unexpected_response()) };
                match answer.kvs.into_iter().next() {
                    Some(old) if is_own(&old, &kv) => {
                        open.push((old.mod_revision, kv));
                    }
                    old => steps.push(Step::undo_put(&kv, old)),
                }
            }
        }
        Ok(steps)
    }

    /// Applies the steps in one transaction. If that fails, applies them one by one.
    async fn apply_steps(self, steps: Vec<Step>, count: &mut Counts) -> Result<(), Error> {
        let mut groups = vec![steps];
        while let Some(steps) = groups.pop() {
            match self.txn(undo::txn(&steps)).await {
                Ok((true, _)) => count.restored += steps.len() as u64,
                // A key whose lease has expired cannot be restored.
                Ok(_) | Err(Error::LeaseNotFound) if steps.len() == 1 => count.skipped += 1,
                Ok(_) | Err(Error::LeaseNotFound) => {
                    groups.extend(steps.into_iter().map(|step| vec![step]));
                }
                Err(error) => return Err(error),
            }
        }
        Ok(())
    }

    async fn txn(self, txn: TxnRequest) -> Result<(bool, Vec<ResponseOp>), Error> {
        match self.connection.request(&Request::Txn(txn)).await.result? {
            Response::Txn(txn) => Ok((txn.succeeded, txn.responses)),
            _ => Err(unexpected_response()),
        }
    }
}

fn explain(error: Error) -> String {
    match error {
        Error::Compacted => "The history was compacted: the previous values are lost.".into(),
        Error::PermissionDenied => "It stopped: this needs the permission to read all keys from \
                                    the first to the last of the change."
            .into(),
        error => format!("It stopped: {}. Undo again to continue.", error.text()),
    }
}

fn describe_counts(Counts { restored, skipped }: Counts) -> String {
    let skipped = match skipped {
        0 => String::new(),
        skipped => {
            format!(" {} skipped (changed, or lease expired).", text::keys(skipped))
        }
    };
    format!("{} restored.{skipped}", text::sentence(&text::keys(restored)))
}
