//! The Web Locks that show the tabs of this browser which members the other tabs run.

use leptos::prelude::*;
use wasm_bindgen_futures::spawn_local;

use crate::browser::{locks, time};
use crate::page::Page;
use crate::page::rules::plan;
use crate::page::state::members::LOCK_WAIT_MS;

/// How often the page queries the locks of other tabs. The browser does not report changes.
const POLL_INTERVAL_MS: u32 = 1000;

impl Page {
    pub(crate) fn lock_name(self, member: &str) -> String {
        format!("kvorum/{}/{member}", self.address().cluster)
    }

    fn active_lock_name(self, member: &str) -> String {
        format!("kvorum-at-work/{}/{member}", self.address().cluster)
    }

    /// Polls the locks of other tabs, as long as the page is open.
    pub(crate) fn watch_locks(self) {
        spawn_local(async move {
            loop {
                self.refresh_locks().await;
                time::sleep(POLL_INTERVAL_MS).await;
            }
        });
    }

    pub(crate) async fn refresh_locks(self) {
        let prefix = self.lock_name("");
        let held = locks::held(&prefix).await;
        let held = held.iter().filter_map(|name| name.strip_prefix(&prefix)).map(String::from);
        let held = held.collect();
        if self.hosting.locked.with_untracked(|locked| *locked != held) {
            self.hosting.locked.set(held);
            // List the directories again, because the tab whose locks changed may have created or
            // removed one.
            self.list_directories().await;
        }
    }

    /// Acquires or releases the lock that marks a member as active for other tabs.
    pub(crate) fn update_active_lock(self, name: &str, was_active: bool) {
        let is_active = self.hosting.is_active(name);
        if was_active && !is_active {
            self.hosting.update_host(name, |host| host.active_lock = None);
        }
        if is_active && !was_active {
            let name = name.to_owned();
            spawn_local(async move {
                let lock =
                    locks::acquire(&self.active_lock_name(&name), LOCK_WAIT_MS, &|| false).await;
                // Keep the lock only if the member has not stopped meanwhile.
                if lock.is_some() && self.hosting.is_active(&name) {
                    self.hosting.update_host(&name, |host| host.active_lock = lock);
                }
            });
        }
    }

    /// An error message if other tabs run members, because the cluster's name then cannot be given
    /// to another cluster.
    pub(crate) async fn rebind_obstacle(self) -> Option<String> {
        let prefix = self.active_lock_name("");
        let held = locks::held(&prefix).await;
        let active = held.iter().filter_map(|name| name.strip_prefix(&prefix)).map(String::from);
        let own = self.hosting.hosts.with_value(|hosts| hosts.keys().cloned().collect());
        plan::rebind_obstacle(&active.collect(), &own)
    }
}
