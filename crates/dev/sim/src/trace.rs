//! A readable trace of a simulation, with one line for each output of a node. A
//! *frame* is a network message.
//!
//! ```text
//!  TIME MACHINE OUTPUT                TIME in ms since the beginning
//!    12 1     -> 2 hello …          a frame to member 2
//!    12 1     -> 2 append t1 after 1@t1 [2@t1 put a=1] commit 1
//!                                   term 1; the previous entry; the entries; commit index
//!    12 1     persist #3 […]        a batch for the log
//!    13 1     synced #3             the batch is durable
//!    14 1     #2 put ok rev 2       the answer to request 2
//!    14 1     leads t1              a report with a new role, leader or term
//!    15 2     <- gone 1             a message of the relay
//! ```

use std::borrow::Cow;
use std::collections::{BTreeMap, BTreeSet};

use api::Message;
use api::bootstrap::Ballot;
use api::frame::{ClientKind, Frame, Hello, MemberIdentity, PeerBody, Route};
use api::identity::{Formation, InitialMember};
use api::report::{MemberReport, Role};
use api::session::ServerMessage;
use node::{Cipher, Output, testing};
use storage::Job;
use wal::Record;

use crate::net::Label;
use crate::random::Digest;
use crate::request::show_reply;

/// The kinds of lines, which a trace can show or omit.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Kind {
    /// The handshake and the formation of the cluster: hellos, lists of members, and refusals.
    Hello,
    /// Raft's messages, except heartbeats and their answers.
    Raft,
    /// Heartbeats and their answers.
    Heartbeat,
    /// Writes that are forwarded to the leader.
    Forward,
    /// Batches for the log.
    Persist,
    /// Background jobs of the store, such as flushes.
    Job,
    /// Frames from the hub, and registrations at it.
    Hub,
    /// Answers to clients.
    Reply,
    /// Role, leader and term of a member, when they change.
    Role,
}

impl Kind {
    /// The kind with this name in a script.
    #[must_use]
    pub fn named(name: &str) -> Option<Self> {
        Some(match name {
            "hello" => Self::Hello,
            "raft" => Self::Raft,
            "heartbeat" => Self::Heartbeat,
            "forward" => Self::Forward,
            "persist" => Self::Persist,
            "job" => Self::Job,
            "hub" => Self::Hub,
            "reply" => Self::Reply,
            "role" => Self::Role,
            _ => return None,
        })
    }
}

/// The trace of a cluster.
#[derive(Default)]
pub struct Trace {
    shown: BTreeSet<Kind>,
    lines: Vec<String>,
    /// The names of members by raft id.
    names: BTreeMap<u64, String>,
    /// The last role of each machine, as text.
    roles: BTreeMap<String, String>,
    /// The time of the last step, and the number of steps at that time.
    steps: (u64, u64),
    /// The cipher of a private cluster.
    cipher: Option<Cipher>,
    /// The private keys of the members.
    pub keyring: testing::Keyring,
    /// The number of frames between members.
    pub frames: u64,
    /// The number of jobs of each kind.
    pub jobs: BTreeMap<&'static str, u64>,
    /// The last machine that began the final job on a new generation (store file). `vopr` takes
    /// this value to crash the machine at that point.
    pub finishing_generation: Option<String>,
    /// The last machine that began to write a part of a received snapshot. `vopr` takes this value
    /// in the same way.
    pub filling_snapshot: Option<String>,
    /// A hash of all outputs of the nodes and their times.
    digest: Digest,
}

impl Trace {
    /// The trace of a cluster, with its `key` if it is private.
    pub(crate) fn of(key: Option<u128>) -> Self {
        let shown = BTreeSet::from([Kind::Reply, Kind::Role]);
        Self { shown, cipher: key.map(Cipher::new), ..Self::default() }
    }

    /// Decrypts a frame between members of a private cluster.
    fn decrypt(&self, route: &Route, body: &[u8]) -> Option<Vec<u8>> {
        self.cipher.as_ref()?.open(route, body)
    }

    /// Shows only these kinds from now on.
    pub fn show(&mut self, kinds: impl IntoIterator<Item = Kind>) {
        self.shown = kinds.into_iter().collect();
    }

    /// Takes the lines since the last call.
    pub fn take(&mut self) -> Vec<String> {
        std::mem::take(&mut self.lines)
    }

    /// The raft id of a member, if it is known.
    #[must_use]
    pub fn id_of(&self, member: &str) -> Option<u64> {
        self.names.iter().rev().find(|(_, name)| *name == member).map(|(id, _)| *id)
    }

    pub(crate) fn name(&self, id: u64) -> String {
        self.names.get(&id).cloned().unwrap_or_else(|| format!("{id:x}"))
    }

    fn line(&mut self, now: u64, machine: &str, kind: Kind, text: impl FnOnce(&Self) -> String) {
        if self.shown.contains(&kind) {
            let text = text(self);
            self.lines.push(format!("{now:>5} {machine} {text}"));
        }
    }

    /// Counts a step. Panics after `max` steps during which virtual time has not advanced.
    pub(crate) fn step(&mut self, now: u64, max: u64) {
        self.steps = if self.steps.0 == now { (now, self.steps.1 + 1) } else { (now, 1) };
        assert!(self.steps.1 < max, "time is stuck at {now}: a node ticks in an endless loop");
    }

    pub(crate) fn output(&mut self, now: u64, machine: &str, output: &Output) {
        // These only repeat what the other outputs show.
        if matches!(output, Output::Notice(_) | Output::Expired(_)) {
            return;
        }
        self.digest.number(now);
        self.digest.bytes(machine.as_bytes());
        digest_output(&mut self.digest, output);
        match output {
            Output::Send { frame, .. } => self.sent(now, machine, frame),
            Output::Persist(batch) => self.line(now, machine, Kind::Persist, |trace| {
                let name = |id| trace.name(id);
                let records = batch.records.iter().map(|r| testing::show_record(r, &name));
                format!("persist #{} [{}]", batch.number, records.collect::<Vec<_>>().join(", "))
            }),
            Output::Job(job) => {
                if let Some(name) = job_stat_name(job) {
                    *self.jobs.entry(name).or_default() += 1;
                }
                match job {
                    Job::Finish { .. } => self.finishing_generation = Some(machine.into()),
                    Job::Fill(_) => self.filling_snapshot = Some(machine.into()),
                    _ => {}
                }
                self.line(now, machine, Kind::Job, |_| format!("job {}", show_job(job)));
            }
            Output::Reply { message, .. } => self.reply(now, machine, message),
            Output::Report(report) => self.report(now, machine, report),
            Output::Formed(_)
            | Output::Sidecar(_)
            | Output::Peers { .. }
            | Output::Close { .. }
            | Output::Notice(_)
            | Output::Expired(_)
            | Output::Flushed { .. }
            | Output::Hash(_) => {}
            Output::Left => self.line(now, machine, Kind::Role, |_| "left".into()),
            Output::Halt(reason) => {
                self.line(now, machine, Kind::Role, |_| format!("halts: {reason}"));
            }
        }
    }

    /// Records that a disk has failed, which has ended its process.
    pub(crate) fn disk_failed(&mut self, now: u64, machine: &str) {
        self.line(now, machine, Kind::Role, |_| "ends: its disk failed".into());
    }

    /// Adds a line that describes an injected fault or another action on the cluster.
    pub fn remark(&mut self, now: u64, text: &str) {
        self.line(now, "*", Kind::Role, |_| text.into());
    }

    /// A hash of all outputs of the nodes so far and their times.
    #[must_use]
    pub fn hash(&self) -> u64 {
        self.digest.value()
    }

    pub(crate) fn reply(&mut self, now: u64, machine: &str, message: &ServerMessage) {
        self.line(now, machine, Kind::Reply, |_| show_reply(message));
    }

    fn report(&mut self, now: u64, machine: &str, report: &MemberReport) {
        let text = show_role(report);
        if self.roles.get(machine) != Some(&text) {
            self.roles.insert(machine.into(), text.clone());
            self.line(now, machine, Kind::Role, |_| text);
        }
    }

    fn sent(&mut self, now: u64, machine: &str, bytes: &[u8]) {
        let Ok(frame) = Frame::decode(bytes) else {
            return self.lines.push(format!("{now:>5} {machine} sends what is not a frame"));
        };
        match frame {
            Frame::Register(register) => {
                if let ClientKind::Member(identity) = &register.who {
                    self.learn(identity);
                }
                self.line(now, machine, Kind::Hub, |_| {
                    format!("attaches as {}", show_client_kind(&register.who))
                });
            }
            Frame::Present(identity) => self.learn(&identity),
            Frame::Peer { route, body } => self.peer(now, machine, &route, body),
            Frame::Sealed { route, body } => {
                if let Some(body) = self.decrypt(&route, body) {
                    self.peer(now, machine, &route, &body);
                }
            }
            _ => {}
        }
    }

    /// Records the raft id of a member from its identity.
    fn learn(&mut self, identity: &MemberIdentity) {
        if let Some((_, id)) = identity.formed {
            self.names.insert(id.0, identity.name.clone());
        }
    }

    fn peer(&mut self, now: u64, machine: &str, route: &Route, body: &[u8]) {
        self.frames += 1;
        // Decrypting takes time, and most runs show no frames.
        if self.shown.iter().all(|kind| matches!(kind, Kind::Reply | Kind::Role)) {
            return;
        }
        let body = self.keyring.open(route, body);
        let to = match route {
            Route::Names { to, .. } => to.clone(),
            Route::Members { to, .. } => self.name(to.0),
        };
        let Ok(body) = PeerBody::decode(&body) else { return };
        match body {
            PeerBody::Unknown
            | PeerBody::Transport { .. }
            | PeerBody::Initiation { .. }
            | PeerBody::SessionResponse { .. }
            | PeerBody::UnknownSession { .. } => {}
            PeerBody::AskRoster { .. } => {
                self.line(now, machine, Kind::Hello, |_| format!("-> {to} wants a newer roster"));
            }
            PeerBody::Roster(roster) => self.line(now, machine, Kind::Hello, |_| {
                let names: Vec<_> = roster.members.iter().map(|member| &*member.name).collect();
                format!("-> {to} roster at {}: {}", roster.index, names.join(" "))
            }),
            PeerBody::Hello(hello) => {
                self.line(now, machine, Kind::Hello, |_| format!("-> {to} {}", show_hello(&hello)));
            }
            PeerBody::Formation(list) => {
                self.line(now, machine, Kind::Hello, |_| format!("-> {to}{}", show_list(&list)));
            }
            PeerBody::Proposal(proposal) => self.line(now, machine, Kind::Hello, |_| {
                let list = proposal.list.as_ref().map_or_else(String::new, show_list);
                format!("-> {to} proposal {}{list}", show_ballot(&proposal.ballot))
            }),
            PeerBody::Vote(vote) => self.line(now, machine, Kind::Hello, |_| {
                let accepted = vote.accepted.as_ref().map_or_else(String::new, |accepted| {
                    format!(", has accepted {}", show_ballot(&accepted.ballot))
                });
                format!("-> {to} vote {}{accepted}", show_ballot(&vote.promised))
            }),
            PeerBody::Refused { reason, .. } => {
                self.line(now, machine, Kind::Hello, |_| format!("-> {to} refused: {reason}"));
            }
            PeerBody::Admitted { .. } => {
                self.line(now, machine, Kind::Hello, |_| format!("-> {to} admitted"));
            }
            PeerBody::Raft(messages) => {
                for message in messages {
                    let kind = match testing::kind(message) {
                        Some("heartbeat" | "heartbeat-answer") => Kind::Heartbeat,
                        _ => Kind::Raft,
                    };
                    self.line(now, machine, kind, |trace| {
                        let name = |id| trace.name(id);
                        format!("-> {to} {}", testing::show_message(message, &name))
                    });
                }
            }
            PeerBody::Forward { term, commands, .. } => {
                self.line(now, machine, Kind::Forward, |_| {
                    let commands = commands.iter().map(|command| testing::show_command(command));
                    format!("-> {to} forward t{term} [{}]", commands.collect::<Vec<_>>().join(", "))
                });
            }
            PeerBody::AskForward { sequence, .. } => self.line(now, machine, Kind::Forward, |_| {
                format!("-> {to} asks for write {sequence}")
            }),
            PeerBody::ForwardLost { .. } => {
                self.line(now, machine, Kind::Forward, |_| format!("-> {to} lacks a write"));
            }
            PeerBody::NoSpace { sequence, .. } => self.line(now, machine, Kind::Forward, |_| {
                format!("-> {to} has no room for write {sequence}")
            }),
            PeerBody::Declined { sequence, error, .. } => {
                self.line(now, machine, Kind::Forward, |_| {
                    format!("-> {to} declines write {sequence}: {error}")
                });
            }
            PeerBody::LeaderRequests { calls } => self.line(now, machine, Kind::Forward, |_| {
                format!("-> {to} asks {} questions", calls.len())
            }),
            PeerBody::Request { .. } => {
                self.line(now, machine, Kind::Forward, |_| format!("-> {to} a request"));
            }
            PeerBody::Answered { .. } | PeerBody::Response { .. } => {
                self.line(now, machine, Kind::Forward, |_| format!("-> {to} an answer"));
            }
            PeerBody::Compare { .. } => {
                self.line(now, machine, Kind::Hello, |_| format!("-> {to} wants a checkpoint"));
            }
            PeerBody::Compared { index, fingerprint, .. } => {
                self.line(now, machine, Kind::Hello, |_| {
                    format!("-> {to} has revision {} at checkpoint {index}", fingerprint.revision)
                });
            }
            PeerBody::Fragment { offset, length, .. } => {
                self.line(now, machine, Kind::Raft, |_| {
                    format!("-> {to} fragment {offset}/{length}")
                });
            }
            PeerBody::Receipt { .. } | PeerBody::Lag { .. } | PeerBody::Wake { .. } => {}
            PeerBody::Deletable { keys } => {
                self.line(now, machine, Kind::Raft, |_| format!("-> {to} can delete {keys} keys"));
            }
            PeerBody::FreeSpace { bytes } => self.line(now, machine, Kind::Raft, |_| match bytes {
                u64::MAX => format!("-> {to} has room"),
                bytes => format!("-> {to} has room for {bytes}"),
            }),
            PeerBody::Offer { id, message, .. } => self.line(now, machine, Kind::Raft, |trace| {
                let name = |id| trace.name(id);
                format!("-> {to} offer {id} {}", testing::show_message(message, &name))
            }),
            PeerBody::Ask { id, from: (main, sub), anew, offset } => {
                self.line(now, machine, Kind::Raft, |_| {
                    let anew = if anew { " anew" } else { "" };
                    let at = offset.filter(|at| *at > 0).map(|at| format!(" at {at}"));
                    format!("-> {to} ask {id} from {main}.{sub}{}{anew}", at.unwrap_or_default())
                });
            }
            PeerBody::Slice { id, from: (main, sub), offset, length, .. } => {
                self.line(now, machine, Kind::Raft, |_| {
                    format!("-> {to} slice {id} from {main}.{sub} at {offset} of {length}")
                });
            }
            PeerBody::Piece { id, from: (main, sub), next, .. } => {
                self.line(now, machine, Kind::Raft, |_| {
                    let last = if next.is_none() { ", the last" } else { "" };
                    format!("-> {to} piece {id} from {main}.{sub}{last}")
                });
            }
        }
    }

    /// Records a frame that reaches a machine or a console. Only the hub's own frames are shown.
    pub(crate) fn arrival(&mut self, now: u64, machine: &str, bytes: &[u8]) {
        let text = match Frame::decode(bytes) {
            Ok(Frame::Attached(_)) => "<- attached".into(),
            Ok(Frame::Present(identity)) => format!("<- present {}", show_identity(&identity)),
            Ok(Frame::Gone(identity)) => format!("<- gone {}", show_identity(&identity)),
            Ok(Frame::Refused { code, reason, .. }) => format!("<- refused {code:?}: {reason}"),
            _ => return,
        };
        self.line(now, machine, Kind::Hub, |_| text);
    }

    /// Describes a frame between members; `None` for any other frame.
    pub(crate) fn label(&self, machine: &str, bytes: &[u8]) -> Option<Label> {
        let (route, body) = match Frame::decode(bytes) {
            Ok(Frame::Peer { route, body }) => (route, Cow::Borrowed(body)),
            Ok(Frame::Sealed { route, body }) => {
                let body = self.decrypt(&route, body).unwrap_or_default();
                (route, Cow::Owned(body))
            }
            _ => return None,
        };
        let body = self.keyring.open(&route, &body);
        let from = match route {
            Route::Names { from, .. } => from,
            Route::Members { from, .. } => self.name(from.0),
        };
        let kinds = match PeerBody::decode(&body) {
            Ok(PeerBody::Hello(_)) => vec!["hello".into()],
            Ok(PeerBody::Formation(_)) => vec!["list".into()],
            Ok(PeerBody::Proposal(_)) => vec!["proposal".into()],
            Ok(PeerBody::Vote(_)) => vec!["vote-on-list".into()],
            Ok(PeerBody::Admitted { .. }) => vec!["admitted".into()],
            Ok(PeerBody::Refused { .. }) => vec!["refused".into()],
            Ok(PeerBody::Forward { .. }) => vec!["forward".into()],
            Ok(PeerBody::AskForward { .. }) => vec!["ask-forward".into()],
            Ok(PeerBody::ForwardLost { .. }) => vec!["forward-lost".into()],
            Ok(PeerBody::NoSpace { .. }) => vec!["no-room".into()],
            Ok(PeerBody::Declined { .. }) => vec!["declined".into()],
            Ok(PeerBody::FreeSpace { .. } | PeerBody::Deletable { .. }) => vec!["room".into()],
            Ok(PeerBody::LeaderRequests { .. }) => vec!["questions".into()],
            Ok(PeerBody::Answered { .. }) => vec!["answered".into()],
            Ok(PeerBody::Request { .. }) => vec!["request".into()],
            Ok(PeerBody::Response { .. }) => vec!["response".into()],
            Ok(PeerBody::Compare { .. }) => vec!["compare".into()],
            Ok(PeerBody::Compared { .. }) => vec!["compared".into()],
            Ok(PeerBody::Fragment { .. }) => vec!["fragment".into()],
            Ok(PeerBody::Receipt { .. } | PeerBody::Lag { .. }) => vec!["progress".into()],
            Ok(PeerBody::Wake { .. }) => vec!["wake".into()],
            Ok(PeerBody::Offer { .. }) => vec!["offer".into()],
            Ok(PeerBody::Ask { .. }) => vec!["ask".into()],
            Ok(PeerBody::Piece { .. } | PeerBody::Slice { .. }) => vec!["piece".into()],
            Ok(PeerBody::Raft(messages)) => {
                messages.iter().map(|m| testing::kind(m).unwrap_or("?").into()).collect()
            }
            Ok(PeerBody::AskRoster { .. } | PeerBody::Roster(_)) => vec!["roster".into()],
            Ok(
                PeerBody::Initiation { .. }
                | PeerBody::SessionResponse { .. }
                | PeerBody::UnknownSession { .. },
            ) => vec!["session".into()],
            Ok(PeerBody::Unknown | PeerBody::Transport { .. }) | Err(_) => vec!["?".into()],
        };
        Some(Label { from, to: machine.into(), kinds })
    }
}

fn digest_output(digest: &mut Digest, output: &Output) {
    match output {
        Output::Send { frame, .. } => digest.bytes(frame),
        Output::Persist(batch) => {
            digest.number(batch.number);
            for record in &batch.records {
                match record {
                    Record::Append { index, payload } => {
                        digest.number(*index);
                        digest.bytes(payload);
                    }
                    Record::Set { slot, value } => {
                        digest.number(u64::from(*slot));
                        digest.bytes(value);
                    }
                    Record::Cut { index } => digest.number(*index),
                    Record::Reset { index } => digest.number(!*index),
                }
            }
        }
        Output::Job(job) => digest.bytes(show_job(job).as_bytes()),
        Output::Reply { message, .. } => digest.bytes(&message.encode_to_vec()),
        Output::Report(report) => digest.bytes(show_role(report).as_bytes()),
        Output::Halt(reason) => digest.bytes(reason.text.as_bytes()),
        Output::Close { reason, .. } => digest.bytes(reason.as_bytes()),
        Output::Formed(_)
        | Output::Sidecar(_)
        | Output::Peers { .. }
        | Output::Left
        | Output::Notice(_)
        | Output::Expired(_)
        | Output::Flushed { .. }
        | Output::Hash(_) => {}
    }
}

/// The name of a job in the statistics; `None` if the job is not counted.
fn job_stat_name(job: &Job) -> Option<&'static str> {
    match job {
        Job::Flush { .. } => Some("layers flushed"),
        Job::Purge => Some("parts purged"),
        Job::Fill(_) => Some("pieces of snapshots written"),
        Job::Finish { summary: Some(_) } => Some("snapshots installed"),
        Job::Finish { summary: None } => Some("files rewritten"),
        Job::Abandon => Some("generations abandoned"),
        Job::Begin { .. } | Job::Copy | Job::Switch => None,
    }
}

fn show_job(job: &Job) -> String {
    match job {
        Job::Flush { generation, layer } if layer.erases() => {
            format!("erase by {} rows in {generation}", layer.len())
        }
        Job::Flush { generation, layer } => format!("move {} rows to {generation}", layer.len()),
        Job::Purge => "purge".into(),
        Job::Begin { generation, from } => format!("begin {generation} {from:?}").to_lowercase(),
        Job::Fill(piece) => format!("fill {} bytes", piece.len()),
        Job::Copy => "copy".into(),
        Job::Finish { .. } => "finish".into(),
        Job::Switch => "switch".into(),
        Job::Abandon => "abandon".into(),
    }
}

fn show_role(report: &MemberReport) -> String {
    let term = report.term;
    match &report.role {
        Role::Waiting { awaited } if awaited.is_empty() => "forms".into(),
        Role::Waiting { awaited } => format!("waits for {}", awaited.join(", ")),
        Role::Leader => format!("leads t{term}"),
        Role::Follower => match &report.leader {
            Some(leader) => format!("follows {leader} t{term}"),
            None => format!("follows nobody t{term}"),
        },
        Role::Candidate => format!("stands t{term}"),
        Role::Refused(reason) => format!("is refused: {reason}"),
        Role::Halted(reason) => format!("halted: {reason}"),
    }
}

fn show_client_kind(who: &ClientKind) -> String {
    match who {
        ClientKind::Member(identity) => show_identity(identity),
        ClientKind::Console => "console".into(),
    }
}

fn show_identity(identity: &MemberIdentity) -> String {
    let formed = if identity.formed.is_some() { "formed" } else { "unformed" };
    format!("{} run {} {formed}", identity.name, identity.boot.counter)
}

fn show_ballot(ballot: &Ballot) -> String {
    format!("{}{}", ballot.proposer, ballot.round)
}

fn show_list(list: &Formation) -> String {
    let names = |members: &[InitialMember]| -> String {
        members.iter().map(|member| format!(" {}", member.name)).collect()
    };
    let absent = names(&list.absent);
    let absent = if absent.is_empty() { absent } else { format!(" without{absent}") };
    format!(" list{}{absent}", names(&list.members))
}

fn show_hello(hello: &Hello) -> String {
    let formed = if hello.me.formed.is_some() { "formed" } else { "unformed" };
    let mut text = format!("hello run {} {formed} log {}", hello.me.boot.counter, hello.last_index);
    if hello.answer.is_some() {
        text.push_str(" answers");
    }
    if hello.accepted.is_some() {
        text.push_str(" accepts");
    }
    text
}
