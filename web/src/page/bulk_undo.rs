//! Undoes a change of many keys that this page has made. What they were before is still in the
//! cluster's history, unless that was compacted.

use std::collections::BTreeSet;

use api::Error;
use api::kv::{KeyValue, RangeRequest, ResponseOp, TxnRequest, TxnResponse};
use api::session::{Request, Response};
use leptos::prelude::*;
use wasm_bindgen_futures::spawn_local;

use super::pages::Pages;
use super::{Page, progress};
use crate::rules::progress::Progress;
use crate::rules::scope::Scope;
use crate::rules::text;
use crate::rules::undo::{self, Step};

/// A change of many keys.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum BulkChange {
    /// The keys with a prefix were deleted, at a revision.
    Deleted(String, i64),
    /// Keys were put, at these revisions.
    Put(BTreeSet<i64>),
}

/// The last change, which can be undone. Copies share the same state.
#[derive(Clone, Copy)]
pub(crate) struct BulkUndo {
    page: Page,
    pub(crate) change: RwSignal<Option<BulkChange>>,
    pub(crate) progress: RwSignal<Progress>,
}

/// How many keys were given back, and how many stay because others have changed them since.
#[derive(Clone, Copy, Default)]
struct Count {
    back: u64,
    stay: u64,
}

impl BulkUndo {
    pub(crate) fn new(page: Page) -> Self {
        Self { page, change: RwSignal::default(), progress: RwSignal::default() }
    }

    /// Remembers a change in place of the one before it.
    pub(crate) fn remember(self, change: Option<BulkChange>) {
        // The answer to a deletion may come after its form was closed.
        self.change.try_set(change);
        self.progress.try_set(Progress::Idle);
    }

    /// Remembers a transaction that has put keys. If it found them there, because its answer was
    /// lost before, its keys tell when they were put.
    pub(crate) fn remember_puts(self, answer: &TxnResponse) {
        let found = answer.responses.iter().filter_map(|response| match response {
            ResponseOp::Range(found) => found.kvs.first().map(|kv| kv.mod_revision),
            _ => None,
        });
        let done = answer.succeeded.then_some(answer.header.revision);
        self.change.update(|change| {
            let mut revisions = match change.take() {
                Some(BulkChange::Put(revisions)) => revisions,
                _ => BTreeSet::new(),
            };
            revisions.extend(found.chain(done));
            *change = Some(BulkChange::Put(revisions));
        });
    }

    /// Takes the last change back.
    pub(crate) fn undo(self) {
        let Some(change) = self.change.get_untracked() else { return };
        let action = async move {
            let count = self.take_back(&change).await.map_err(|error| match error {
                Error::Compacted => "The history was compacted since: what the keys were before \
                    is no longer known."
                    .to_owned(),
                error => format!("It stopped: {}. Undo once more to go on.", error.text()),
            })?;
            self.change.set(None);
            Ok(describe_count(count))
        };
        spawn_local(progress::follow(self.progress, "Reading what was there…", Box::pin(action)));
    }

    async fn take_back(self, change: &BulkChange) -> Result<Count, Error> {
        let mut count = Count::default();
        let range = match change {
            BulkChange::Deleted(prefix, revision) => {
                let scope = Scope {
                    prefix: prefix.clone(),
                    revision: Some(revision - 1),
                    ..<_>::default()
                };
                RangeRequest { keys_only: false, ..scope.range(0) }
            }
            BulkChange::Put(revisions) => RangeRequest {
                min_mod_revision: revisions.first().copied().unwrap_or_default(),
                max_mod_revision: revisions.last().copied().unwrap_or_default(),
                ..Scope::default().range(0)
            },
        };
        let mut pages = Pages::new(self.page, range);
        while let Some(page) = pages.next().await? {
            let mut steps = match change {
                BulkChange::Deleted(..) => page.kvs.into_iter().map(Step::restore).collect(),
                BulkChange::Put(revisions) => self.before(page.kvs, revisions).await?,
            };
            while !steps.is_empty() {
                self.step(undo::next(&mut steps), &mut count).await?;
                self.progress.set(Progress::Busy(describe_count(count)));
            }
        }
        Ok(count)
    }

    /// The steps that give keys back what they were before the first of these revisions. Keys that
    /// were changed at another revision are left out.
    async fn before(
        self,
        mut kvs: Vec<KeyValue>,
        revisions: &BTreeSet<i64>,
    ) -> Result<Vec<Step>, Error> {
        kvs.retain(|kv| revisions.contains(&kv.mod_revision));
        let before = revisions.first().map_or(1, |first| first - 1);
        let (mut steps, mut at_once) = (Vec::new(), undo::READ_AT_ONCE);
        while steps.len() < kvs.len() {
            let some = &kvs[steps.len()..kvs.len().min(steps.len() + at_once)];
            match self.txn(undo::read(some, before)).await {
                Ok((_, read)) => steps.extend(some.iter().zip(read).map(|(kv, read)| {
                    let ResponseOp::Range(read) = read else { return Step::back(kv, None) };
                    Step::back(kv, read.kvs.into_iter().next())
                })),
                // Their values are more than a link carries.
                Err(Error::Invalid(_)) if at_once > 1 => at_once = (at_once / 4).max(1),
                Err(error) => return Err(error),
            }
        }
        Ok(steps)
    }

    /// Takes some steps together. If one of them cannot be taken, takes each alone.
    async fn step(self, steps: Vec<Step>, count: &mut Count) -> Result<(), Error> {
        let mut groups = vec![steps];
        while let Some(steps) = groups.pop() {
            match self.txn(undo::txn(&steps)).await {
                Ok((true, _)) => count.back += steps.len() as u64,
                // A key of a lease that has ended has gone with it.
                Ok(_) | Err(Error::LeaseNotFound) if steps.len() == 1 => count.stay += 1,
                Ok(_) | Err(Error::LeaseNotFound) => {
                    groups.extend(steps.into_iter().map(|step| vec![step]));
                }
                Err(error) => return Err(error),
            }
        }
        Ok(())
    }

    async fn txn(self, txn: TxnRequest) -> Result<(bool, Vec<ResponseOp>), Error> {
        match self.page.ask(&Request::Txn(txn)).await.result? {
            Response::Txn(txn) => Ok((txn.succeeded, txn.responses)),
            _ => Err(Error::Unavailable("the answer is of another kind".into())),
        }
    }
}

fn describe_count(Count { back, stay }: Count) -> String {
    let stay = match stay {
        0 => String::new(),
        stay => format!(" {} changed since, or of an ended lease: left alone.", text::keys(stay)),
    };
    format!("{} as before.{stay}", text::sentence(&text::keys(back)))
}
