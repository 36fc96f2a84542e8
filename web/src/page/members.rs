//! The members of this page: taking their locks, starting and ending their Workers.

use litemap::LiteMap;

use leptos::prelude::*;
use wasm_bindgen_futures::spawn_local;

use super::Page;
use crate::browser::bell::Bell;
use crate::browser::channel::TabMessage;
use crate::browser::locks::{self, Held};
use crate::browser::worker::{Backup, FromWorker, Start, ToWorker, Worker};
use crate::browser::{shared, storage, time, visit};
use crate::rules::lifecycle::{Lifecycle, MemberEvent, Phase, Reaction, Storage};
use crate::rules::plan::{self, Binding, Membership, Verdict};
use crate::rules::source::Source;

/// How long a page waits for a lock that is about to be freed: by a tab that is closing, or that
/// hands the member over.
pub(super) const LOCK_WAIT_MS: u32 = 2000;

/// How long a member may take to leave in order. This is less than [`LOCK_WAIT_MS`], so that a page
/// that waits for the lock still gets it if the Worker hangs.
const LEAVE_MS: u32 = 1500;

/// What this page holds of a member. Dropping it ends the Worker, then frees the lock.
pub(crate) struct Host {
    // Fields are dropped in this order.
    worker: Option<Worker>,
    /// Whether the Worker was told to start the member.
    is_started: bool,
    /// A branch has no lock, because it also runs on insecure pages, which get none.
    _lock: Option<Held>,
    /// The lock by which the other tabs know that the member is at work.
    pub(super) at_work: Option<Held>,
    /// A bell that rings when the member has left.
    leaving: Option<Bell>,
    /// Counts the member's Workers: messages of an older one are ignored.
    run: u32,
}

impl Page {
    /// Takes the members that the address asks for, or says why not. This is done when the page is
    /// loaded, and when another cluster gets the name.
    pub(super) fn start_members(self) {
        if !window().is_secure_context() {
            self.cannot_host.set(Some(INSECURE.into()));
            return;
        }
        let address = self.address();
        if let (Some(member), Some(key)) = (&address.member, &address.join) {
            self.invited.update_value(|keys| drop(keys.insert(member.clone(), key.clone())));
        }
        if address.member.is_none() {
            self.take_joined();
        }
        // A user who goes back to this page does not ask for a member that has moved to another
        // tab.
        let ask = address.member.is_some() && !visit::is_history_navigation();
        for name in address.members() {
            self.taking.update_value(|taking| *taking += 1);
            spawn_local(async move {
                self.take(name, ask).await;
                self.taking.update_value(|taking| *taking -= 1);
                self.reroute();
                // The first reports may have come while the lock was taken.
                self.start_latecomer();
            });
        }
    }

    /// Takes the members that have joined the cluster in this browser.
    fn take_joined(self) {
        spawn_local(async move {
            self.list_directories().await;
            let address = self.address();
            let here =
                self.directories.with_untracked(|all| all.keys().cloned().collect::<Vec<_>>());
            for name in here.into_iter().filter(|name| address.joins(name)) {
                self.take(name, false).await;
            }
        });
    }

    /// Starts the only member of a branch. If it runs already, it is replaced.
    pub(super) fn start_branch(self, name: &str, backup: Option<&[u8]>, in_memory: bool) {
        self.terminate_worker(name);
        self.unbind();
        self.backup.set_value(backup.map(|bytes| Backup { bytes: bytes.into(), token: None }));
        self.wants_memory.set_value(in_memory);
        self.hold(name.into(), None, Lifecycle::default());
        self.start_worker(name);
    }

    /// The button `Run here`: takes a member, if its lock is free.
    pub(crate) fn run_here(self, name: &str) {
        let name = name.to_owned();
        spawn_local(async move { self.take(name, false).await });
    }

    /// Takes a member's lock, and starts the member if it may run here. If `ask`, the page that
    /// holds the lock is asked to hand the member over.
    pub(super) async fn take(self, name: String, ask: bool) {
        if self.hosts.with_value(|hosts| hosts.contains_key(&name)) {
            return;
        }
        let lock = locks::take(&self.lock_name(&name), LOCK_WAIT_MS);
        if ask {
            self.broadcast(&TabMessage::HandOver(name.clone()));
        }
        if let Some(lock) = lock.await {
            self.hold(name, Some(lock), Lifecycle::default());
            self.consider().await;
        }
        self.refresh_locks().await;
    }

    /// The hub has answered: members that waited for that may start.
    pub(super) fn consider_members(self) {
        spawn_local(async move {
            self.replace_ended().await;
            self.consider().await;
        });
    }

    /// Starts the members that wait for it, or lets go of them. Members that were started before
    /// the hub was reached may turn out to be of another cluster: those are ended, too.
    pub(super) async fn consider(self) {
        self.list_directories().await;
        if self.source == Source::UntrustedHub && self.key.with_value(String::is_empty) {
            let name = format!("kvorum/{}/key", self.address().cluster);
            self.key.set_value(storage::shared_by_tabs(&name, time::secret).await);
        }
        let (binding, directories) =
            (self.binding.get_untracked(), self.directories.get_untracked());
        for name in self.in_phase(&Phase::Held) {
            let address = self.address();
            let asked = address.member.as_ref() == Some(&name) && address.joins(&name);
            let invited = self.invited.with_value(|keys| keys.contains_key(&name));
            let membership =
                (address.member.as_ref() == Some(&name)).then(|| self.membership_of(&name));
            match plan::verdict(&name, &address.initial, binding, &directories, membership) {
                // A member that joins never forms a cluster: the cluster that runs admits it, or
                // not.
                _ if asked || invited => self.start_worker(&name),
                Verdict::Start => self.start_worker(&name),
                Verdict::AwaitHub => {}
                Verdict::Leave => self.terminate_worker(&name),
            }
        }
        for name in self
            .lifecycles
            .with_untracked(|lifecycles| lifecycles.keys().cloned().collect::<Vec<_>>())
        {
            if plan::is_of_other_cluster(&name, binding, &directories) {
                self.terminate_worker(&name);
            }
        }
    }

    /// Whether the cluster has a member of this name already.
    fn membership_of(self, name: &str) -> Membership {
        self.remote.with_untracked(|reports| plan::membership(name, reports.values()))
    }

    /// Starts the member that the address names if it was away when the cluster formed. The reports
    /// of other members tell that.
    pub(super) fn start_latecomer(self) {
        let Some(name) = self.address().member else { return };
        let is_busy = self.taking.get_value() > 0 || self.phase(&name).is_some();
        if is_busy || self.membership_of(&name) != Membership::Free {
            return;
        }
        self.taking.update_value(|taking| *taking += 1);
        spawn_local(async move {
            self.take(name, false).await;
            self.taking.update_value(|taking| *taking -= 1);
        });
    }

    /// Lists the directories of the cluster in this browser.
    pub(super) async fn list_directories(self) {
        let listed = storage::list(&self.address().cluster).await;
        self.no_files.set(listed.is_err());
        let listed = listed.unwrap_or_default();
        if self.directories.get_untracked() != listed {
            self.directories.set(listed);
        }
    }

    fn in_phase(self, phase: &Phase) -> Vec<String> {
        self.lifecycles.with_untracked(|lifecycles| {
            let found = lifecycles.iter().filter(|(_, lifecycle)| lifecycle.phase == *phase);
            found.map(|(name, _)| name.clone()).collect()
        })
    }

    /// Keeps a member's lock, and creates its Worker. The Worker loads its module while the page
    /// finds out whether the member may start.
    fn hold(self, name: String, lock: Option<Held>, lifecycle: Lifecycle) {
        let host = Host {
            worker: None,
            is_started: false,
            _lock: lock,
            at_work: None,
            leaving: None,
            run: 0,
        };
        self.hosts.update_value(|hosts| drop(hosts.insert(name.clone(), host)));
        self.lifecycles.update(|lifecycles| drop(lifecycles.insert(name.clone(), lifecycle)));
        self.load_worker(&name);
    }

    fn load_worker(self, name: &str) {
        self.end_worker(name);
        let Some(run) = self.run_of(name) else { return };
        let (page, owner) = (self, name.to_owned());
        let on_message = move |from| page.handle_member(&owner, run, from);
        match Worker::new(&format!("{} {name}", self.address().cluster), on_message) {
            Ok(worker) => self.hosts.update_value(|hosts| {
                if let Some(host) = hosts.get_mut(name) {
                    host.worker = Some(worker);
                }
            }),
            Err(reason) => self.happen(name, MemberEvent::Crashed(reason)),
        }
    }

    fn start_worker(self, name: &str) {
        let loads = |hosts: &LiteMap<String, Host>| {
            hosts.get(name).is_some_and(|host| host.worker.is_some() && !host.is_started)
        };
        if !self.hosts.with_value(loads) {
            self.load_worker(name);
        }
        let address = self.address();
        let within = !self.source.is_reached_by_others();
        let invitation = self.invited.with_value(|keys| keys.get(name).cloned());
        let joins = invitation.is_some() || address.joins(name);
        let is_initial = address.initial.iter().any(|initial| initial == name);
        let start = ToWorker::Start(Start {
            cluster: address.cluster,
            member: name.into(),
            members: if joins { vec![name.into()] } else { address.initial },
            joins,
            invitation: invitation.unwrap_or_default(),
            // A member that replaces an initial one is permanent.
            permanent: is_initial,
            key: self.key.get_value(),
            relay: if within { String::new() } else { self.relay_url() },
            build: self.build(),
            backup: self.backup.get_value().filter(|_| !joins),
            archives: self.archives(),
            is_branch: self.source == Source::Branch,
            in_memory: self.wants_memory.get_value(),
        });
        let started = self.hosts.try_update_value(|hosts| {
            let host = hosts.get_mut(name)?;
            host.is_started = host.worker.is_some();
            host.worker.as_ref()?.send(&start);
            Some(())
        });
        if started.flatten().is_some() {
            self.give_ports(name);
            self.happen(name, MemberEvent::Started);
            self.set_stage(name);
        }
    }

    /// Gives a Worker new ports: to the relay in this browser, if the page has no hub, and to the
    /// other members of this page.
    fn give_ports(self, name: &str) {
        let within = self.source == Source::Static;
        let port = if within { shared::port(&self.secret.get_value()) } else { None };
        self.hosts.with_value(|hosts| {
            let Some(worker) = hosts.get(name).and_then(|host| host.worker.as_ref()) else {
                return;
            };
            if let Some(port) = port {
                worker.give_relay(&port);
            }
            for (other, host) in hosts.iter().filter(|(other, _)| *other != name) {
                if let Some(peer) = host.worker.as_ref().filter(|_| host.is_started) {
                    Worker::link((worker, name), (peer, other));
                }
            }
        });
    }

    /// Handles a message from a Worker.
    fn handle_member(self, name: &str, run: u32, from: FromWorker) {
        if self.hosts.with_value(|hosts| hosts.get(name).is_none_or(|host| host.run != run)) {
            return;
        }
        match from {
            FromWorker::Report(report) => {
                self.learn_cluster(report.cluster);
                self.local.update(|reports| drop(reports.insert(name.into(), report)));
                self.happen(name, MemberEvent::Reported);
                self.reroute();
            }
            FromWorker::Server { session, body } => self.member_answered(name, session, &body),
            FromWorker::Formed(cluster) => {
                self.chosen_backup.set_value(None);
                self.backup.set_value(None);
                self.learn_cluster(Some(cluster));
                spawn_local(self.list_directories());
                if self.archives() {
                    self.send_to_worker(name, &ToWorker::Archive(true));
                }
            }
            FromWorker::Storage(storage) => {
                if storage == Storage::Files {
                    self.stores_here();
                }
                self.happen(name, MemberEvent::Stores(storage));
            }
            FromWorker::RecordedMessage(messages) => self.saw(name, messages),
            FromWorker::Left => self.happen(name, MemberEvent::Left),
            FromWorker::Paused => {
                self.local.update(|reports| drop(reports.remove(name)));
                self.happen(name, MemberEvent::Paused);
            }
            FromWorker::Halted(reason) => self.happen(name, MemberEvent::Halted(reason)),
            FromWorker::Failed { reason, again } => {
                self.happen(name, MemberEvent::Failed { reason, again });
            }
            FromWorker::Crashed(reason) => self.happen(name, MemberEvent::Crashed(reason)),
        }
    }

    /// Applies an event to the member's state, and does what follows from it.
    fn happen(self, name: &str, happening: MemberEvent) {
        let Some(mut lifecycle) = self.lifecycle_untracked(name) else { return };
        let before = lifecycle.clone();
        let duty = lifecycle.after(time::now_ms() as u64, happening);
        if lifecycle != before {
            self.lifecycles.update(|lifecycles| drop(lifecycles.insert(name.into(), lifecycle)));
        }
        self.update_work_lock(name, before.at_work());
        if before.phase == Phase::Leaving && self.phase(name) != Some(Phase::Leaving) {
            self.has_left(name);
        }
        match duty {
            Reaction::None => {}
            Reaction::End => self.end_worker(name),
            Reaction::StartAfter(pause_ms) => {
                self.end_worker(name);
                self.start_after(name.to_owned(), pause_ms);
            }
        }
        self.reroute();
    }

    fn start_after(self, name: String, pause_ms: u32) {
        let run = self.run_of(&name);
        spawn_local(async move {
            time::sleep(pause_ms).await;
            let crashed = matches!(self.phase(&name), Some(Phase::Crashed { .. }));
            if crashed && self.run_of(&name) == run {
                self.start_worker(&name);
            }
        });
    }

    fn run_of(self, name: &str) -> Option<u32> {
        self.hosts.with_value(|hosts| hosts.get(name).map(|host| host.run))
    }

    fn phase(self, name: &str) -> Option<Phase> {
        self.lifecycles.with_untracked(|lifecycles| {
            lifecycles.get(name).map(|lifecycle| lifecycle.phase.clone())
        })
    }

    fn end_worker(self, name: &str) {
        self.hosts.update_value(|hosts| {
            if let Some(host) = hosts.get_mut(name) {
                host.worker = None;
                host.is_started = false;
                host.run += 1;
            }
        });
        self.local.update(|reports| drop(reports.remove(name)));
    }

    /// Ends the Worker and frees the lock.
    pub(super) fn terminate_worker(self, name: &str) {
        let host = self.hosts.try_update_value(|hosts| hosts.remove(name)).flatten();
        drop(host);
        self.lifecycles.update(|lifecycles| drop(lifecycles.remove(name)));
        self.local.update(|reports| drop(reports.remove(name)));
        self.reroute();
        self.broadcast(&TabMessage::Changed);
        spawn_local(self.refresh_locks());
    }

    /// The button `Stop`: has a member leave.
    pub(crate) fn stop(self, name: &str) {
        let name = name.to_owned();
        spawn_local(async move { self.leave(&name).await });
    }

    /// The button `Crash`: ends the member in the middle of its work, and its Worker with it,
    /// unless this one has the data in its memory.
    pub(crate) fn crash(self, name: &str) {
        if self.lifecycle_untracked(name).is_some_and(|lifecycle| lifecycle.in_memory()) {
            self.send_to_worker(name, &ToWorker::Crash);
        } else {
            self.happen(name, MemberEvent::Killed);
        }
    }

    /// The button `Restart`: resumes a member that is paused, and starts others again.
    pub(crate) fn restart(self, name: &str) {
        if self.phase(name) == Some(Phase::Paused) {
            // Its ports were closed when it paused.
            self.give_ports(name);
            self.send_to_worker(name, &ToWorker::Resume);
            self.happen(name, MemberEvent::Resumed);
            self.set_stage(name);
        } else {
            self.start_worker(name);
        }
    }

    /// Asks a member to leave in order and waits until it has, or has taken too long.
    async fn leave(self, name: &str) {
        let Some(lifecycle) = self.lifecycle_untracked(name) else { return };
        if !lifecycle.runs() {
            self.happen(name, MemberEvent::Left);
            return;
        }
        let run = self.run_of(name);
        let message = if lifecycle.in_memory() { ToWorker::Pause } else { ToWorker::Stop };
        self.send_to_worker(name, &message);
        self.happen(name, MemberEvent::Asked);
        self.leaving(name).await;
        if self.phase(name) == Some(Phase::Leaving) && self.run_of(name) == run {
            // A Worker that does not answer is ended all the same: the log survives that. A member
            // in memory goes on, because ending it would lose its data.
            let late = if lifecycle.in_memory() { MemberEvent::Resumed } else { MemberEvent::Left };
            self.happen(name, late);
        }
    }

    /// A member has left, or has given that up: wakes those who wait for it. A bell rings when it
    /// is dropped.
    fn has_left(self, name: &str) {
        self.hosts.update_value(|hosts| {
            if let Some(host) = hosts.get_mut(name) {
                host.leaving = None;
            }
        });
    }

    /// Waits until a member has left, but at most `LEAVE_MS`.
    async fn leaving(self, name: &str) {
        let left = self.hosts.try_update_value(|hosts| {
            let bell = hosts.get_mut(name)?.leaving.get_or_insert_with(Bell::new);
            Some(bell.rings_within(LEAVE_MS))
        });
        if let Some(left) = left.flatten() {
            left.await;
        }
    }

    fn lifecycle_untracked(self, name: &str) -> Option<Lifecycle> {
        self.lifecycles.with_untracked(|lifecycles| lifecycles.get(name).cloned())
    }

    /// Sends a message to a member's Worker, if there is one.
    pub(super) fn send_to_worker(self, name: &str, message: &ToWorker) {
        self.hosts.with_value(|hosts| {
            if let Some(worker) = hosts.get(name).and_then(|host| host.worker.as_ref()) {
                worker.send(message);
            }
        });
    }

    /// Hands a member over to another tab: the member leaves in order, its Worker ends, and then
    /// the lock is free.
    pub(super) fn hand_over(self, name: String) {
        // A member in memory cannot move.
        if self.lifecycle_untracked(&name).is_none_or(|lifecycle| lifecycle.in_memory()) {
            return;
        }
        spawn_local(async move {
            // The request may be old: its sender may have given up while this page was frozen.
            if !locks::is_awaited(&self.lock_name(&name)).await {
                return;
            }
            if self.lifecycle_untracked(&name).is_some_and(|lifecycle| lifecycle.runs()) {
                self.leave(&name).await;
            }
            self.terminate_worker(&name);
        });
    }

    /// Ends all members of this page at once. Returns the state in which each of them was.
    pub(super) fn terminate_all_workers(self) -> LiteMap<String, Lifecycle> {
        let hosts = self.hosts.try_update_value(std::mem::take);
        drop(hosts);
        self.local.update(LiteMap::clear);
        let lifecycles = self.lifecycles.try_update(std::mem::take).unwrap_or_default();
        self.reroute();
        lifecycles
    }

    /// The page is shown again: takes the members that it had, if they are still free.
    pub(super) fn take_again(self, before: LiteMap<String, Lifecycle>) {
        for (name, lifecycle) in before {
            if lifecycle.in_memory() {
                continue;
            }
            spawn_local(async move {
                let Some(lock) = locks::take(&self.lock_name(&name), LOCK_WAIT_MS).await else {
                    return;
                };
                let held = if lifecycle.can_restart() { lifecycle } else { Lifecycle::default() };
                self.hold(name, Some(lock), held);
                self.consider().await;
            });
        }
    }

    /// The boots of this page's members, by which the hub knows them from others.
    pub(super) fn hosted_boots(self) -> Vec<(String, api::identity::Boot)> {
        self.local.with_untracked(|reports| {
            reports.iter().map(|(name, report)| (name.clone(), report.boot)).collect()
        })
    }

    /// Notes that no cluster owns the name any more.
    pub(super) fn unbind(self) {
        self.binding.set(Binding::Free);
    }
}

const INSECURE: &str = "Browsers give files and locks to secure pages only. Open it on the machine \
    where the hub runs, at its 127.0.0.1 address, or serve it over https. As a console it works \
    here, too.";
