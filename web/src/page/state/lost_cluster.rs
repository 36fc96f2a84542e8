//! Replaces an in-memory cluster after a reload. Such a cluster is lost with its page, but the hub
//! keeps the name bound to it. So the page stores the cluster's id in session storage, and the next
//! page in the tab rebinds the name to a new cluster.

use api::identity::ClusterId;
use leptos::prelude::*;

use crate::browser::{storage, time};
use crate::page::Page;
use crate::page::rules::lifecycle::Lifecycle;
use crate::page::rules::plan::Binding;
use crate::page::rules::rebind::Rebind;
use crate::reactive::effect;

/// The number of attempts to rebind, and their interval. The hub may not have noticed yet that the
/// members of the previous page are gone.
const ATTEMPTS: u32 = 10;
const RETRY_INTERVAL_MS: u32 = 200;

impl Page {
    /// Loads the id of the previous page's in-memory cluster, and stores this page's id for the
    /// next one.
    pub(crate) fn track_in_memory_cluster(self) {
        let name = format!("kvorum/{}/in-memory", self.address().cluster);
        let lost = storage::get_session(&name).and_then(|id| id.parse().ok());
        self.lost_cluster.set_value(lost.map(ClusterId));
        effect(move || {
            let is_in_memory = |name: &String| {
                self.members
                    .lifecycle(name)
                    .is_some_and(|lifecycle| Lifecycle::in_memory(&lifecycle))
            };
            // Keep the stored id if there are no members: the page drops them when it is unloaded,
            // and the next page needs the id.
            if self.hosting.lifecycles.with(|lifecycles| !lifecycles.is_empty()) {
                let ends =
                    self.cluster_id().filter(|_| self.members.names().iter().all(is_in_memory));
                storage::set_session(&name, ends.map(|id| id.0.to_string()).as_deref());
            }
        });
    }

    /// Frees the lost cluster's name for a new cluster, without removing any data. The hub refuses
    /// this while a member of the old cluster runs elsewhere.
    pub(crate) async fn replace_lost_cluster(self) {
        let Some(lost) = self.lost_cluster.try_update_value(Option::take).flatten() else { return };
        for _ in 0..ATTEMPTS {
            let is_bound = self.relay.binding.get_untracked() == Binding::Bound(lost);
            if !is_bound || self.rebind(Rebind::Back).await.is_ok() {
                return;
            }
            time::sleep(RETRY_INTERVAL_MS).await;
        }
    }
}
