//! Replaces the cluster by a restored one. `restore.js` prepares the new members' stores while the
//! old cluster runs, and keeps the old files until the new cluster has formed.

use js_sys::{Array, Promise};
use leptos::prelude::*;
use wasm_bindgen::prelude::*;
use wasm_bindgen_futures::JsFuture;

use crate::browser::js;
use crate::browser::script::{self, RESTORE};
use crate::page::Page;
use crate::page::state::rebind::Resolver;
use crate::shared::rules::progress::Progress;

/// Calls `swap`, `commit` or `rollBack` of `restore.js`.
pub(crate) async fn step(name: &str) -> Result<JsValue, String> {
    script::call(RESTORE, name, JsValue::UNDEFINED).await
}

/// A restore that has replaced the old cluster's files. Copies share the same state.
#[derive(Clone, Copy, Default)]
pub(crate) struct Restoring {
    /// Resolves once the restored cluster has formed, or with the reason why a member has failed.
    pending: StoredValue<Option<Resolver>, LocalStorage>,
    /// The backup from which this page's members start, until their cluster has formed.
    pub(crate) backup: StoredValue<JsValue, LocalStorage>,
}

impl Restoring {
    /// Tells a pending restore that its cluster has formed, or why a member has failed.
    pub(crate) fn end(self, failure: Option<&str>) {
        if let Some(resolve) = self.pending.try_update_value(Option::take).flatten() {
            // Calling `resolve` cannot throw.
            let _ = resolve.call1(&JsValue::UNDEFINED, &failure.into());
        }
    }
}

impl Page {
    /// Prepares a restore from a backup file, or from the moment that a string names in an archive
    /// folder. Returns a sentence about the data; `None` if the user has cancelled.
    pub(crate) async fn prepare_restore(
        self,
        source: JsValue,
        progress: RwSignal<Progress>,
    ) -> Result<Option<String>, String> {
        let show = move |line| drop(progress.try_set(Progress::Busy(line)));
        let show = Closure::<dyn Fn(String)>::new(show);
        let address = self.address();
        let job = js::object(&[
            ("cluster", address.cluster.into()),
            ("members", address.initial.iter().map(JsValue::from).collect::<Array>().into()),
            ("source", source),
            ("show", show.as_ref().clone()),
        ]);
        Ok(script::call(RESTORE, "prepare", job).await?.as_string())
    }

    /// Discards a restore that was prepared and not confirmed.
    pub(crate) async fn cancel_restore(self) {
        // What cannot be removed now is removed when the page is loaded again.
        let _ = step("rollBack").await;
    }

    /// Waits until the restored cluster has formed. If a member fails, goes back to the old one.
    pub(crate) async fn finish_restore(self, swapped: Result<(), String>) -> Result<(), String> {
        let failure = match swapped {
            Err(why) => Some(why),
            Ok(()) => {
                let wait = &mut |resolve, _| self.restoring.pending.set_value(Some(resolve));
                let outcome = JsFuture::from(Promise::new(wait));
                self.start_members();
                outcome.await.ok().and_then(|why| why.as_string())
            }
        };
        let Some(why) = failure else { return step("commit").await.map(drop) };
        drop(self.release_all_members());
        self.restoring.backup.set_value(JsValue::UNDEFINED);
        step("rollBack").await?;
        self.start_members();
        Err(format!("The restore has failed, and the old cluster is back: {why}"))
    }
}
