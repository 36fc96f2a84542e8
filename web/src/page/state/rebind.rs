//! A *rebind* gives the cluster's name to another cluster: a new one, its previous owner, or none.
//! The hub has to agree, because it lets only one cluster use each name.
//!
//! ```text
//!  page            hub                     other tabs of this browser
//!   │ refuse if other tabs have active members
//!   │── Rebind ───►│  refused while a member of the old cluster
//!   │◄─ Rebound ───│  is connected from elsewhere
//!   │── rebinding ────────────────────────►│ end their members
//!   │ end own members                      │
//!   │ remove directories, unless `Back`;   │
//!   │ `Restore` only sets them aside       │
//!   │── rebound, removed or not ──────────►│ load the page again
//!   │ start the members again, unless `Wipe`
//! ```

use api::frame::Frame;
use js_sys::{Function, Promise};
use leptos::prelude::*;
use wasm_bindgen::JsValue;
use wasm_bindgen_futures::JsFuture;
use web_sys::AbortSignal;

use crate::browser::channel::TabMessage;
use crate::browser::{js, page_cache, storage, time};
use crate::page::rules::rebind::Rebind;
use crate::page::state::restore;
use crate::page::{Link, Page};

/// Resolves the promise of the hub's answer: with `undefined`, or with the reason for a refusal.
pub(crate) type Resolver = Function;

/// The number of attempts to remove the directories, and their interval. A terminated Worker
/// releases its files a moment later.
pub(crate) const REMOVE_ATTEMPTS: u32 = 30;
pub(crate) const REMOVE_RETRY_INTERVAL_MS: u32 = 100;

impl Page {
    /// Gives the name to another cluster. The error is for the user.
    pub(crate) async fn rebind(self, to: Rebind) -> Result<(), String> {
        let cached = page_cache::signal();
        if let Some(why) = self.rebind_obstacle().await {
            return Err(why);
        }
        self.request_rebind().await?;
        self.broadcast(&TabMessage::Rebinding);
        drop(self.release_all_members());
        self.restoring.backup.set_value(JsValue::UNDEFINED);
        let removed = match to {
            Rebind::Back => Ok(()),
            Rebind::Restore => {
                restore::step("swap").await.map(|new| self.restoring.backup.set_value(new))
            }
            Rebind::New | Rebind::Wipe => {
                // The folder has the old cluster's history, beside which no empty one would form.
                let forgotten = match self.archive_folder.is_chosen() {
                    true => self.archive_folder.change("forget").await,
                    false => Ok(()),
                };
                self.remove_directories(&cached).await.and(forgotten)
            }
        };
        self.unbind();
        self.list_directories().await;
        // Make the other tabs reload even if the removal has failed, because they have already
        // terminated their members.
        self.broadcast(&TabMessage::Rebound);
        if to == Rebind::Restore {
            return self.finish_restore(removed).await;
        }
        removed?;
        if to != Rebind::Wipe {
            self.start_members();
        }
        Ok(())
    }

    async fn request_rebind(self) -> Result<(), String> {
        match self.relay.link.get_untracked() {
            Link::Up => {}
            Link::Alone => return Ok(()),
            _ => return Err("The hub is not reachable, and must confirm this.".into()),
        }
        let answer =
            Promise::new(&mut |resolve, _| self.relay.pending_rebind.set_value(Some(resolve)));
        self.relay.send(&Frame::Rebind { hosted: self.hosting.hosted_boots() });
        let answer = JsFuture::from(answer).await.map_err(|e| js::error_text(&e))?;
        answer.as_string().map_or(Ok(()), Err)
    }

    /// Completes a pending rebind request, when the hub has answered or the link was lost.
    pub(crate) fn rebind_answered(self, result: Result<(), String>) {
        let resolver = self.relay.pending_rebind.try_update_value(Option::take).flatten();
        if let Some(resolver) = resolver {
            let why = result.err().map_or(JsValue::UNDEFINED, JsValue::from);
            // Calling `resolve` cannot throw.
            let _ = resolver.call1(&JsValue::UNDEFINED, &why);
        }
    }

    pub(crate) async fn remove_directories(self, cached: &AbortSignal) -> Result<(), String> {
        if self.hosting.is_storage_denied.get_untracked() {
            return Ok(());
        }
        let cluster = self.address().cluster;
        let mut last = Ok(());
        for _ in 0..REMOVE_ATTEMPTS {
            last = storage::remove(&cluster, cached).await;
            if last.is_ok() || cached.aborted() {
                break;
            }
            time::sleep(REMOVE_RETRY_INTERVAL_MS).await;
        }
        last.map_err(|why| format!("The old data could not be removed: {why}. Reload the page."))
    }
}
