//! The state of the page, and everything that changes it.
//!
//! ```text
//!              ┌────────────── Page ──────────────┐
//!  Workers ──► │ lifecycles, reports (members.rs) │ ──► signals ──► ui
//!  hub     ──► │ link, presence   (hub.rs)        │
//!  tabs    ──► │ handing over     (tabs.rs)       │
//!              │ requests, watches (requests.rs)  │ ◄── ui
//!              │ the list of keys (keys.rs …)     │
//!              └──────────────────────────────────┘
//! ```
//!
//! [`Page`] is a handle: all copies share the same state. A *report* is the status that a member
//! sends about itself. The logic that needs no browser is in [`rules`](crate::rules).

mod alarms;
mod archive;
mod branch;
mod branch_copy;
mod bulk_undo;
mod compact;
mod deleted;
mod editor;
mod experiments;
mod export;
mod history;
mod hub;
mod import;
mod joining;
mod keys;
mod leases;
mod lesson_facts;
mod locks;
mod login;
mod lost_cluster;
mod members;
mod pager;
mod progress;
mod quota;
mod rebind;
mod requests;
mod restore;
mod rows;
mod sessions;
mod tabs;

use std::collections::BTreeSet;

use litemap::LiteMap;

use api::frame::MemberIdentity;
use api::identity::ClusterId;
use api::maintenance::AlarmMember;
use api::report::MemberReport;
use leptos::prelude::*;
use wasm_bindgen_futures::spawn_local;

use crate::browser::channel::Channel;
use crate::browser::{offline, time, visit};
use crate::rules::address::Address;
use crate::rules::card::{self, Card, Facts, Location, State};
use crate::rules::lifecycle::{Lifecycle, Storage};
use crate::rules::native;
use crate::rules::notice::{self, Notice, Situation};
use crate::rules::plan::{self, Binding, Directories};
use crate::rules::quorum::Quorum;
use crate::rules::quota::StorageEstimate;
use crate::rules::source::Source;
use crate::rules::title::LocalMember;

pub(crate) use alarms::Disarm;
pub(crate) use branch::Branch;
pub(crate) use bulk_undo::{BulkChange, BulkUndo};
pub(crate) use compact::Compact;
pub(crate) use deleted::Deleted;
pub(crate) use editor::Editor;
pub(crate) use export::Export;
pub(crate) use history::History;
pub(crate) use import::Import;
pub(crate) use joining::{InvitationOptions, OpenInvitation};
pub(crate) use keys::Keys;
pub(crate) use leases::{Lease, Leases};
pub(crate) use requests::TIMEOUTS;

/// The state of the page's link (connection) to the hub.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) enum Link {
    #[default]
    Opening,
    Up,
    /// The link was lost, or could not be opened. The page keeps trying.
    Down,
    /// There is no hub, and this browser has no relay for its tabs: this page is on its own.
    Alone,
    /// The hub requires a newer build of the page. The page does not reconnect.
    OldBuild,
}

#[derive(Clone, Copy)]
pub(crate) struct Page {
    address: StoredValue<Address>,
    /// A random secret that is shared only with the hub and this page's Workers.
    secret: StoredValue<String>,
    /// The kind of server that the page comes from.
    pub(crate) source: Source,
    names: Memo<Vec<String>>,
    pub(crate) link: RwSignal<Link>,
    /// The cluster that owns the cluster name, as last reported by the hub.
    pub(crate) binding: RwSignal<Binding>,
    /// Members that are connected to the hub.
    present: RwSignal<LiteMap<String, MemberIdentity>>,
    /// Reports that came through the hub.
    remote_reports: RwSignal<LiteMap<String, MemberReport>>,
    /// Reports of members of this page.
    local_reports: RwSignal<LiteMap<String, MemberReport>>,
    lifecycles: RwSignal<LiteMap<String, Lifecycle>>,
    /// Members whose lock any page of this browser holds.
    locked: RwSignal<BTreeSet<String>>,
    /// Members that this page has seen running in this browser.
    seen_here: StoredValue<BTreeSet<String>>,
    /// The directories in this browser under the cluster's name.
    directories: RwSignal<Directories>,
    /// Whether the browser denies the page access to files.
    is_storage_denied: RwSignal<bool>,
    /// The browser's storage estimate, once a member of this page has files.
    quota: RwSignal<Option<StorageEstimate>>,
    /// Why this page may not run members.
    cannot_host: RwSignal<Option<String>>,
    /// The alarms that a member reported last.
    alarms: RwSignal<Vec<AlarmMember>>,
    /// The `errors` lines of the last Status response. They also describe the archive.
    status_lines: RwSignal<Vec<String>>,
    /// The name of the folder into which this browser's members archive; empty if there is none.
    pub(crate) archive_folder: RwSignal<String>,
    /// Whether members that start here are to keep their data in memory.
    force_memory: StoredValue<bool>,
    /// Incremented whenever requests go to another member or are made as another user, so that
    /// views read again.
    pub(crate) reroutes: RwSignal<u32>,
    /// Whether a member is reachable, judging by the last request.
    pub(crate) is_reachable: RwSignal<bool>,
    pub(crate) has_leader: Memo<bool>,
    /// The etcdctl command that is equivalent to the user's last action, without `etcdctl`.
    pub(crate) command: RwSignal<String>,
    /// The id of the in-memory cluster that was lost when this tab was last reloaded.
    lost_cluster: StoredValue<Option<ClusterId>>,
    /// The members that the user has frozen, and the faults of links.
    pub(crate) experiments: experiments::Experiments,
    pub(crate) login: login::Login,
    /// The keys and request counts that lessons check.
    pub(crate) lesson_facts: lesson_facts::LessonFacts,
    hub: StoredValue<hub::Hub, LocalStorage>,
    hosts: StoredValue<LiteMap<String, members::Host>, LocalStorage>,
    pending_locks: StoredValue<u32>,
    requests: StoredValue<requests::Requests, LocalStorage>,
    member_sessions: StoredValue<sessions::MemberSessions, LocalStorage>,
    channel: StoredValue<Option<Channel>, LocalStorage>,
    pending_rebind: StoredValue<Option<rebind::Resolver>, LocalStorage>,
    /// The invitation keys with which this page's members join, by member name.
    invitation_keys: StoredValue<LiteMap<String, String>>,
    /// The key that hides the cluster's messages from a public hub. All tabs of this browser share
    /// it.
    cluster_key: StoredValue<String>,
    /// Resolves once a restored cluster has formed, or with the reason why a member has failed.
    pending_restore: StoredValue<Option<rebind::Resolver>, LocalStorage>,
    /// The backup from which this page's members start, until their cluster has formed.
    backup: StoredValue<wasm_bindgen::JsValue, LocalStorage>,
}

impl Page {
    /// Opens the page: connects to the hub, then acquires the members that the URL selects. A page
    /// from a server runs no members, and a branch (a local copy of a server's keys) starts its
    /// member later.
    pub(crate) fn open(address: Address, source: Source) -> Self {
        let local = RwSignal::<LiteMap<String, MemberReport>>::default();
        let remote = RwSignal::<LiteMap<String, MemberReport>>::default();
        let knows_leader = |reports: &LiteMap<String, MemberReport>| {
            reports.values().any(|report| report.leader.is_some())
        };
        let initial = address.initial.clone();
        let lifecycles = RwSignal::<LiteMap<String, Lifecycle>>::default();
        let page = Self {
            address: StoredValue::new(address),
            secret: StoredValue::new(time::secret()),
            source,
            names: Memo::new(move |known| {
                let (local, remote, lifecycles) = (local.read(), remote.read(), lifecycles.read());
                let reports: Vec<&MemberReport> = local.values().chain(remote.values()).collect();
                names(source, (&initial, known), &reports, lifecycles.keys())
            }),
            link: RwSignal::default(),
            binding: RwSignal::default(),
            present: RwSignal::default(),
            remote_reports: remote,
            local_reports: local,
            lifecycles,
            locked: RwSignal::default(),
            seen_here: StoredValue::default(),
            directories: RwSignal::default(),
            is_storage_denied: RwSignal::default(),
            quota: RwSignal::default(),
            cannot_host: RwSignal::default(),
            alarms: RwSignal::default(),
            status_lines: RwSignal::default(),
            archive_folder: RwSignal::default(),
            force_memory: StoredValue::default(),
            reroutes: RwSignal::default(),
            is_reachable: RwSignal::default(),
            has_leader: Memo::new(move |_| local.with(knows_leader) || remote.with(knows_leader)),
            command: RwSignal::default(),
            lost_cluster: StoredValue::default(),
            experiments: experiments::Experiments::default(),
            login: login::Login::default(),
            lesson_facts: lesson_facts::LessonFacts::default(),
            hub: StoredValue::new_local(hub::Hub::default()),
            hosts: StoredValue::new_local(LiteMap::new()),
            pending_locks: StoredValue::default(),
            requests: StoredValue::new_local(requests::Requests::default()),
            member_sessions: StoredValue::new_local(sessions::MemberSessions::default()),
            channel: StoredValue::new_local(None),
            pending_rebind: StoredValue::new_local(None),
            invitation_keys: StoredValue::default(),
            cluster_key: StoredValue::default(),
            pending_restore: StoredValue::new_local(None),
            backup: StoredValue::new_local(wasm_bindgen::JsValue::UNDEFINED),
        };
        if source == Source::Branch {
            return page;
        }
        page.handle_page_transitions();
        if source.runs_members() {
            page.track_in_memory_cluster();
        }
        page.load_login();
        page.connect();
        page.watch_alarms();
        if source.runs_members() {
            page.folder_changed();
            page.join_tabs();
            page.watch_locks();
            page.start_members();
        }
        // A service worker would also cache the pages of a server or a hub on the same host.
        if source == Source::Static && !page.address().is_without_hub {
            spawn_local(offline::install());
        }
        page
    }

    pub(crate) fn address(self) -> Address {
        self.address.get_value()
    }

    /// A member's newest report, if it runs.
    pub(crate) fn report(self, name: &str) -> Option<MemberReport> {
        if self.lifecycles.with(|lifecycles| lifecycles.contains_key(name)) {
            return self.local_reports.with(|reports| reports.get(name).cloned());
        }
        self.remote_reports.with(|reports| reports.get(name).cloned())
    }

    /// The state of a member that this page runs.
    pub(crate) fn lifecycle(self, name: &str) -> Option<Lifecycle> {
        self.lifecycles.with(|lifecycles| lifecycles.get(name).cloned())
    }

    pub(crate) fn names(self) -> Vec<String> {
        self.names.get()
    }

    pub(crate) fn card(self, name: &str) -> Card {
        if self.source == Source::Server {
            return self.remote_reports.with(|reports| {
                // The server's relay also passes on the reports of guests.
                let is_voter = |report: &&MemberReport| !report.observers.contains(&report.name);
                native::card(name, reports.values().find(is_voter).or(reports.values().next()))
            });
        }
        let linked_as = self.linked_as(name);
        card::card(&Facts {
            lifecycle: self.lifecycle(name),
            is_locked_elsewhere: self.locked.with(|locked| locked.contains(name)),
            is_connected: self.present.with(|present| present.contains_key(name)),
            linked_as,
            report: self.report(name),
            binding: self.binding.get(),
            belongs_here: self.belongs_here(name),
            is_storage_denied: self.is_storage_denied.get(),
            may_host: self.cannot_host.with(Option::is_none),
        })
    }

    fn linked_as(self, name: &str) -> Option<State> {
        let (local, remote) = (self.local_reports.read(), self.remote_reports.read());
        let reports: Vec<_> = local.values().chain(remote.values()).collect();
        native::linked_as(name, &reports, self.address.with_value(Address::has_other_members))
    }

    /// Whether all members of the cluster are this browser's own. Otherwise its data may be that of
    /// a server, a Durable Object or another person.
    pub(crate) fn is_in_browser(self) -> bool {
        let address = self.address();
        let is_own = |name: &String| {
            let card = self.card(name);
            let runs_here = matches!(card.location, Location::Here | Location::OtherTab);
            if runs_here && self.report(name).is_some() {
                // The member is remembered, because the hub lists it for a moment after its end.
                self.seen_here.update_value(|seen| _ = seen.insert(name.clone()));
            }
            let is_elsewhere = card.location == Location::OtherBrowser || card.state == State::Away;
            !address.joins(name)
                && (!is_elsewhere || self.seen_here.with_value(|seen| seen.contains(name)))
        };
        self.source.runs_members()
            && !address.has_other_members()
            && self.names().iter().all(is_own)
    }

    fn belongs_here(self, name: &str) -> bool {
        let Binding::Bound(cluster) = self.binding.get() else { return false };
        let initial = self.address.with_value(|address| address.initial.clone());
        self.directories.with(|all| plan::belongs_here(name, &initial, cluster, all))
    }

    /// The members that this page runs.
    pub(crate) fn local_members(self) -> Vec<LocalMember> {
        let names =
            self.lifecycles.with(|lifecycles| lifecycles.keys().cloned().collect::<Vec<_>>());
        let here = |name: String| {
            let card = self.card(&name);
            LocalMember { name, text: card.text, leads: card.state == State::Leader }
        };
        names.into_iter().map(here).collect()
    }

    fn cards(self) -> Vec<(String, Card)> {
        self.names().into_iter().map(|name| (name.clone(), self.card(&name))).collect()
    }

    /// The non-voting members, from the report of any member that knows a leader.
    fn observers(self) -> Vec<String> {
        let (local, remote) = (self.local_reports.read(), self.remote_reports.read());
        let found = local.values().chain(remote.values()).find(|report| report.leader.is_some());
        found.map_or_else(Vec::new, |report| report.observers.clone())
    }

    /// Counts the voters, and those that run.
    pub(crate) fn quorum(self) -> Quorum {
        Quorum::of(&self.cards(), &self.observers())
    }

    /// Whether a member has no vote.
    pub(crate) fn is_observer(self, name: &str) -> bool {
        self.observers().iter().any(|observer| observer == name)
    }

    pub(crate) fn notices(self) -> Vec<Notice> {
        let link = self.link.get();
        notice::notices(&Situation {
            is_old_build: link == Link::OldBuild,
            cannot_host: self.cannot_host.get(),
            // The browser asks for permission only if a remote page connects to a hub on this
            // machine.
            asks_for_hub: matches!(link, Link::Opening | Link::Down)
                && self.address().has_own_hub()
                && !visit::is_local(),
            is_hub_down: link == Link::Down,
            is_isolated: link == Link::Alone,
            in_memory: self.in_memory(),
            has_formed: self.cluster_id().is_some(),
            has_older_cluster: self
                .directories
                .with(|all| plan::has_older_cluster(all, self.binding.get())),
            observers: self.observers(),
            cards: self.cards(),
            alarms: self.alarms(),
        })
    }

    /// The reason why a member of this page keeps its data in memory, if any does.
    pub(crate) fn in_memory(self) -> Option<String> {
        self.lifecycles.with(|lifecycles| lifecycles.values().find_map(why_in_memory))
    }

    /// How this browser stores the data of this page's members, as text.
    pub(crate) fn quota(self) -> Option<String> {
        self.quota
            .with(|quota| quota.as_ref().map(StorageEstimate::text))
            .filter(|text| !text.is_empty())
    }

    /// The cluster's id, once it has formed.
    pub(crate) fn cluster_id(self) -> Option<ClusterId> {
        let (local, remote) = (self.local_reports.get(), self.remote_reports.get());
        card::cluster_id(self.binding.get(), local.values().chain(remote.values()))
    }

    /// The newest revision that any member has reported.
    pub(crate) fn revision(self) -> Option<i64> {
        let newest = |signal: RwSignal<LiteMap<String, MemberReport>>| {
            signal.with(|reports| reports.values().map(|r| r.revision).max())
        };
        newest(self.local_reports).max(newest(self.remote_reports))
    }

    /// The name of the member with this raft id, as far as it is known.
    pub(crate) fn name_of(self, raft_id: u64) -> Option<String> {
        let reported = |signal: RwSignal<LiteMap<String, MemberReport>>| {
            signal.with_untracked(|reports| {
                let found = reports.values().find(|r| r.raft.is_some_and(|id| id.0 == raft_id));
                found.map(|report| report.name.clone())
            })
        };
        let present = || {
            self.present.with_untracked(|present| {
                let found = present.values().find(|p| p.formed.is_some_and(|f| f.1.0 == raft_id));
                found.map(|member| member.name.clone())
            })
        };
        reported(self.local_reports).or_else(|| reported(self.remote_reports)).or_else(present)
    }

    fn raft_id_of(self, name: &str) -> Option<u64> {
        let reported = |signal: RwSignal<LiteMap<String, MemberReport>>| {
            signal.with_untracked(|reports| reports.get(name)?.raft.map(|id| id.0))
        };
        let present =
            || self.present.with_untracked(|present| present.get(name)?.formed.map(|f| f.1.0));
        reported(self.local_reports).or_else(|| reported(self.remote_reports)).or_else(present)
    }

    /// A member's name, or its raft id if the name is not known.
    fn display_name(self, raft_id: u64) -> String {
        self.name_of(raft_id).unwrap_or_else(|| format!("{raft_id:x}"))
    }

    /// Records `cluster` as the owner of the cluster name, if the name had no owner.
    fn bind_if_free(self, cluster: Option<ClusterId>) {
        if let (Some(cluster), Binding::Free) = (cluster, self.binding.get_untracked()) {
            self.binding.set(Binding::Bound(cluster));
        }
    }
}

/// The names of the members, taken from the reports of members that know a leader. Without such a
/// report, falls back to the `known` names, then to the `initial` ones. Always includes this page's
/// own members, `here`.
fn names<'a>(
    source: Source,
    (initial, known): (&[String], Option<&Vec<String>>),
    reports: &[&MemberReport],
    here: impl Iterator<Item = &'a String>,
) -> Vec<String> {
    let knows_members =
        |report: &&&MemberReport| source == Source::Server || report.leader.is_some();
    let reported = native::names(reports.iter().filter(knows_members).copied());
    let mut names = match (reported.is_empty(), known, source) {
        (false, ..) => reported,
        (true, Some(known), _) => known.clone(),
        (true, None, Source::Server) => Vec::new(),
        (true, None, _) => initial.to_vec(),
    };
    let more: Vec<String> = here.filter(|name| !names.contains(name)).cloned().collect();
    names.extend(more);
    names
}

fn why_in_memory(lifecycle: &Lifecycle) -> Option<String> {
    match &lifecycle.storage {
        Some(Storage::Memory(why)) => Some(why.clone()),
        _ => None,
    }
}
