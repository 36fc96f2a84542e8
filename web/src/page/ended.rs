//! A cluster whose members are all in the memory of one page ends with that page, but the hub keeps
//! its name for it. So the tab remembers this cluster, and the next page starts a new one.

use api::identity::ClusterId;
use leptos::prelude::*;

use super::Page;
use crate::browser::{storage, time};
use crate::rules::lifecycle::Lifecycle;
use crate::rules::plan::Binding;
use crate::rules::rebind::Rebind;

/// How often the page asks the hub for the name, and the pause between. The hub may not have
/// noticed yet that the members of the page before are gone.
const TRIES: u32 = 10;
const PAUSE_MS: u32 = 200;

impl Page {
    /// Reads what the page before has left in this tab, and keeps the same for the next one.
    pub(super) fn remember_ended(self) {
        let name = format!("kvorum/{}/in-memory", self.address().cluster);
        let ended = storage::kept_in_tab(&name).and_then(|id| id.parse().ok());
        self.ended.set_value(ended.map(ClusterId));
        Effect::new(move |_| {
            let is_here = |name: &String| {
                self.lifecycle(name).is_some_and(|lifecycle| Lifecycle::in_memory(&lifecycle))
            };
            // When the page is left, it has no members any more, and what is kept stays.
            if self.lifecycles.with(|lifecycles| !lifecycles.is_empty()) {
                let ends = self.cluster_id().filter(|_| self.names().iter().all(is_here));
                storage::keep_in_tab(&name, ends.map(|id| id.0.to_string()).as_deref());
            }
        });
    }

    /// Gives the name of a cluster that has ended to a new one. Nothing is removed. The hub refuses
    /// this while a member of that cluster runs elsewhere.
    pub(super) async fn replace_ended(self) {
        let Some(ended) = self.ended.try_update_value(Option::take).flatten() else { return };
        for _ in 0..TRIES {
            let is_bound = self.binding.get_untracked() == Binding::Bound(ended);
            if !is_bound || self.rebind(Rebind::Back).await.is_ok() {
                return;
            }
            time::sleep(PAUSE_MS).await;
        }
    }
}
