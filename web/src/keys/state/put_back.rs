//! Puts an old version of a key, or a key of a backup, back into the cluster.

use api::kv::{KeyValue, RequestOp};
use api::session::Response;
use leptos::prelude::*;

use crate::keys::rules::basis;
use crate::page::rules::outcome;
use crate::page::state::connection::Connection;
use crate::shared::rules::progress::Progress;
use crate::shared::rules::{bytes, text};
use crate::shared::state::progress;

/// The action that puts a key back. Copies share the same state.
#[derive(Clone, Copy)]
pub(crate) struct PutBack {
    /// The cluster that gets the key.
    pub(crate) cluster: Connection,
    pub(crate) progress: RwSignal<Progress>,
    /// The version in the cluster that is in the way, and the one that was to be put back.
    pub(crate) conflict: RwSignal<Option<(KeyValue, KeyValue)>>,
    /// Whether the key of the running put is still the one that is shown.
    is_shown: StoredValue<bool>,
}

impl PutBack {
    pub(crate) fn new(cluster: Connection) -> Self {
        let (progress, conflict, is_shown) = <_>::default();
        let put_back = Self { cluster, progress, conflict, is_shown };
        cluster.on_replaced(move || put_back.dismiss());
        put_back
    }

    /// Puts the key if the cluster does not have it.
    pub(crate) fn start(self, old: KeyValue) {
        self.replace(basis::absent(old.key.clone(), 0), old);
    }

    /// Overwrites the version that is in the way, if it is still the newest.
    pub(crate) fn overwrite(self) {
        if let Some((present, old)) = self.conflict.get_untracked() {
            self.replace(present, old);
        }
    }

    /// Withdraws the question, and the last result.
    pub(crate) fn dismiss(self) {
        self.is_shown.set_value(false);
        self.conflict.set(None);
        if !self.progress.read_untracked().is_busy() {
            self.progress.set(Progress::Idle);
        }
    }

    fn replace(self, seen: KeyValue, old: KeyValue) {
        if self.progress.read_untracked().is_busy() {
            return;
        }
        self.is_shown.set_value(true);
        let (name, cluster) = (text::short(&bytes::with_signs(&old.key)), self.cluster.describe());
        let put = async move {
            let mut txn = basis::put(&seen, old.value.clone(), None);
            // The old value must not end with a lease that only the newer one had.
            let keeps_lease = old.lease == seen.lease;
            if let [RequestOp::Put(put)] = &mut txn.success[..] {
                put.ignore_lease &= keeps_lease;
            }
            let answer = self.cluster.request(&txn.into()).await.result;
            let failed = |error| outcome::of_failed_write(&format!("Put “{name}” back"), &error);
            let Response::Txn(answer) = answer.map_err(failed)? else {
                return Err("The response has an unexpected type.".into());
            };
            let present = basis::after(&seen, old.value.clone(), None, &answer);
            if answer.succeeded {
                let lease =
                    if keeps_lease || old.lease == 0 { "" } else { ", without its old lease" };
                Ok(format!(
                    "“{name}” is back in {cluster} at revision {}{lease}.",
                    present.mod_revision
                ))
            } else if present.version == 0 {
                Err(format!("“{name}” was deleted meanwhile. Put it back again."))
            } else if present.value == old.value {
                Ok(format!("“{name}” has this value in {cluster} already."))
            } else if !self.is_shown.get_value() {
                Err(format!("“{name}” was not put back: it has another value in {cluster}."))
            } else {
                self.conflict.set(Some((present, old)));
                Ok(String::new())
            }
        };
        self.conflict.set(None);
        self.cluster.spawn(progress::run(self.progress, "Putting it back…", Box::pin(put)));
    }
}
