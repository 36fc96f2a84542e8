//! How much of the first screen a visitor has been introduced to.

use leptos::prelude::*;

use crate::browser::storage;
use crate::cluster::rules::hint::Introduced;

/// Copies share the same state.
#[derive(Clone, Copy)]
pub(crate) struct Introduction {
    reached: RwSignal<Introduced>,
    /// The key in local storage that says that the story of this cluster is over.
    storage_key: StoredValue<String>,
}

impl Introduction {
    pub(crate) fn new(cluster: &str) -> Self {
        let key = format!("kvorum/{cluster}/introduced");
        let reached = storage::get_local(&key).map_or(Introduced::Leader, |_| Introduced::All);
        Self { reached: RwSignal::new(reached), storage_key: StoredValue::new(key) }
    }

    pub(crate) fn reached(self) -> Introduced {
        self.reached.get()
    }

    /// Goes on to `introduced`, unless the visitor is further.
    pub(crate) fn reach(self, introduced: Introduced) {
        if introduced > self.reached.get_untracked() {
            self.reached.set(introduced);
            if introduced == Introduced::All {
                storage::set_local(&self.storage_key.read_value(), "true");
            }
        }
    }
}
