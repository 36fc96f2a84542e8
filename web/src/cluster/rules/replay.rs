//! Records the members' states and messages, so that an election can be replayed slowly.
//!
//! An election takes some milliseconds. So a replay does not simply slow down time: it is a list of
//! steps, each with the messages of one event and a sentence. Members report their roles later than
//! they send messages, so the roles within a replay follow from the messages.

use std::collections::VecDeque;

use crate::cluster::rules::flight::RecordedMessage;
use crate::cluster::rules::name;
use crate::cluster::rules::scene::{Kind, Member, Message, Role};

/// The length of the recording, in milliseconds.
const RETENTION_MS: f64 = 15_000.0;
/// The maximum number of recorded events, which bounds memory in a busy cluster.
const EVENTS_MAX: usize = 4000;
/// How far a replay goes back from the winner's last request for votes, in milliseconds.
const ELECTION_MS: f64 = 3000.0;
/// The shortest silence after which a member's timer runs out, in milliseconds.
const TIMEOUT_MS: f64 = 900.0;

#[derive(Clone, Debug, PartialEq)]
enum Event {
    /// A member has changed, from the first state to the second.
    Changed(Box<(Member, Member)>),
    Sent(RecordedMessage),
}

/// The events of the last seconds.
#[derive(Clone, Debug, Default)]
pub struct Recorder {
    members: Vec<Member>,
    events: VecDeque<(f64, Event)>,
}

impl Recorder {
    /// Records the current members. Returns true if one of them has become the leader.
    pub fn record_members(&mut self, now: f64, members: &[Member]) -> bool {
        let mut elected = false;
        for new in members {
            let old = self.members.iter().find(|old| old.name == new.name);
            if let Some(old) = old.filter(|old| *old != new) {
                elected |= new.role == Role::Leader && old.role != Role::Leader;
                let change = Event::Changed(Box::new((old.clone(), new.clone())));
                self.events.push_back((now, change));
            }
        }
        self.members = members.to_vec();
        self.trim(now);
        elected
    }

    /// Records a message.
    pub fn record_message(&mut self, recorded: &RecordedMessage) {
        self.events.push_back((recorded.at, Event::Sent(recorded.clone())));
        self.trim(recorded.at);
    }

    fn trim(&mut self, now: f64) {
        let is_old = |(at, _): &(f64, Event)| *at < now - RETENTION_MS;
        while self.events.len() > EVENTS_MAX || self.events.front().is_some_and(is_old) {
            self.events.pop_front();
        }
    }

    /// The last election, from the first request for a vote to the first entry of the new leader.
    /// `None` if no votes were recorded.
    pub fn election(&self) -> Option<Vec<Step>> {
        // Events are recorded nearly in their order, so each is inserted near the end.
        let mut events: Vec<(f64, Event)> = Vec::new();
        for event in &self.events {
            events.insert(events.partition_point(|(at, _)| *at <= event.0), event.clone());
        }
        let mut wins = events.iter().rev().filter_map(|(at, event)| match event {
            Event::Changed(change) if change.0.role != Role::Leader => {
                (change.1.role == Role::Leader).then_some((*at, &change.1))
            }
            _ => None,
        });
        let (winner, previous_win) = (wins.next()?.1, wins.next().map_or(0.0, |(at, _)| at));
        let sent = Vec::from_iter(events.iter().filter_map(|(_, event)| match event {
            Event::Sent(message) => Some(message),
            Event::Changed(_) => None,
        }));
        let last = sent.iter().rfind(|m| m.kind == Kind::Vote && m.from == winner.name)?.at;
        let earliest = previous_win.max(last - ELECTION_MS).min(last);
        let first = sent.iter().position(|m| m.kind == Kind::Vote && m.at >= earliest)?;
        let mut members = self.members.clone();
        for (_, event) in events.iter().rev().take_while(|(at, _)| *at >= sent[first].at) {
            if let Event::Changed(change) = event
                && let Some(member) = members.iter_mut().find(|m| m.name == change.0.name)
            {
                *member = change.0.clone();
            }
        }
        let mut steps =
            narrate(members, &sent[..first], &broadcasts(&sent[first..], winner), winner);
        let caption =
            format!("The election is over, and member {} takes writes.", label(&winner.name));
        steps.push(Step { caption, members: self.members.clone(), messages: Vec::new() });
        Some(steps)
    }
}

/// One event of a replay.
#[derive(Clone, Debug, PartialEq)]
pub struct Step {
    /// What happens, in one sentence.
    pub caption: String,
    /// The members at that moment.
    pub members: Vec<Member>,
    /// The messages that are sent.
    pub messages: Vec<Message>,
}

/// Groups the messages of an election into events: a member sends one request to all its peers. Of
/// the entries, only the winner's first one counts.
fn broadcasts<'a>(sent: &[&'a RecordedMessage], winner: &Member) -> Vec<Vec<&'a RecordedMessage>> {
    let mut events: Vec<Vec<&RecordedMessage>> = Vec::new();
    for &message in sent {
        let has_entry = events.iter().any(|event| event[0].kind == Kind::Append);
        let alike =
            events.iter_mut().rfind(|e| e[0].kind == message.kind && e[0].from == message.from);
        match (message.kind, alike) {
            (Kind::Vote | Kind::Append, Some(event))
                if event.iter().all(|m| m.to != message.to) =>
            {
                event.push(message);
            }
            (Kind::Vote | Kind::VoteGranted | Kind::VoteRefused, _) if !has_entry => {
                events.push(vec![message]);
            }
            (Kind::Append, None) if message.from == winner.name => events.push(vec![message]),
            (Kind::AppendAnswer, None) if has_entry && message.to == winner.name => {
                events.push(vec![message]);
            }
            _ => {}
        }
    }
    events
}

/// Makes a step of each event. `earlier` has the messages before the election.
fn narrate(
    mut members: Vec<Member>,
    earlier: &[&RecordedMessage],
    events: &[Vec<&RecordedMessage>],
    winner: &Member,
) -> Vec<Step> {
    let decisive = events.iter().rposition(|e| e[0].kind == Kind::Vote && e[0].from == winner.name);
    let (mut steps, mut ids, term) = (Vec::new(), (0..u64::MAX).rev(), winner.term);
    for (index, event) in events.iter().enumerate() {
        let RecordedMessage { from, to, kind, at } = event[0];
        let Some(sender) = members.iter_mut().find(|member| member.name == *from) else { continue };
        let has_asked =
            events[..index].iter().any(|e| e[0].kind == Kind::Vote && e[0].from == *from);
        let deed = match kind {
            Kind::Vote if Some(index) == decisive => {
                (sender.role, sender.term) = (Role::Candidate, term);
                format!("begins term {term}, and asks for votes")
            }
            Kind::Vote if has_asked => "asks again".into(),
            Kind::Vote => {
                sender.role = Role::Candidate;
                // A member answers all that it hears from a leader.
                let is_answer = |kind| matches!(kind, Kind::HeartbeatAnswer | Kind::AppendAnswer);
                let heard = earlier.iter().rfind(|m| m.from == *from && is_answer(m.kind));
                match heard.map(|answer| at - answer.at).filter(|ms| *ms >= TIMEOUT_MS) {
                    Some(ms) => format!(
                        "heard no leader for {:.1} s, and asks if it could win",
                        ms / 1000.0
                    ),
                    None => "has no leader, and asks if it could win".into(),
                }
            }
            Kind::VoteGranted => format!("says yes to member {}", label(to)),
            Kind::VoteRefused => format!("says no to member {}", label(to)),
            Kind::Append => {
                sender.role = Role::Leader;
                "has a majority of the votes: it leads, and sends its first entry".into()
            }
            _ => "answers the new leader".into(),
        };
        if Some(index) > decisive
            && *to == winner.name
            && matches!(kind, Kind::VoteGranted | Kind::AppendAnswer)
        {
            (sender.role, sender.term) = (Role::Follower, term);
        }
        let message = |(sent, id): (&&RecordedMessage, u64)| Message {
            id,
            from: from.clone(),
            to: sent.to.clone(),
            kind: *kind,
            progress: 0.0,
        };
        let messages = event.iter().zip(&mut ids).map(message).collect();
        steps.push(Step {
            caption: format!("Member {} {deed}.", label(from)),
            members: members.clone(),
            messages,
        });
    }
    steps
}

fn label(member: &str) -> String {
    name::label(member, &[])
}

#[cfg(test)]
mod tests {
    use super::*;

    fn member(name: &str, role: Role, term: u64) -> Member {
        Member { name: name.into(), role, term, ..Member::default() }
    }

    fn sent(from: &str, to: &str, kind: Kind, at: f64) -> RecordedMessage {
        RecordedMessage { from: from.into(), to: to.into(), kind, at }
    }

    #[test]
    fn an_election_is_replayed_step_by_step() {
        let mut recorder = Recorder::default();
        let before = [member("1", Role::Follower, 3), member("2", Role::Follower, 3)];
        assert!(!recorder.record_members(0.0, &before));
        recorder.record_message(&sent("1", "3", Kind::HeartbeatAnswer, 3800.0));
        for at in [5000.0, 5000.5] {
            recorder.record_message(&sent("1", "2", Kind::Vote, at));
            recorder.record_message(&sent("1", "3", Kind::Vote, at));
            recorder.record_message(&sent("2", "1", Kind::VoteGranted, at + 0.2));
        }
        for at in [5000.9, 5002.0] {
            recorder.record_message(&sent("1", "2", Kind::Append, at));
        }
        let after = [member("1", Role::Leader, 4), member("2", Role::Follower, 3)];
        assert!(recorder.record_members(5001.0, &after));
        let steps = recorder.election().unwrap();
        let told = steps.iter().map(|s| (&*s.caption, s.messages.len(), s.members[1].term));
        assert_eq!(
            Vec::from_iter(told)[..5],
            [
                ("Member 1 heard no leader for 1.2 s, and asks if it could win.", 2, 3),
                ("Member 2 says yes to member 1.", 1, 3),
                ("Member 1 begins term 4, and asks for votes.", 2, 3),
                ("Member 2 says yes to member 1.", 1, 4),
                (
                    "Member 1 has a majority of the votes: it leads, and sends its first entry.",
                    1,
                    4
                ),
            ]
        );
        assert_eq!(steps[5].members, after);
    }

    #[test]
    fn old_messages_are_removed() {
        let mut recorder = Recorder::default();
        for at in 0..2 * EVENTS_MAX {
            recorder.record_message(&sent("1", "2", Kind::Append, at as f64 / 10.0));
        }
        assert_eq!(recorder.events.len(), EVENTS_MAX);
        recorder.record_message(&sent("1", "2", Kind::Append, 1e6));
        assert_eq!(recorder.events.len(), 1);
        assert_eq!(recorder.election(), None);
    }
}
