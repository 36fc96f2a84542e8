//! Turns changes of the cluster into events for the user, and links each event to its cause.
//!
//! To find the cause of a new event, the latest earlier event is looked up by its [`Subject`]. For
//! example, a member stands for election because it lost its leader, an entry is committed because
//! it was written, and a client gets its answer because the entry is committed.

use std::collections::BTreeMap;

use api::Error;
use api::session::Response;
use kvorum_web::cluster::rules::scene::{ProcessState, Role};
use node::testing::RaftMessage;

use crate::recording::{Event, Kind, MemberSample, Recording};
use crate::script::{Action, MemberId, Operation};
use crate::sentences;

/// The subject of an event, by which later events find it.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Subject {
    /// The last action of the user.
    Action,
    /// A member has lost its leader.
    LostLeader(String),
    /// A member stands for election.
    Campaigns(String),
    /// A member leads a term.
    Leads(u64),
    /// An entry, by index and term, is in the log of its leader.
    Written(u64, u64),
    /// The write with this text, such as `a=1`, is committed.
    Committed(String),
}

/// The recording, and the state that is needed to explain the next event.
#[derive(Debug, Default)]
pub(crate) struct Story {
    pub(crate) recording: Recording,
    /// The index of the latest event for each subject.
    last: BTreeMap<Subject, usize>,
    /// The pending requests by id, each with the index of its event and its write as text.
    pending: BTreeMap<u64, (usize, String)>,
    /// The index up to which entries are known to be committed.
    committed: u64,
}

impl Story {
    fn push(&mut self, at: u64, kind: Kind, cause: Option<usize>, text: String) -> usize {
        self.recording.event(Event { at, kind, text, cause, counters: Vec::new() })
    }

    /// Makes an event increment a counter, such as `puts`. Lessons wait for such counters.
    fn count(&mut self, counter: &'static str, event: usize) {
        self.recording.events[event].counters.push(counter);
    }

    fn last(&self, subject: &Subject) -> Option<usize> {
        self.last.get(subject).copied()
    }

    pub(crate) fn act(&mut self, at: u64, action: &Action) {
        let affected: &[MemberId] = match action {
            Action::Crash(all) | Action::Start(all) => all,
            _ => &[],
        };
        let logs = affected.iter().filter_map(|member| self.recording.latest(&member.to_string()));
        let text =
            sentences::act(action, &logs.map(|sample| &sample.member.log).collect::<Vec<_>>());
        let event = self.push(at, Kind::Action, None, text);
        self.last.insert(Subject::Action, event);
    }

    /// Records that a client sends request `id` to a member.
    pub(crate) fn request(&mut self, at: u64, member: MemberId, operation: &Operation, id: u64) {
        let text = sentences::act(&Action::Request(member, operation.clone()), &[]);
        let event = self.push(at, Kind::Client, None, text);
        let (counter, write_text) = match operation {
            Operation::Put(key, value) => ("puts", format!("{key}={value}")),
            Operation::Delete(key) => ("deletes", format!("del {key}")),
            Operation::Get(_, false) => ("gets", String::new()),
            Operation::Get(_, true) => ("serializable gets", String::new()),
        };
        self.count(counter, event);
        self.pending.insert(id, (event, write_text));
    }

    /// Records that a request was sent to a member that is down.
    pub(crate) fn unreachable(&mut self, at: u64, member: MemberId, id: u64) {
        let request = self.pending.remove(&id).map(|(event, _)| event);
        self.push(at, Kind::Client, request, format!("Nobody answers: member {member} is down."));
    }

    pub(crate) fn answered(
        &mut self,
        at: u64,
        member: &str,
        id: u64,
        result: &Result<Response, Error>,
    ) {
        let (request, write_text) = self.pending.remove(&id).unzip();
        let committed =
            write_text.and_then(|write_text| self.last(&Subject::Committed(write_text)));
        let text = sentences::answer(member, result);
        let event = self.push(at, Kind::Client, committed.or(request), text);
        self.count(if result.is_ok() { "answers" } else { "errors" }, event);
        match result {
            Ok(Response::Put(_)) => self.count("confirmed puts", event),
            Ok(Response::Range(range)) if !range.kvs.is_empty() => self.count("values read", event),
            _ => {}
        }
    }

    /// Records a raft message, if it answers a request for a vote.
    pub(crate) fn message(&mut self, at: u64, (from, to): (&str, &str), message: &RaftMessage) {
        if message.kind != "vote-answer" {
            return;
        }
        let (term, campaigns) = (message.term, Subject::Campaigns(to.into()));
        let text = match message.reject {
            false => format!(
                "Member {from} gives member {to} its [vote]: {to} asked first in [term] {term}, \
                 and its log is at least as up to date."
            ),
            true => format!(
                "Member {from} refuses member {to} its [vote]: it has voted in [term] {term}, \
                or has a newer log."
            ),
        };
        let event = self.push(at, Kind::Election, self.last(&campaigns), text);
        if !message.reject {
            self.last.insert(campaigns, event);
        }
    }

    /// Records that a member cannot start from its directory.
    pub(crate) fn start_failed(&mut self, at: u64, member: &str, reason: &str) {
        let cause = self.last(&Subject::Action);
        self.push(at, Kind::Broken, cause, format!("Member {member} does not start: {reason}."));
    }

    /// Records the current state of a member, and an event for each change. `durable` has the last
    /// durable index of each member.
    pub(crate) fn record_member(&mut self, at: u64, current: MemberSample, durable: &[u64]) {
        let before = self.recording.latest(&current.member.name).cloned();
        let runs = |sample: &MemberSample| sample.member.process_state != ProcessState::Down;
        if let Some(before) = before.as_ref().filter(|before| runs(before) && runs(&current)) {
            self.role(at, before, &current, durable.len());
            self.dropped(at, before, &current);
        }
        let before = before.unwrap_or_default();
        if let (Some(reason), None) = (&current.detail.reason, &before.detail.reason) {
            let cause = self.last(&Subject::Action);
            let text = format!("Member {} stops serving: {reason}.", current.member.name);
            self.push(at, Kind::Broken, cause, text);
        }
        if current.member.role == Role::Leader {
            self.written(at, before.member.log.last, &current);
            self.committed(at, &current, durable);
        }
        self.recording.member(at, current);
    }

    /// Records a change of a member's role or leader. `count` is the size of the cluster.
    fn role(&mut self, at: u64, before: &MemberSample, current: &MemberSample, count: usize) {
        let (
            MemberSample { member: before, detail: old_detail },
            MemberSample { member: current, detail: new_detail },
        ) = (before, current);
        let (name, term) = (current.name.as_str(), current.term);
        let (campaigns, lost_leader) =
            (Subject::Campaigns(name.into()), Subject::LostLeader(name.into()));
        let leader_loss = self.last(&lost_leader).or(self.last(&Subject::Action));
        let (cause, text, subject) = match (before.role, current.role) {
            (Role::Leader, Role::Leader) => return,
            (_, Role::Leader) => {
                let quorum = count / 2 + 1;
                let text = format!(
                    "Member {name} leads [term] {term}: it has {quorum} of {count} votes, a \
                     [quorum]."
                );
                (self.last(&campaigns), text, Subject::Leads(term))
            }
            (Role::Leader, _) => {
                let reason = match term > before.term {
                    true => format!("it has seen [term] {term}"),
                    false => "it cannot reach a [quorum]".into(),
                };
                let cause = self.last(&Subject::Leads(term)).or(self.last(&Subject::Action));
                (cause, format!("Member {name} steps down: {reason}."), lost_leader)
            }
            (_, Role::Candidate) if term > before.term => {
                let text = format!(
                    "Member {name} stands for [election] in [term] {term}, and votes for itself."
                );
                (self.last(&campaigns).or(leader_loss), text, campaigns)
            }
            (Role::Follower, Role::Candidate) => {
                let text = format!(
                    "Member {name} hears from no [leader]. It asks the others whether they would \
                     vote for it."
                );
                (leader_loss, text, campaigns)
            }
            (_, Role::Follower) if new_detail.leader != old_detail.leader => {
                match (&new_detail.leader, &old_detail.leader) {
                    (Some(leader), _) => {
                        let text = format!("Member {name} follows member {leader}.");
                        let cause = self.last(&Subject::Leads(term));
                        self.last.remove(&lost_leader);
                        self.push(at, Kind::Election, cause, text);
                        return;
                    }
                    (None, Some(leader)) if term == before.term => {
                        let text = format!("Member {name} has lost its [leader], member {leader}.");
                        (self.last(&Subject::Action), text, lost_leader)
                    }
                    _ => return,
                }
            }
            _ => return,
        };
        let event = self.push(at, Kind::Election, cause, text);
        if current.role == Role::Candidate {
            self.count("campaigns", event);
        }
        self.last.insert(subject, event);
    }

    /// Records that uncommitted entries were replaced by those of the leader.
    fn dropped(&mut self, at: u64, before: &MemberSample, current: &MemberSample) {
        let kept = &current.detail.entries;
        let first = kept.first().map_or(u64::MAX, |entry| entry.index);
        let dropped = before.detail.entries.iter().filter(|entry| {
            entry.index >= first && !kept.contains(entry) && !entry.text.is_empty()
        });
        let dropped: Vec<&str> = dropped.map(|entry| entry.text.as_str()).collect();
        if !dropped.is_empty() {
            let text = format!(
                "Member {} drops {}, which was never [committed]: the log of the [leader] has \
                 other entries.",
                current.member.name,
                dropped.join(", ")
            );
            let event =
                self.push(at, Kind::Log, self.last(&Subject::Leads(current.member.term)), text);
            self.count("dropped", event);
        }
    }

    /// Records that a leader has written new entries.
    fn written(&mut self, at: u64, previous_index: u64, current: &MemberSample) {
        for entry in current.detail.entries.iter().filter(|entry| entry.index > previous_index) {
            if entry.text.is_empty() || entry.term != current.member.term {
                continue;
            }
            let requests =
                self.pending.values().filter(|(_, write_text)| *write_text == entry.text);
            let cause = requests.map(|(event, _)| *event).max();
            let text = format!(
                "Member {}, the [leader], writes {} into its [log] as entry {}, and sends it to \
                the others.",
                current.member.name, entry.text, entry.index
            );
            let event = self.push(at, Kind::Log, cause, text);
            self.last.insert(Subject::Written(entry.index, entry.term), event);
        }
    }

    /// Records that the leader has committed new entries.
    fn committed(&mut self, at: u64, current: &MemberSample, durable: &[u64]) {
        let previous_index = self.committed;
        self.committed = previous_index.max(current.member.log.committed);
        let new = previous_index + 1..=self.committed;
        for entry in current.detail.entries.iter().filter(|entry| new.contains(&entry.index)) {
            if entry.text.is_empty() {
                continue;
            }
            let holders = (1..).zip(durable).filter(|(_, last)| **last >= entry.index);
            let holders: Vec<MemberId> = holders.map(|(member, _)| member).collect();
            let text = sentences::committed(entry.index, &holders, durable.len());
            let cause = self.last(&Subject::Written(entry.index, entry.term));
            let event = self.push(at, Kind::Log, cause, text);
            self.last.insert(Subject::Committed(entry.text.clone()), event);
        }
    }

    pub(crate) fn broken(&mut self, at: u64, property: &str, details: &str) {
        let cause = self.last.values().copied().max();
        self.push(at, Kind::Broken, cause, sentences::broken(property, details));
    }
}
