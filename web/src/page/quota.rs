//! Whether the browser keeps the members' data, and how much space there is.

use leptos::prelude::*;
use wasm_bindgen_futures::spawn_local;

use super::Page;
use crate::browser::{storage, time, visit};
use crate::rules::quota::{self, StorageEstimate};

/// How often the page queries the storage estimate. The browser does not report changes.
const POLL_INTERVAL_MS: u32 = 5000;

impl Page {
    /// Requests persistent storage, and starts polling the storage estimate. Only the first call
    /// has an effect.
    pub(super) fn start_quota_polling(self) {
        if self.quota.with_untracked(Option::is_some) {
            return;
        }
        self.quota.set(Some(StorageEstimate::default()));
        spawn_local(async move {
            // If the browser prompts the user, this waits for the user's answer.
            storage::request_persistence().await;
            self.estimate_storage().await;
        });
        spawn_local(async move {
            loop {
                self.estimate_storage().await;
                time::sleep(POLL_INTERVAL_MS).await;
            }
        });
    }

    /// Whether this page's members store data that the browser deletes after a week without use.
    pub(crate) fn data_expires(self) -> bool {
        self.quota.get().is_some_and(|quota| quota.expires)
    }

    async fn estimate_storage(self) {
        let expires = quota::expires(&visit::user_agent());
        let quota = StorageEstimate {
            bytes: storage::usage_and_quota().await,
            persisted: storage::persisted().await,
            expires,
        };
        if self.quota.get_untracked() != Some(quota) {
            self.quota.set(Some(quota));
        }
    }
}
