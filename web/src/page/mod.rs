//! The state of the page, and everything that changes it.
//!
//! ```text
//!              ┌─────────── Page ───────────┐
//!  Workers ──► │ Hosting    (members.rs)    │ ──► Cluster, Data
//!  hub     ──► │ Relay      (hub.rs)        │
//!              │ Connection (connection.rs) │ ◄─► Keys, with its own state (keys.rs, editor.rs …)
//!              └──────────────┬─────────────┘
//!                             └ ports (sessions.rs) ◄─► the terminal; Health, Space and Access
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
mod connection;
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
mod opened_backup;
mod pager;
mod progress;
mod quota;
mod rebind;
mod restore;
mod routing;
mod rows;
mod sessions;
mod tabs;

use litemap::LiteMap;

use api::identity::ClusterId;
use api::maintenance::AlarmMember;
use api::report::{MemberReport, Role};
use leptos::prelude::*;
use wasm_bindgen_futures::spawn_local;

use self::connection::Carrier as _;
use crate::browser::channel::Channel;
use crate::browser::{offline, visit};
use crate::rules::address::Address;
use crate::rules::card::{self, Card, Facts, Location, State};
use crate::rules::lifecycle::{Lifecycle, Storage};
use crate::rules::native;
use crate::rules::notice::{self, Notice, Situation};
use crate::rules::plan::{self, Binding};
use crate::rules::quorum::Quorum;
use crate::rules::source::Source;
use crate::rules::title::LocalMember;

pub(crate) use alarms::Disarm;
pub(crate) use branch::Branch;
pub(crate) use bulk_undo::{BulkChange, BulkUndo};
pub(crate) use compact::Compact;
pub(crate) use connection::{Connection, TIMEOUTS};
pub(crate) use deleted::Deleted;
pub(crate) use editor::Editor;
pub(crate) use export::Export;
pub(crate) use history::History;
pub(crate) use import::{Import, Preview};
pub(crate) use joining::{InvitationOptions, OpenInvitation};
pub(crate) use keys::Keys;
pub(crate) use leases::{Lease, Leases};
pub(crate) use opened_backup::OpenedBackup;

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
    /// The kind of server that the page comes from.
    pub(crate) source: Source,
    names: Memo<Vec<String>>,
    pub(crate) connection: Connection,
    pub(crate) relay: hub::Relay,
    hosting: members::Hosting,
    restoring: restore::Restoring,
    member_sessions: sessions::MemberSessions,
    pub(crate) alarms: alarms::Alarms,
    pub(crate) quota: quota::Quota,
    /// The members that the user has frozen, and the faults of links.
    pub(crate) experiments: experiments::Experiments,
    /// The keys and request counts that lessons check.
    pub(crate) lesson_facts: lesson_facts::LessonFacts,
    /// The name of the folder into which this browser's members archive; empty if there is none.
    pub(crate) archive_folder: RwSignal<String>,
    /// The id of the in-memory cluster that was lost when this tab was last reloaded.
    lost_cluster: StoredValue<Option<ClusterId>>,
    channel: StoredValue<Option<Channel>, LocalStorage>,
}

impl Page {
    /// Opens the page: connects to the hub, then acquires the members that the URL selects. A page
    /// from a server runs no members, and a branch (a local copy of a server's keys) starts its
    /// member later.
    pub(crate) fn open(address: Address, source: Source) -> Self {
        let (relay, hosting) = (hub::Relay::new(), members::Hosting::default());
        let (local, remote, lifecycles) = (hosting.reports, relay.reports, hosting.lifecycles);
        let knows_leader = |reports: &LiteMap<String, MemberReport>| {
            reports.values().any(|report| report.leader.is_some())
        };
        let initial = address.initial.clone();
        let connection = Connection::new(
            Memo::new(move |_| {
                let (local, remote) = (local.read(), remote.read());
                card::cluster_id(relay.binding.get(), local.values().chain(remote.values()))
            }),
            Memo::new(move |_| local.with(knows_leader) || remote.with(knows_leader)),
        );
        let page = Self {
            address: StoredValue::new(address),
            source,
            names: Memo::new(move |known| {
                let (local, remote, lifecycles) = (local.read(), remote.read(), lifecycles.read());
                let reports: Vec<&MemberReport> = local.values().chain(remote.values()).collect();
                names(source, (&initial, known), &reports, lifecycles.keys())
            }),
            connection,
            relay,
            hosting,
            restoring: restore::Restoring::default(),
            member_sessions: sessions::MemberSessions::default(),
            alarms: alarms::Alarms::new(connection),
            quota: quota::Quota::default(),
            experiments: experiments::Experiments::default(),
            lesson_facts: lesson_facts::LessonFacts::default(),
            archive_folder: RwSignal::default(),
            lost_cluster: StoredValue::default(),
            channel: StoredValue::default(),
        };
        connection.set_carrier(page);
        if source == Source::Branch {
            return page;
        }
        page.handle_page_transitions();
        if source.runs_members() {
            page.track_in_memory_cluster();
        }
        connection.load_login();
        page.connect();
        page.alarms.watch();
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
        if self.hosting.lifecycles.with(|lifecycles| lifecycles.contains_key(name)) {
            return self.hosting.reports.with(|reports| reports.get(name).cloned());
        }
        self.relay.reports.with(|reports| reports.get(name).cloned())
    }

    /// The state of a member that this page runs.
    pub(crate) fn lifecycle(self, name: &str) -> Option<Lifecycle> {
        self.hosting.lifecycles.with(|lifecycles| lifecycles.get(name).cloned())
    }

    pub(crate) fn names(self) -> Vec<String> {
        self.names.get()
    }

    pub(crate) fn card(self, name: &str) -> Card {
        if self.source == Source::Server {
            return self.relay.reports.with(|reports| {
                // The server's relay also passes on the reports of guests.
                let is_voter = |report: &&MemberReport| !report.observers.contains(&report.name);
                native::card(name, reports.values().find(is_voter).or(reports.values().next()))
            });
        }
        let linked_as = self.linked_as(name);
        card::card(&Facts {
            lifecycle: self.lifecycle(name),
            is_locked_elsewhere: self.hosting.locked.with(|locked| locked.contains(name)),
            is_connected: self.relay.present.with(|present| present.contains_key(name)),
            linked_as,
            report: self.report(name),
            binding: self.relay.binding.get(),
            belongs_here: self.belongs_here(name),
            is_storage_denied: self.hosting.is_storage_denied.get(),
            may_host: self.hosting.cannot_host.with(Option::is_none),
        })
    }

    fn linked_as(self, name: &str) -> Option<State> {
        let (local, remote) = (self.hosting.reports.read(), self.relay.reports.read());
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
                self.hosting.seen_here.update_value(|seen| _ = seen.insert(name.clone()));
            }
            let is_elsewhere = card.location == Location::OtherBrowser || card.state == State::Away;
            let was_here = self.hosting.seen_here.with_value(|seen| seen.contains(name));
            match address.joins(name) {
                true => plan::is_added(name) && (runs_here || was_here),
                false => !is_elsewhere || was_here,
            }
        };
        self.source.runs_members()
            && !address.has_other_members()
            && self.names().iter().all(is_own)
    }

    fn belongs_here(self, name: &str) -> bool {
        let Binding::Bound(cluster) = self.relay.binding.get() else { return false };
        let initial = self.address.with_value(|address| address.initial.clone());
        self.hosting.directories.with(|all| plan::belongs_here(name, &initial, cluster, all))
    }

    /// The members that this page runs.
    pub(crate) fn local_members(self) -> Vec<LocalMember> {
        let names = self
            .hosting
            .lifecycles
            .with(|lifecycles| lifecycles.keys().cloned().collect::<Vec<_>>());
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
        let (local, remote) = (self.hosting.reports.read(), self.relay.reports.read());
        let found = local.values().chain(remote.values()).find(|report| report.leader.is_some());
        found.map_or_else(Vec::new, |report| report.observers.clone())
    }

    /// The members according to a leader, each with whether it votes; none without a leader.
    pub(crate) fn roster(self) -> Vec<(String, bool)> {
        let (local, remote) = (self.hosting.reports.read(), self.relay.reports.read());
        let all = local.values().chain(remote.values());
        let leader = all.filter(|report| report.role == Role::Leader).max_by_key(|r| r.term);
        let votes = |name: &String| leader.is_some_and(|report| !report.observers.contains(name));
        native::names(leader.into_iter()).into_iter().map(|n| (n.clone(), votes(&n))).collect()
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
        let link = self.relay.link.get();
        let named = |raised: &AlarmMember| (self.member_name(raised.member_id), raised.alarm());
        notice::notices(&Situation {
            is_old_build: link == Link::OldBuild,
            cannot_host: self.hosting.cannot_host.get(),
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
                .hosting
                .directories
                .with(|all| plan::has_older_cluster(all, self.relay.binding.get())),
            observers: self.observers(),
            cards: self.cards(),
            alarms: self.alarms.raised.with(|alarms| alarms.iter().map(named).collect()),
        })
    }

    /// The reason why a member of this page keeps its data in memory, if any does.
    pub(crate) fn in_memory(self) -> Option<String> {
        self.hosting.lifecycles.with(|lifecycles| lifecycles.values().find_map(why_in_memory))
    }

    /// The cluster's id, once it has formed.
    pub(crate) fn cluster_id(self) -> Option<ClusterId> {
        self.connection.cluster.get()
    }

    /// The newest revision that any member has reported.
    pub(crate) fn revision(self) -> Option<i64> {
        let newest = |signal: RwSignal<LiteMap<String, MemberReport>>| {
            signal.with(|reports| reports.values().map(|r| r.revision).max())
        };
        newest(self.hosting.reports).max(newest(self.relay.reports))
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
            self.relay.present.with_untracked(|present| {
                let found = present.values().find(|p| p.formed.is_some_and(|f| f.1.0 == raft_id));
                found.map(|member| member.name.clone())
            })
        };
        reported(self.hosting.reports).or_else(|| reported(self.relay.reports)).or_else(present)
    }

    fn raft_id_of(self, name: &str) -> Option<u64> {
        let reported = |signal: RwSignal<LiteMap<String, MemberReport>>| {
            signal.with_untracked(|reports| reports.get(name)?.raft.map(|id| id.0))
        };
        let present = || {
            self.relay.present.with_untracked(|present| present.get(name)?.formed.map(|f| f.1.0))
        };
        reported(self.hosting.reports).or_else(|| reported(self.relay.reports)).or_else(present)
    }

    /// Records `cluster` as the owner of the cluster name, if the name had no owner.
    fn bind_if_free(self, cluster: Option<ClusterId>) {
        if let (Some(cluster), Binding::Free) = (cluster, self.relay.binding.get_untracked()) {
            self.relay.binding.set(Binding::Bound(cluster));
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
