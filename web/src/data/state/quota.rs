//! Whether the browser keeps the members' data, and how much space there is.

use leptos::prelude::*;
use wasm_bindgen_futures::spawn_local;

use crate::browser::{storage, time, visit};
use crate::data::rules::quota::{self, StorageEstimate};

/// How often the page queries the storage estimate. The browser does not report changes.
const POLL_INTERVAL_MS: u32 = 5000;

/// The browser's storage estimate, once a member of this page has files. Copies share it.
#[derive(Clone, Copy, Default)]
pub(crate) struct Quota(RwSignal<Option<StorageEstimate>>);

impl Quota {
    /// How this browser stores the data of this page's members, as text.
    pub(crate) fn text(self) -> Option<String> {
        self.0.with(|quota| quota.as_ref().map(StorageEstimate::text)).filter(|t| !t.is_empty())
    }

    /// Requests persistent storage, and starts polling the storage estimate. Only the first call
    /// has an effect.
    pub(crate) fn start_polling(self) {
        if self.0.with_untracked(Option::is_some) {
            return;
        }
        self.0.set(Some(StorageEstimate::default()));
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
        self.0.get().is_some_and(|quota| quota.expires)
    }

    async fn estimate_storage(self) {
        let expires = quota::expires(&visit::user_agent());
        let quota = StorageEstimate {
            bytes: storage::usage_and_quota().await,
            persisted: storage::persisted().await,
            expires,
        };
        if self.0.get_untracked() != Some(quota) {
            self.0.set(Some(quota));
        }
    }
}
