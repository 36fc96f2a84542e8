//! The Workers, locks and states of the members that this page runs. `members.rs` decides when
//! they start and stop.

use std::collections::BTreeSet;

use api::report::MemberReport;
use leptos::prelude::*;
use litemap::LiteMap;

use crate::browser::drop_signal::DropSignal;
use crate::browser::locks::LockGuard;
use crate::browser::worker::{ToWorker, Worker};
use crate::page::rules::lifecycle::{Lifecycle, Phase};
use crate::page::rules::plan::Directories;
use crate::page::state::reports::ReportBatch;

/// How long a member may take to shut down gracefully. After that it is terminated, as in a crash.
const LEAVE_TIMEOUT_MS: u32 = 1500;

/// The members that this page runs, and what it knows of this browser. Copies share the same state.
#[derive(Clone, Copy, Default)]
pub(crate) struct Hosting {
    pub(crate) hosts: StoredValue<LiteMap<String, Host>, LocalStorage>,
    pub(crate) lifecycles: RwSignal<LiteMap<String, Lifecycle>>,
    pub(crate) reports: RwSignal<LiteMap<String, MemberReport>>,
    pub(crate) batch: ReportBatch,
    pub(crate) pending_locks: RwSignal<u32>,
    /// Members whose lock any page of this browser holds.
    pub(crate) locked: RwSignal<BTreeSet<String>>,
    /// Members that this page has seen running in this browser.
    pub(crate) seen_here: StoredValue<BTreeSet<String>>,
    /// Members whose machines the open task has lost for good, so that they cannot be restarted.
    pub(crate) lost_in_task: RwSignal<BTreeSet<String>>,
    /// The directories in this browser under the cluster's name.
    pub(crate) directories: RwSignal<Directories>,
    /// Members that were not started because their directories have no marker. They are tried once
    /// their peers report them as unreachable.
    pub(crate) unmarked: StoredValue<BTreeSet<String>>,
    /// Whether the browser denies the page access to files.
    pub(crate) is_storage_denied: RwSignal<bool>,
    /// Why this page may not run members.
    pub(crate) cannot_host: RwSignal<Option<String>>,
    /// The invitation keys with which this page's members join, by member name.
    pub(crate) invitation_keys: StoredValue<LiteMap<String, String>>,
    /// Whether members that start here are to keep their data in memory.
    pub(crate) force_memory: StoredValue<bool>,
    /// The key that hides the cluster's messages from a public hub. All tabs of this browser share
    /// it.
    pub(crate) cluster_key: StoredValue<String>,
}

/// A member's Worker and locks. Dropping this terminates the Worker, then releases the locks.
#[derive(Default)]
pub(crate) struct Host {
    // Fields are dropped in this order.
    pub(crate) worker: Option<Worker>,
    /// Whether [`ToWorker::Start`] was sent to the Worker.
    pub(crate) is_started: bool,
    /// Whether the member has an unmarked directory, and is released if its peers refuse it.
    pub(crate) is_tentative: bool,
    /// The member's Web Lock. A branch and a cluster without a hub must also work in insecure
    /// contexts, which have no Web Locks.
    pub(crate) _lock: Option<LockGuard>,
    /// The lock that marks the member as active for other tabs.
    pub(crate) active_lock: Option<LockGuard>,
    /// Fires when the member has left.
    pub(crate) leaving: Option<DropSignal>,
    /// Incremented for each Worker, so that messages of an older one are ignored.
    pub(crate) worker_id: u32,
}

impl Hosting {
    pub(crate) fn members_in_phase(self, phase: &Phase) -> Vec<String> {
        self.lifecycles.with_untracked(|lifecycles| {
            let found = lifecycles.iter().filter(|(_, lifecycle)| lifecycle.phase == *phase);
            found.map(|(name, _)| name.clone()).collect()
        })
    }

    /// Whether a member of this page still waits for its lock, or for the hub.
    pub(crate) fn has_unstarted_members(self) -> bool {
        let is_waiting = |lifecycle: &Lifecycle| lifecycle.phase == Phase::WaitingForHub;
        self.pending_locks.get() > 0 || self.lifecycles.read().values().any(is_waiting)
    }

    pub(crate) fn worker_id(self, name: &str) -> Option<u32> {
        self.hosts.with_value(|hosts| hosts.get(name).map(|host| host.worker_id))
    }

    pub(crate) fn is_tentative(self, name: &str) -> bool {
        self.hosts.with_value(|hosts| hosts.get(name).is_some_and(|host| host.is_tentative))
    }

    pub(crate) fn phase(self, name: &str) -> Option<Phase> {
        self.lifecycle_untracked(name).map(|lifecycle| lifecycle.phase)
    }

    pub(crate) fn lifecycle_untracked(self, name: &str) -> Option<Lifecycle> {
        self.lifecycles.with_untracked(|lifecycles| lifecycles.get(name).cloned())
    }

    pub(crate) fn update_host(self, name: &str, update: impl FnOnce(&mut Host)) {
        self.hosts.update_value(|hosts| {
            if let Some(host) = hosts.get_mut(name) {
                update(host);
            }
        });
    }

    pub(crate) fn terminate_worker(self, name: &str) {
        self.update_host(name, |host| {
            host.worker = None;
            host.is_started = false;
            host.worker_id += 1;
        });
        self.reports.update(|reports| drop(reports.remove(name)));
    }

    /// Waits until a member has left, but at most [`LEAVE_TIMEOUT_MS`].
    pub(crate) async fn wait_until_left(self, name: &str) {
        let left = self.hosts.try_update_value(|hosts| {
            let left_signal = hosts.get_mut(name)?.leaving.get_or_insert_with(DropSignal::new);
            Some(left_signal.wait_timeout(LEAVE_TIMEOUT_MS))
        });
        if let Some(left) = left.flatten() {
            left.await;
        }
    }

    /// Sends a message to a member that has been started. A Worker that is only preloaded has no
    /// member yet, and gets the page's settings at its start.
    pub(crate) fn send_to_worker(self, name: &str, message: &ToWorker) {
        self.hosts.with_value(|hosts| {
            let started = hosts.get(name).filter(|host| host.is_started);
            if let Some(worker) = started.and_then(|host| host.worker.as_ref()) {
                worker.send(message);
            }
        });
    }

    /// The name and boot id (the id of the current run) of each member in this page. The hub uses
    /// them to tell these members from those that run elsewhere.
    pub(crate) fn hosted_boots(self) -> Vec<(String, api::identity::Boot)> {
        self.reports.with_untracked(|reports| {
            reports.iter().map(|(name, report)| (name.clone(), report.boot)).collect()
        })
    }

    /// The names of the members of this page.
    pub(crate) fn hosted(self) -> Vec<String> {
        self.lifecycles.with_untracked(|lifecycles| lifecycles.keys().cloned().collect())
    }

    pub(crate) fn is_active(self, name: &str) -> bool {
        self.lifecycles
            .with_untracked(|lifecycles| lifecycles.get(name).is_some_and(Lifecycle::is_active))
    }
}
