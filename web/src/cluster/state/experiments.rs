//! Experiments with the members of this page: recording their messages, injecting faults into the
//! links between them, and freezing them. The Workers' scripts implement this, so the members' own
//! code is unaware of it.

use std::collections::BTreeSet;

use api::report::MessageKind;
use leptos::prelude::*;

use crate::browser::worker::{Reported, ToWorker};
use crate::cluster::rules::flight::RecordedMessage;
use crate::cluster::rules::scene::{Fault, FaultKind};
use crate::cluster::rules::timers::Timers;
use crate::cluster::state::members::MemberTable;
use crate::page::state::hosting::Hosting;

/// The most members whose names are remembered: those of a full cluster.
const NAMES_MAX: usize = api::limits::MEMBERS;

type OnMessage = Box<dyn Fn(RecordedMessage)>;

/// The frozen members of this page, and the faults of links. Copies share the same state.
#[derive(Clone, Copy)]
pub(crate) struct Experiments {
    hosting: Hosting,
    members: MemberTable,
    pub(crate) frozen: RwSignal<BTreeSet<String>>,
    pub(crate) faults: RwSignal<Vec<Fault>>,
    pub(crate) timers: StoredValue<Timers>,
    reported: StoredValue<Reported>,
    /// The raft ids and names in recorded messages, the newest last.
    names: StoredValue<Vec<(u64, String)>>,
    /// Receives the messages of this page's members.
    listener: StoredValue<Option<OnMessage>, LocalStorage>,
}

impl Experiments {
    pub(crate) fn new(hosting: Hosting, members: MemberTable) -> Self {
        Self {
            hosting,
            members,
            frozen: RwSignal::default(),
            faults: RwSignal::default(),
            timers: StoredValue::default(),
            reported: StoredValue::default(),
            names: StoredValue::default(),
            listener: StoredValue::default(),
        }
    }

    /// Sets the listener for messages that this page's members send or receive.
    pub(crate) fn on_message(self, listener: OnMessage) {
        self.listener.set_value(Some(listener));
    }

    /// Chooses the messages that the listener gets.
    pub(crate) fn watch_messages(self, reported: Reported) {
        self.reported.set_value(reported);
        self.timers.set_value(Timers::default());
        for name in self.hosting.hosted() {
            self.hosting.send_to_worker(&name, &ToWorker::Watch(reported));
        }
    }

    pub(crate) fn freeze(self, name: &str, frozen: bool) {
        self.hosting.send_to_worker(name, if frozen { &ToWorker::Freeze } else { &ToWorker::Thaw });
        self.timers.update_value(|timers| timers.forget(name));
        self.frozen.update(|all| {
            if frozen {
                all.insert(name.into());
            } else {
                all.remove(name);
            }
        });
    }

    pub(crate) fn is_frozen(self, name: &str) -> bool {
        self.frozen.with_untracked(|frozen| frozen.contains(name))
    }

    /// Sets the fault of the link between two members, or removes it.
    pub(crate) fn set_fault(self, a: &str, b: &str, kind: Option<FaultKind>) {
        self.faults.update(|faults| {
            faults.retain(|fault| !fault.is_between(a, b));
            faults.extend(kind.map(|kind| Fault { between: (a.into(), b.into()), kind }));
        });
        for name in [a, b] {
            self.send_faults(name);
        }
    }

    /// Removes all faults of links, and thaws all members of this page.
    pub(crate) fn heal(self) {
        for fault in self.faults.get_untracked() {
            self.set_fault(&fault.between.0, &fault.between.1, None);
        }
        for name in self.frozen.get_untracked() {
            self.freeze(&name, false);
        }
    }

    fn is_cut(self, a: &str, b: &str) -> bool {
        let cuts = |fault: &Fault| fault.kind == FaultKind::Cut && fault.is_between(a, b);
        self.faults.with_untracked(|faults| faults.iter().any(cuts))
    }

    /// Whether a link can get a fault: one of its ends has to be in this page.
    pub(crate) fn can_inject_fault(self, a: &str, b: &str) -> bool {
        self.hosting
            .lifecycles
            .with(|lifecycles| lifecycles.contains_key(a) || lifecycles.contains_key(b))
    }

    /// Sends the current recording and fault settings to a newly started member, and marks it as
    /// not frozen.
    pub(crate) fn apply_to(self, name: &str) {
        self.frozen.update(|frozen| frozen.retain(|other| other != name));
        self.timers.update_value(|timers| timers.forget(name));
        if self.reported.get_value() != Reported::Nothing {
            self.hosting.send_to_worker(name, &ToWorker::Watch(self.reported.get_value()));
        }
        if self.faults.with_untracked(|faults| !faults.is_empty()) {
            self.send_faults(name);
        }
    }

    /// Sends a member the faults that it has to inject. Only one end of a link injects a fault, in
    /// both directions: the first end of `between` that runs in this page.
    fn send_faults(self, name: &str) {
        let hosted = self.hosting.hosted();
        let own = |fault: &Fault| {
            let (a, b) = &fault.between;
            let (first, other) = if hosted.contains(a) { (a, b) } else { (b, a) };
            (first == name).then(|| (self.frame_names(other), fault.kind))
        };
        let faults = self.faults.with_untracked(|all| all.iter().filter_map(own).collect());
        self.hosting.send_to_worker(name, &ToWorker::SetFaults(faults));
    }

    /// The addresses by which peers refer to a member: its name before their handshake, and `#<raft
    /// id>` afterwards.
    fn frame_names(self, name: &str) -> Vec<String> {
        let mut names = vec![name.to_owned()];
        names.extend(self.members.raft_id_of(name).map(|id| format!("#{id}")));
        names
    }

    /// The name of a member, also if it has just gone. The Workers of a hidden page report the last
    /// heartbeats of a leader only with the election that follows its loss.
    fn name_of(self, raft_id: u64) -> Option<String> {
        let mut names = self.names.write_value();
        let known = names.iter().position(|(id, _)| *id == raft_id).map(|at| names.remove(at).1);
        let name = self.members.name_of(raft_id).or(known)?;
        if names.len() == NAMES_MAX {
            names.remove(0);
        }
        names.push((raft_id, name.clone()));
        Some(name)
    }

    /// Passes the messages that `reporter` has recorded to the listener.
    pub(crate) fn handle_recorded_messages(
        self,
        reporter: &str,
        messages: Vec<(String, String, MessageKind, f64)>,
    ) {
        let hosted = self.hosting.hosted();
        let name = |frame_name: &str| match frame_name.strip_prefix('#') {
            Some(id) => id.parse().ok().and_then(|id| self.name_of(id)),
            None => Some(frame_name.to_owned()),
        };
        for (from, to, kind, at) in messages {
            let (Some(from), Some(to)) = (name(&from), name(&to)) else { continue };
            let recorded = RecordedMessage { from, to, kind, at };
            // A Worker records a message before it drops it.
            if recorded.from == reporter || !self.is_cut(&recorded.from, reporter) {
                self.timers.update_value(|timers| timers.record(reporter, &recorded));
            }
            // If both members are in this page, both report the message. Keep only the sender's
            // copy.
            if recorded.from == reporter || !hosted.contains(&recorded.from) {
                self.listener.with_value(|on_message| {
                    if let Some(on_message) = on_message {
                        on_message(recorded);
                    }
                });
            }
        }
    }
}
