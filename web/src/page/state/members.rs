//! Runs members in this page. The page *acquires* a member by taking its Web Lock, so that no other
//! tab runs it, and then starts it in a Worker. A running member sends *reports* of its status.

use api::Reason;
use api::report::Role;
use litemap::LiteMap;

use js_sys::Uint8Array;
use leptos::prelude::*;
use wasm_bindgen::JsValue;
use wasm_bindgen_futures::spawn_local;

use crate::browser::channel::TabMessage;
use crate::browser::locks::{self, LockGuard};
use crate::browser::worker::{FromWorker, Start, ToWorker, Worker};
use crate::browser::{shared, storage, time, visit};
use crate::cluster::rules::name;
use crate::page::Page;
use crate::page::rules::lifecycle::{Lifecycle, MemberEvent, Phase, Reaction, Storage};
use crate::page::rules::plan::{self, Binding, Membership, Verdict};
use crate::page::rules::source::Source;
use crate::page::rules::unmarked;
use crate::page::state::hosting::Host;

/// How long a page waits for a lock that is about to be released, by a tab that is closing.
pub(crate) const LOCK_WAIT_MS: u32 = 2000;
/// How often a page repeats its request for a member that another tab runs.
const HAND_OVER_INTERVAL_MS: u32 = 250;

impl Page {
    /// Acquires the members that the URL selects, or sets `cannot_host` in an insecure context.
    /// This runs when the page is loaded, and again when the cluster's name is given to another
    /// cluster.
    pub(crate) fn start_members(self) {
        let address = self.address();
        if !window().is_secure_context() {
            if !address.is_without_hub {
                return self.hosting.cannot_host.set(Some(INSECURE.into()));
            }
            // An insecure page has no files, so its members run in memory and need no locks.
            for name in address.members() {
                self.add_host(name.clone(), None, Lifecycle::default());
                self.start_worker(&name);
            }
            return;
        }
        if let (Some(member), Some(key)) = (&address.member, &address.join)
            && !self.was_removed(member)
        {
            self.hosting.invitation_keys.write_value().insert(member.clone(), key.clone());
        }
        if address.member.is_none() {
            self.acquire_joined_members();
        }
        // Navigating back to this page must not reclaim a member that has moved to another tab.
        let request_handover = address.member.is_some() && !visit::is_history_navigation();
        for name in address.members() {
            self.hosting.pending_locks.update(|pending_locks| *pending_locks += 1);
            spawn_local(async move {
                self.acquire_member(name, request_handover).await;
                self.hosting.pending_locks.update(|pending_locks| *pending_locks -= 1);
                self.reroute();
                // Check again, because reports that arrived while the page waited for the lock
                // could not start the member.
                self.start_absent_member();
            });
        }
    }

    /// Acquires the members that have joined the cluster from this browser, except for guests that
    /// a later one has succeeded.
    fn acquire_joined_members(self) {
        spawn_local(async move {
            self.list_directories().await;
            let address = self.address();
            let stored = Vec::from_iter(self.hosting.directories.read_untracked().keys().cloned());
            let last = self.own_guest();
            let is_earlier =
                |it: &String| name::is_of_guest(it) && last.iter().any(|own| own != it);
            for name in stored.into_iter().filter(|name| address.joins(name) && !is_earlier(name)) {
                self.acquire_member(name, false).await;
            }
        });
    }

    /// Starts the only member of a branch. If it runs already, it is replaced.
    pub(crate) fn start_branch(self, name: &str, backup: Option<&[u8]>, in_memory: bool) {
        self.release_member(name);
        self.unbind();
        self.restoring.backup.set_value(backup.map(Uint8Array::from).into());
        self.hosting.force_memory.set_value(in_memory);
        self.add_host(name.into(), None, Lifecycle::default());
        self.start_worker(name);
    }

    /// The button `Run here`: acquires a member, if its lock is free.
    pub(crate) fn run_here(self, name: &str) {
        let name = name.to_owned();
        spawn_local(async move { self.acquire_member(name, false).await });
    }

    /// The button `Move it here`: acquires a member that another tab runs.
    pub(crate) fn move_here(self, name: String) {
        spawn_local(self.acquire_member(name, true));
    }

    /// Acquires a member's lock, and starts the member if it may run here. With `request_handover`,
    /// the page that holds the lock is asked until it releases it.
    pub(crate) async fn acquire_member(self, name: String, request_handover: bool) {
        if self.is_deleted_guest(&name).await
            || self.hosting.hosts.with_value(|hosts| hosts.contains_key(&name))
        {
            return;
        }
        let ask = || {
            // Without files the member is in memory, and cannot move.
            let asks = request_handover && !self.hosting.is_storage_denied.get_untracked();
            if asks {
                self.broadcast(&TabMessage::HandOver(name.clone()));
            }
            asks
        };
        let wait_ms = if request_handover { HAND_OVER_INTERVAL_MS } else { LOCK_WAIT_MS };
        if let Some(lock) = locks::acquire(&self.lock_name(&name), wait_ms, &ask).await {
            self.add_host(name, Some(lock), Lifecycle::default());
            self.reconcile_members().await;
        }
        self.refresh_locks().await;
    }

    /// Starts the members that were waiting for the hub to tell which cluster owns the name.
    pub(crate) fn reconcile_after_attach(self) {
        spawn_local(async move {
            self.replace_lost_cluster().await;
            self.reconcile_members().await;
        });
    }

    /// Starts or releases the members in [`Phase::WaitingForHub`]. Also terminates members that
    /// were started before the hub was reached, and turn out to belong to another cluster.
    pub(crate) async fn reconcile_members(self) {
        self.list_directories().await;
        if self.source == Source::UntrustedHub
            && self.hosting.cluster_key.with_value(String::is_empty)
        {
            let name = format!("kvorum/{}/key", self.address().cluster);
            self.hosting.cluster_key.set_value(storage::shared_by_tabs(&name, time::secret).await);
        }
        let (binding, directories) =
            (self.relay.binding.get_untracked(), self.hosting.directories.get_untracked());
        for name in self.hosting.members_in_phase(&Phase::WaitingForHub) {
            let address = self.address();
            let is_requested = address.member.as_ref() == Some(&name) && address.joins(&name);
            let invited = self.hosting.invitation_keys.with_value(|keys| keys.contains_key(&name));
            let membership =
                (address.member.as_ref() == Some(&name)).then(|| self.membership_of(&name));
            match plan::verdict(&name, &address.initial, binding, &directories, membership) {
                // A joining member never forms a cluster, so starting it is safe: the existing
                // cluster admits or refuses it.
                _ if is_requested || invited => self.start_worker(&name),
                Verdict::Start => self.start_worker(&name),
                Verdict::AwaitHub => {}
                Verdict::Release if unmarked::is_unmarked(&name, &directories) => {
                    self.try_unmarked(name);
                }
                Verdict::Release => self.release_member(&name),
            }
        }
        for name in self.hosting.hosted() {
            if plan::is_of_other_cluster(&name, binding, &directories) {
                self.release_member(&name);
            }
        }
    }

    /// Whether the cluster has a member of this name already.
    fn membership_of(self, name: &str) -> Membership {
        self.relay.reports.with_untracked(|reports| plan::membership(name, reports.values()))
    }

    /// Starts the member that the URL names, if the reports of other members show that it was
    /// absent when the cluster formed.
    pub(crate) fn start_absent_member(self) {
        let Some(name) = self.address().member else { return };
        let is_busy =
            self.hosting.pending_locks.get_untracked() > 0 || self.hosting.phase(&name).is_some();
        if is_busy || self.was_removed(&name) || self.membership_of(&name) != Membership::Free {
            return;
        }
        self.hosting.pending_locks.update(|pending_locks| *pending_locks += 1);
        spawn_local(async move {
            self.acquire_member(name, false).await;
            self.hosting.pending_locks.update(|pending_locks| *pending_locks -= 1);
        });
    }

    fn is_unreachable(self, name: &str) -> bool {
        let initial = self.address().initial;
        self.relay
            .reports
            .with_untracked(|all| unmarked::is_unreachable(name, &initial, all.values()))
    }

    /// Starts a member with an unmarked directory tentatively if its peers report it as
    /// unreachable. Otherwise releases it until they do.
    fn try_unmarked(self, name: String) {
        if self.is_unreachable(&name) {
            self.hosting.update_host(&name, |host| host.is_tentative = true);
            return self.start_worker(&name);
        }
        self.release_member(&name);
        self.hosting.unmarked.update_value(|names| _ = names.insert(name));
    }

    /// Acquires the members with unmarked directories that have become unreachable.
    pub(crate) fn acquire_unreachable_members(self) {
        for name in self.hosting.unmarked.get_value() {
            if self.is_unreachable(&name) {
                self.hosting.unmarked.update_value(|names| _ = names.remove(&name));
                self.run_here(&name);
            }
        }
    }

    pub(crate) async fn list_directories(self) {
        let listed = storage::list(&self.address().cluster).await;
        self.hosting.is_storage_denied.set(listed.is_err());
        let listed = listed.unwrap_or_default();
        if self.hosting.directories.get_untracked() != listed {
            self.hosting.directories.set(listed);
        }
    }

    /// Stores a member's lock, and creates its Worker. The Worker loads its module while the page
    /// decides whether the member may start.
    fn add_host(self, name: String, lock: Option<LockGuard>, lifecycle: Lifecycle) {
        let host = Host { _lock: lock, ..Host::default() };
        self.hosting.hosts.update_value(|hosts| drop(hosts.insert(name.clone(), host)));
        self.hosting.lifecycles.write().insert(name.clone(), lifecycle);
        self.load_worker(&name);
    }

    fn load_worker(self, name: &str) {
        self.hosting.terminate_worker(name);
        let Some(worker_id) = self.hosting.worker_id(name) else { return };
        let (page, owner) = (self, name.to_owned());
        let on_message = move |message| page.handle_worker_message(&owner, worker_id, message);
        match Worker::new(&format!("{} {name}", self.address().cluster), on_message) {
            Ok(worker) => self.hosting.update_host(name, |host| host.worker = Some(worker)),
            Err(reason) => self.apply_event(name, MemberEvent::Crashed(reason)),
        }
    }

    fn start_worker(self, name: &str) {
        let is_preloaded = |hosts: &LiteMap<String, Host>| {
            hosts.get(name).is_some_and(|host| host.worker.is_some() && !host.is_started)
        };
        if !self.hosting.hosts.with_value(is_preloaded) {
            self.load_worker(name);
        }
        let address = self.address();
        let is_browser_only = !self.source.is_reached_by_others();
        let invitation = self.hosting.invitation_keys.with_value(|keys| keys.get(name).cloned());
        let joins = invitation.is_some() || address.joins(name);
        let is_initial = address.initial.iter().any(|initial| initial == name);
        let start = ToWorker::Start(Start {
            cluster: address.cluster,
            member: name.into(),
            members: if joins { vec![name.into()] } else { address.initial },
            joins,
            invitation: invitation.unwrap_or_default(),
            // An initial member stays permanent, even if it rejoins by invitation as a replacement.
            permanent: is_initial || plan::is_added(name),
            key: self.hosting.cluster_key.get_value(),
            relay: if is_browser_only { String::new() } else { self.relay_url() },
            build: self.build(),
            backup: if joins { JsValue::UNDEFINED } else { self.restoring.backup.get_value() },
            is_archiving: self.archive_folder.is_chosen(),
            is_branch: self.source == Source::Branch,
            in_memory: self.hosting.force_memory.get_value(),
        });
        let started = self.hosting.hosts.try_update_value(|hosts| {
            let host = hosts.get_mut(name)?;
            host.is_started = host.worker.is_some();
            host.worker.as_ref()?.send(&start);
            Some(())
        });
        if started.flatten().is_some() {
            self.give_ports(name);
            self.apply_event(name, MemberEvent::Started);
            self.experiments.apply_to(name);
        }
    }

    /// Gives a Worker new ports: to the relay in this browser, if the page has no hub, and to the
    /// other members of this page.
    fn give_ports(self, name: &str) {
        let is_browser_only = self.source == Source::Static;
        let port =
            if is_browser_only { shared::port(&self.relay.secret.get_value()) } else { None };
        self.hosting.hosts.with_value(|hosts| {
            let Some(worker) = hosts.get(name).and_then(|host| host.worker.as_ref()) else {
                return;
            };
            if let Some(port) = port {
                worker.give_relay(port);
            }
            for (other, host) in hosts.iter().filter(|(other, _)| *other != name) {
                if let Some(peer) = host.worker.as_ref().filter(|_| host.is_started) {
                    Worker::link((worker, name), (peer, other));
                }
            }
        });
    }

    fn handle_worker_message(self, name: &str, worker_id: u32, message: FromWorker) {
        if self.hosting.worker_id(name) != Some(worker_id) {
            return;
        }
        if let FromWorker::Halted(Reason { text: why, .. })
        | FromWorker::Failed { reason: why, .. }
        | FromWorker::Crashed(why) = &message
        {
            self.restoring.end(Some(why));
        }
        match message {
            FromWorker::Report(report)
                if matches!(report.role, Role::Refused(_)) && self.hosting.is_tentative(name) =>
            {
                self.release_member(name);
            }
            FromWorker::Report(report) => {
                let report = *report;
                self.bind_if_free(report.cluster);
                self.hosting.lost_in_task.maybe_update(|lost| lost.remove(name));
                self.hosting.batch.insert(self.hosting.reports, report);
                self.apply_event(name, MemberEvent::Reported);
                self.reroute();
            }
            FromWorker::Server { session, body } => self.member_answered(name, session, &body),
            FromWorker::Formed(cluster) => {
                self.hosting.update_host(name, |host| host.is_tentative = false);
                self.restoring.backup.set_value(JsValue::UNDEFINED);
                self.restoring.end(None);
                self.bind_if_free(Some(cluster));
                spawn_local(self.list_directories());
            }
            FromWorker::Storage(storage) => {
                if storage == Storage::Files {
                    self.quota.start_polling();
                }
                self.apply_event(name, MemberEvent::StorageReported(storage));
            }
            FromWorker::RecordedMessages(messages) => {
                self.experiments.handle_recorded_messages(name, messages);
            }
            FromWorker::Left => self.apply_event(name, MemberEvent::Left),
            FromWorker::Paused => {
                self.hosting.reports.update(|reports| drop(reports.remove(name)));
                self.apply_event(name, MemberEvent::Paused);
            }
            FromWorker::Halted(reason) => {
                self.handle_halt_of_guest(name, &reason);
                self.apply_event(name, MemberEvent::Halted(reason));
            }
            FromWorker::Failed { reason, retry } => {
                self.apply_event(name, MemberEvent::Failed { reason, retry });
            }
            FromWorker::Crashed(reason) => self.apply_event(name, MemberEvent::Crashed(reason)),
        }
    }

    /// Applies an event to the member's lifecycle, and carries out the reaction.
    fn apply_event(self, name: &str, event: MemberEvent) {
        let Some(mut lifecycle) = self.hosting.lifecycle_untracked(name) else { return };
        let before = lifecycle.clone();
        let reaction = lifecycle.apply(time::now_ms() as u64, event);
        if lifecycle != before {
            self.hosting.lifecycles.write().insert(name.into(), lifecycle);
        }
        self.update_active_lock(name, before.is_active());
        if before.phase == Phase::Leaving && self.hosting.phase(name) != Some(Phase::Leaving) {
            // Dropping the signal wakes the tasks that wait for the member to leave.
            self.hosting.update_host(name, |host| host.leaving = None);
        }
        match reaction {
            Reaction::None => {}
            Reaction::Terminate => self.hosting.terminate_worker(name),
            Reaction::StartAfter(pause_ms) => {
                self.hosting.terminate_worker(name);
                self.start_after(name.to_owned(), pause_ms);
            }
        }
        self.reroute();
    }

    fn start_after(self, name: String, pause_ms: u32) {
        let worker_id = self.hosting.worker_id(&name);
        spawn_local(async move {
            time::sleep(pause_ms).await;
            let crashed = matches!(self.hosting.phase(&name), Some(Phase::Crashed { .. }));
            if crashed && self.hosting.worker_id(&name) == worker_id {
                self.start_worker(&name);
            }
        });
    }

    /// Terminates a member's Worker, and releases its lock.
    pub(crate) fn release_member(self, name: &str) {
        let host = self.hosting.hosts.try_update_value(|hosts| hosts.remove(name)).flatten();
        drop(host);
        self.hosting.lifecycles.update(|lifecycles| drop(lifecycles.remove(name)));
        self.hosting.reports.update(|reports| drop(reports.remove(name)));
        self.reroute();
        self.broadcast(&TabMessage::Changed);
        spawn_local(self.refresh_locks());
    }

    /// The button `Stop`: shuts a member down gracefully.
    pub(crate) fn stop(self, name: &str) {
        let name = name.to_owned();
        spawn_local(async move { self.leave(&name).await });
    }

    /// The button `Crash`: kills a member without a shutdown. Its Worker is terminated too, unless
    /// the Worker holds the data in memory.
    pub(crate) fn crash(self, name: &str) {
        self.lesson_facts.count("crashes");
        if self.hosting.lifecycle_untracked(name).is_some_and(|lifecycle| lifecycle.in_memory()) {
            self.hosting.send_to_worker(name, &ToWorker::Crash);
        } else {
            self.apply_event(name, MemberEvent::Killed);
            spawn_local(self.unlink_killed(name.into()));
        }
    }

    /// Ends the links to a killed member, whose ports stay open in some browsers. Its peers would
    /// otherwise tell other pages that they reach it. Their election timers run out first.
    async fn unlink_killed(self, name: String) {
        const DELAY_MS: u32 = 3000;
        time::sleep(DELAY_MS).await;
        if self.hosting.phase(&name) == Some(Phase::Killed) {
            for host in self.hosting.hosts.read_value().values().filter(|host| host.is_started) {
                host.worker.iter().for_each(|worker| worker.unlink(&name));
            }
        }
    }

    /// The button `Restart`: resumes a member that is paused, and starts others again.
    pub(crate) fn restart(self, name: &str) {
        if self.hosting.phase(name) == Some(Phase::Paused) {
            // Give it new ports, because pausing has closed the old ones.
            self.give_ports(name);
            self.hosting.send_to_worker(name, &ToWorker::Resume);
            self.apply_event(name, MemberEvent::Resumed);
            self.experiments.apply_to(name);
        } else {
            self.start_worker(name);
        }
    }

    /// Asks a member to shut down gracefully, and waits for that or for a timeout.
    async fn leave(self, name: &str) {
        let Some(lifecycle) = self.hosting.lifecycle_untracked(name) else { return };
        if !lifecycle.runs() {
            self.apply_event(name, MemberEvent::Left);
            return;
        }
        let worker_id = self.hosting.worker_id(name);
        let message = if lifecycle.in_memory() { ToWorker::Pause } else { ToWorker::Stop };
        self.hosting.send_to_worker(name, &message);
        self.apply_event(name, MemberEvent::LeaveRequested);
        self.hosting.wait_until_left(name).await;
        if self.hosting.phase(name) == Some(Phase::Leaving)
            && self.hosting.worker_id(name) == worker_id
        {
            // The shutdown has timed out. Terminate the Worker anyway, since the log is crash-safe.
            // But keep an in-memory member running, because it would lose its data.
            let event =
                if lifecycle.in_memory() { MemberEvent::Resumed } else { MemberEvent::Left };
            self.apply_event(name, event);
        }
    }

    /// Hands a member over to another tab: shuts it down, terminates its Worker, and releases its
    /// lock.
    pub(crate) fn hand_over(self, name: String) {
        spawn_local(async move {
            // Data in memory cannot move, and a member that is leaving has been asked already.
            let can_move = |state: Lifecycle| !state.in_memory() && state.phase != Phase::Leaving;
            // A frozen page gets the first answer late, when the other tab may be closed.
            let lock = self.lock_name(&name);
            if locks::is_awaited(&lock).await
                && locks::is_awaited(&lock).await
                && self.hosting.lifecycle_untracked(&name).is_some_and(can_move)
            {
                self.leave(&name).await;
                self.release_member(&name);
            }
        });
    }

    /// Terminates all members of this page at once. Returns their last lifecycles.
    pub(crate) fn release_all_members(self) -> LiteMap<String, Lifecycle> {
        let hosts = self.hosting.hosts.try_update_value(std::mem::take);
        drop(hosts);
        self.hosting.reports.update(LiteMap::clear);
        let lifecycles = self.hosting.lifecycles.try_update(std::mem::take).unwrap_or_default();
        self.reroute();
        lifecycles
    }

    /// Reacquires the members that the page had before it was hidden, if their locks are free.
    pub(crate) fn reacquire_members(self, before: LiteMap<String, Lifecycle>) {
        for (name, lifecycle) in before {
            if lifecycle.in_memory() {
                continue;
            }
            spawn_local(async move {
                let lock = locks::acquire(&self.lock_name(&name), LOCK_WAIT_MS, &|| false).await;
                let Some(lock) = lock else { return };
                let held = if lifecycle.can_restart() { lifecycle } else { Lifecycle::default() };
                self.add_host(name, Some(lock), held);
                self.reconcile_members().await;
            });
        }
    }

    /// Records that no cluster owns the name any more.
    pub(crate) fn unbind(self) {
        self.relay.binding.set(Binding::Free);
    }
}

const INSECURE: &str = "Browsers allow files and locks only on secure pages. Open it on the \
     machine where the hub runs, at its 127.0.0.1 address, or serve it over https. As a console \
     it works here, too.";
