//! The simulated cluster, its invariants, and its clients. A *link* is the connection between two
//! members, and a *frame* is a network message on it.

use std::collections::BTreeMap;

use api::Bytes;
use api::frame::{Frame, PeerBody};
use api::kv::{DeleteRangeRequest, PutRequest, RangeRequest};
use api::report::{self, EntryReport, MessageKind};
use api::session::{Answer, Call, ClientMessage, Request, ServerMessage};
use kvorum_web::cluster::rules::scene::{
    Fault, FaultKind, Log, Member, Message, ProcessState, Role,
};
use node::testing;
use sim::host_fault::HostFault;
use sim::invariants::strict_serializability::History;
use sim::invariants::{Invariants, Violation};
use sim::net::{self, Filter, FrameFault};
use sim::{Cluster, Links, Settings};
use storage::Crash;

use crate::recording::{Detail, Entry, Flight, MemberSample};
use crate::script::{Action, LinkCondition, MemberId, Operation, Rule, Script};
use crate::sentences::without_suffix;
use crate::story::Story;

/// The latency between members, which is long enough to be visible in slow motion.
const LATENCY_MS: u64 = 20;

/// The milliseconds that a disk takes to sync.
const SYNC_MS: u64 = 10;

/// The additional latency of a slow link.
const SLOW_LINK_DELAY_MS: u64 = 150;

/// The number of frames out of 1000 that a lossy link loses.
const LOSS_PER_1000: u64 = 333;

/// The number of log entries that are shown.
const SHOWN_ENTRIES: u64 = 12;

/// A simulated cluster and its recording.
pub(crate) struct World {
    cluster: Cluster,
    names: Vec<String>,
    /// The condition of each link that has a fault.
    link_faults: BTreeMap<(MemberId, MemberId), LinkCondition>,
    /// The speed of each changed clock, in percent.
    clocks: BTreeMap<String, u64>,
    invariants: Invariants,
    history: History,
    /// By member: the id of the process to which its clients are connected.
    process_ids: BTreeMap<String, u64>,
    pub(crate) story: Story,
    /// Whether an invariant was violated, which ends the simulation.
    pub(crate) is_over: bool,
}

impl World {
    /// A cluster whose members have just started.
    pub(crate) fn new(script: &Script) -> Self {
        let settings = Settings {
            seed: script.seed,
            latency_ms: LATENCY_MS,
            sync_ms: SYNC_MS,
            links: Links::Direct,
            ..Settings::default()
        };
        let mut cluster = Cluster::new(settings);
        cluster.flights = Some(Vec::new());
        let names: Vec<String> = (1..=script.members).map(|number| number.to_string()).collect();
        for name in &names {
            cluster.add(name, name, "lab", "lab", &names);
        }
        let mut world = Self {
            cluster,
            names: names.clone(),
            link_faults: BTreeMap::new(),
            clocks: BTreeMap::new(),
            invariants: Invariants::default(),
            history: History::default(),
            process_ids: BTreeMap::new(),
            story: Story::default(),
            is_over: false,
        };
        for name in &names {
            // Ignore the result: a start on an empty directory cannot fail.
            let _ = world.cluster.start(name);
        }
        world.check_step();
        world
    }

    /// Virtual milliseconds since the beginning.
    pub(crate) fn now(&self) -> u64 {
        self.cluster.now()
    }

    /// Runs the next event, if it is not later than `until`. Otherwise advances the time to
    /// `until`. Returns whether there was an event.
    pub(crate) fn step(&mut self, until: u64) -> bool {
        if self.is_over {
            return false;
        }
        let happened = self.cluster.step(until);
        match happened {
            true => self.check_step(),
            false => self.cluster.run_until(until),
        }
        happened
    }

    pub(crate) fn act(&mut self, action: &Action) {
        if self.is_over {
            return;
        }
        if !matches!(action, Action::Request(..)) {
            self.story.act(self.now(), action);
        }
        match action {
            Action::Crash(members) => {
                members.iter().for_each(|member| self.crash(&member.to_string()));
            }
            Action::Start(members) => {
                members.iter().for_each(|member| self.start(&member.to_string()));
            }
            Action::Freeze(member) => self.cluster.freeze(&member.to_string()),
            Action::Thaw(member) => self.cluster.thaw(&member.to_string()),
            Action::Link(a, b, condition) => {
                self.link_faults.insert((*a.min(b), *a.max(b)), *condition);
                self.apply_link_faults();
            }
            Action::Isolate(member) => {
                for other in (1..=self.names.len() as MemberId).filter(|other| other != member) {
                    let link = (other.min(*member), other.max(*member));
                    self.link_faults.insert(link, LinkCondition::Cut);
                }
                self.apply_link_faults();
            }
            Action::Part(side) => {
                let count = self.names.len() as MemberId;
                let pairs = (1..=count).flat_map(|a| (a + 1..=count).map(move |b| (a, b)));
                for pair in pairs {
                    let apart = side.contains(&pair.0) != side.contains(&pair.1);
                    self.link_faults
                        .insert(pair, if apart { LinkCondition::Cut } else { LinkCondition::Good });
                }
                self.apply_link_faults();
            }
            Action::Heal => {
                self.link_faults.clear();
                self.apply_link_faults();
            }
            Action::Clock(member, percent) => {
                self.cluster.set_clock_rate(&member.to_string(), percent * 10);
                self.clocks.insert(member.to_string(), *percent);
            }
            Action::Disk(member, ms) => self.cluster.slow_disk(&member.to_string(), Some(*ms)),
            Action::Request(member, operation) => self.send_request(*member, operation),
            Action::Break(rule) => self.cluster.set_host_fault(rule.map(Rule::fault)),
        }
        self.cluster.touched.extend(self.names.iter().cloned());
        self.check_step();
    }

    fn crash(&mut self, name: &str) {
        self.cluster.crash(name, Crash::Lose);
        self.forget_client(name);
    }

    fn start(&mut self, name: &str) {
        if self.cluster.is_running(name) {
            return;
        }
        if let Err(error) = self.cluster.start(name) {
            self.story.start_failed(self.cluster.now(), name, &error);
        }
    }

    /// Applies the conditions of the links to the network, and records them.
    fn apply_link_faults(&mut self) {
        self.link_faults.retain(|_, condition| *condition != LinkCondition::Good);
        self.cluster.net.clear();
        for ((a, b), condition) in &self.link_faults {
            let fault = match condition {
                LinkCondition::Cut => FrameFault::Drop,
                LinkCondition::Lossy => FrameFault::Lose(LOSS_PER_1000),
                LinkCondition::Slow | LinkCondition::Good => FrameFault::Delay(SLOW_LINK_DELAY_MS),
            };
            for (from, to) in [(a, b), (b, a)] {
                let (from, to) = (Some(from.to_string()), Some(to.to_string()));
                self.cluster.net.rule(Filter { from, to, kinds: Vec::new() }, fault);
            }
        }
        let fault = |((a, b), condition): (&(MemberId, MemberId), &LinkCondition)| {
            let kind = match condition {
                LinkCondition::Good => return None,
                LinkCondition::Slow => FaultKind::Slow,
                LinkCondition::Lossy => FaultKind::Lossy,
                LinkCondition::Cut => FaultKind::Cut,
            };
            Some(Fault { between: (a.to_string(), b.to_string()), kind })
        };
        let faults = self.link_faults.iter().filter_map(fault);
        self.story.recording.faults(self.cluster.now(), faults.collect());
    }

    /// Sends a request of a client. Each write is unique, so that its log entry can be found: the
    /// value, or the end of the range, has a hidden suffix with the request id.
    fn send_request(&mut self, member: MemberId, operation: &Operation) {
        let (name, id) = (&member.to_string(), self.history.next());
        let request = match operation {
            Operation::Put(key, value) => Request::Put(PutRequest {
                key: Bytes::copy_from_slice(key.as_bytes()),
                value: format!("{value}\0{id}").into(),
                ..PutRequest::default()
            }),
            Operation::Delete(key) => Request::DeleteRange(DeleteRangeRequest {
                key: Bytes::copy_from_slice(key.as_bytes()),
                range_end: format!("{key}\0{id}").into(),
                prev_kv: false,
            }),
            Operation::Get(key, serializable) => Request::Range(RangeRequest {
                key: Bytes::copy_from_slice(key.as_bytes()),
                serializable: *serializable,
                ..RangeRequest::default()
            }),
        };
        self.history.invoke(name, request.clone(), &self.invariants.truth);
        self.story.request(self.cluster.now(), member, operation, id);
        if !self.cluster.send_message(name, &ClientMessage::Request(Call::new(id, request))) {
            self.story.unreachable(self.cluster.now(), member, id);
            self.history.lost(name);
        }
    }

    fn forget_client(&mut self, name: &str) {
        self.history.lost(name);
        self.process_ids.remove(name);
    }

    /// Checks and records all changes of the last step.
    fn check_step(&mut self) {
        let now = self.now();
        let touched = self.cluster.touched.clone();
        let mut check = self.invariants.check_cluster(&mut self.cluster, &self.history, None);
        for flight in self.cluster.flights.as_mut().map(std::mem::take).unwrap_or_default() {
            self.record_frame(flight);
        }
        for name in touched {
            let member = self.member(&name);
            let durable = self.names.iter().map(|name| self.cluster.durable_index(name));
            self.story.record_member(now, member, &durable.collect::<Vec<_>>());
            // If the member has stopped or restarted, its clients' requests get no answer.
            match self.cluster.process_id(&name) {
                Some(process_id)
                    if self.process_ids.insert(name.clone(), process_id) != Some(process_id) =>
                {
                    self.history.lost(&name);
                }
                None => self.forget_client(&name),
                Some(_) => {}
            }
        }
        for (name, message) in std::mem::take(&mut self.cluster.replies) {
            let ServerMessage::Response(Answer { id, result }) = message else { continue };
            self.story.answered(now, &name, id, &result);
            let answer = self.history.answered(&name, id, result, &self.invariants.truth);
            check = check.and(answer);
        }
        if let Err(Violation { property, text }) = check {
            self.is_over = true;
            self.story.broken(now, property, &text);
        }
    }

    fn record_frame(&mut self, flight: net::Flight) {
        let net::Flight { sent, arrives, from, to, bytes } = flight;
        let Ok(Frame::Peer { route, body }) = Frame::decode(&bytes) else { return };
        let body = self.cluster.trace.keyring.open(&route, body);
        let Ok(body) = PeerBody::decode(&body) else { return };
        if let PeerBody::Raft(messages) = &body {
            for message in messages.iter().filter_map(|message| testing::read_message(message)) {
                self.story.message(sent, (&from, &to), &message);
            }
        }
        let message = Message { id: 0, from, to, kind: kind(&body), progress: 0.0 };
        let (lost, arrives) = (arrives.is_none(), arrives.unwrap_or(sent + LATENCY_MS));
        self.story.recording.message(Flight { message, sent, arrives, lost });
    }

    fn member(&self, name: &str) -> MemberSample {
        let clock = self.clocks.get(name).copied().unwrap_or(100);
        let Some(node) = self.cluster.node(name) else {
            // The member is down: show its last known state, without the unsynced entries.
            let known = self.story.recording.latest(name).cloned().unwrap_or_default();
            let (last, mut detail) = (self.cluster.durable_index(name), known.detail);
            detail.entries.retain(|entry| entry.index <= last);
            detail.leader = None;
            let member = Member {
                name: name.into(),
                process_state: ProcessState::Down,
                term: known.member.term,
                log: Log { last, synced: last, entries: drawn(&detail.entries), ..Log::default() },
                ..Member::default()
            };
            return MemberSample { member, detail };
        };
        let report = self.cluster.report(name).cloned().unwrap_or_default();
        let (role, reason) = match report.role {
            report::Role::Leader => (Role::Leader, None),
            report::Role::Candidate => (Role::Candidate, None),
            report::Role::Follower | report::Role::Waiting { .. } => (Role::Follower, None),
            report::Role::Refused(reason) | report::Role::Halted(reason) => {
                (Role::Follower, Some(reason.text))
            }
        };
        let lifecycle = match (&reason, self.cluster.is_frozen(name)) {
            (Some(_), _) => ProcessState::Down,
            (None, true) => ProcessState::Frozen,
            (None, false) => ProcessState::Up,
        };
        let view = node.log_view().unwrap_or_default();
        let first = view.first.max((view.last + 1).saturating_sub(SHOWN_ENTRIES)).max(1);
        let entries = (first..=view.last).filter_map(|index| {
            let (term, data) = node.entry(index)?;
            let text = testing::request_of(data).map(|(_, request)| text_of(&request));
            Some(Entry { index, term, text: text.unwrap_or_default() })
        });
        let entries: Vec<Entry> = entries.collect();
        let voted_for =
            |name: &&String| view.vote != 0 && self.cluster.raft_id(name) == Some(view.vote);
        let vote = self.names.iter().find(voted_for).cloned();
        let member = Member {
            tab: None,
            name: name.into(),
            role,
            process_state: lifecycle,
            term: report.term,
            revision: report.revision,
            log: Log {
                last: view.last,
                synced: self.cluster.durable_index(name).min(view.last),
                committed: view.committed,
                applied: view.applied,
                entries: drawn(&entries),
            },
        };
        MemberSample {
            member,
            detail: Detail { vote, leader: report.leader, clock, reason, entries },
        }
    }
}

/// The entries as the diagram shows them.
fn drawn(entries: &[Entry]) -> Vec<EntryReport> {
    let mut term_before = None;
    let entry = |&Entry { index, term, ref text }: &Entry| {
        let begins_term = term_before.replace(term) != Some(term);
        let command = match text.split_once('=') {
            Some((key, _)) => format!("put {key}"),
            None if text.is_empty() => if begins_term { "new leader" } else { "setup" }.into(),
            None => text.clone(),
        };
        EntryReport { index, term, command }
    };
    entries.iter().map(entry).collect()
}

/// The kind as which a frame is drawn: that of its most important raft message.
fn kind(body: &PeerBody<'_>) -> MessageKind {
    let PeerBody::Raft(messages) = body else { return MessageKind::Other };
    let kinds = messages.iter().filter_map(|message| testing::read_message(message));
    let kinds = kinds.map(|message| match (message.kind, message.reject) {
        ("heartbeat", _) => MessageKind::Heartbeat,
        ("heartbeat-answer", _) => MessageKind::HeartbeatAnswer,
        ("append", _) => MessageKind::Append,
        ("append-answer", _) => MessageKind::AppendAnswer,
        ("vote" | "prevote", _) => MessageKind::Vote,
        ("vote-answer" | "prevote-answer", false) => MessageKind::VoteGranted,
        ("vote-answer" | "prevote-answer", true) => MessageKind::VoteRefused,
        ("snapshot", _) => MessageKind::Snapshot,
        _ => MessageKind::Other,
    });
    kinds.max().unwrap_or(MessageKind::Other)
}

/// A write as a short text.
fn text_of(request: &Request) -> String {
    match request {
        Request::Put(put) => format!("{}={}", without_suffix(&put.key), without_suffix(&put.value)),
        Request::DeleteRange(delete) => format!("del {}", without_suffix(&delete.key)),
        _ => "…".into(),
    }
}

impl Rule {
    fn fault(self) -> HostFault {
        match self {
            Self::Sync => HostFault::EntriesPersistedEarly,
            Self::Vote => HostFault::VoteForgotten,
            Self::Entry => HostFault::EntryForgotten,
            Self::Disk => HostFault::NoSync,
        }
    }
}
