//! Records the members' states and messages, so that an election can be replayed slowly.
//!
//! An election takes some milliseconds, most of which pass between its events. So a replay does not
//! simply slow down time: it shows the events one after the other, in the order of cause and
//! effect.
//!
//! ```text
//!  events     ││ ││   │││
//!  replay     ─vote─► ─granted─► leader ─append─► ─in the log─►
//! ```

use std::collections::VecDeque;

use litemap::LiteMap;

use crate::cluster::rules::flight::RecordedMessage;
use crate::cluster::rules::scene::{Kind, Member, Message, Role, Scene};

/// The length of the recording, in milliseconds.
const RETENTION_MS: f64 = 15_000.0;
/// The maximum number of recorded events, which bounds memory in a busy cluster.
const EVENTS_MAX: usize = 4000;
/// The duration of a message in a replay, in milliseconds.
const FLIGHT_MS: f64 = 1100.0;
/// The shortest and the longest pause between two independent events, in milliseconds.
const PAUSE_MS: (f64, f64) = (90.0, 500.0);
/// Events at most this many milliseconds apart are shown together, because a broadcast is recorded
/// as several messages in quick succession.
const SIMULTANEOUS_MS: f64 = 2.0;
/// The pause before the first event and after the last one, in milliseconds.
const MARGIN_MS: f64 = 700.0;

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
    pub fn election(&self) -> Option<Replay> {
        // Events are recorded nearly in their order, so each is inserted near the end.
        let mut events: Vec<(f64, Event)> = Vec::new();
        for event in &self.events {
            events.insert(events.partition_point(|(at, _)| *at <= event.0), event.clone());
        }
        let elected = events.iter().rposition(|(_, event)| match event {
            Event::Changed(change) => {
                change.1.role == Role::Leader && change.0.role != Role::Leader
            }
            Event::Sent(_) => false,
        })?;
        let is_vote = |(_, event): &(f64, Event)| {
            matches!(event, Event::Sent(RecordedMessage { kind: Kind::Vote, .. }))
        };
        // Go back to the election's first vote request. A gap of over three seconds separates two
        // elections.
        let mut first = events[..elected].iter().rposition(is_vote)?;
        while let Some(before) = events[..first].iter().rposition(is_vote) {
            if events[first].0 - events[before].0 > 3000.0 {
                break;
            }
            first = before;
        }
        let mut members = self.members.clone();
        for (_, event) in events[first..].iter().rev() {
            if let Event::Changed(change) = event
                && let Some(member) = members.iter_mut().find(|m| m.name == change.0.name)
            {
                *member = change.0.clone();
            }
        }
        Some(Replay::new(members, &events[first..]))
    }
}

/// A replay of an election.
#[derive(Clone, Debug, PartialEq)]
pub struct Replay {
    members: Vec<Member>,
    /// The events, each with its time in milliseconds from the beginning.
    events: Vec<(f64, Event)>,
    /// The length of the replay.
    pub duration_ms: f64,
}

impl Replay {
    fn new(members: Vec<Member>, recording: &[(f64, Event)]) -> Self {
        // The time at which the last message to each member arrives. Later events of the member are
        // shown after that.
        let mut arrivals = LiteMap::<String, f64>::new();
        let mut events: Vec<(f64, Event)> = Vec::new();
        let (mut replay_ms, mut last, mut appends) = (MARGIN_MS, recording[0].0, 0);
        for (at, event) in recording {
            let member_name = match event {
                Event::Sent(recorded) if is_shown(recorded.kind) => &recorded.from,
                Event::Changed(change) if is_visible(change) => &change.1.name,
                _ => continue,
            };
            // End the replay once the new leader has sent one append to each peer.
            if let Event::Sent(RecordedMessage { kind: Kind::Append, .. }) = event {
                appends += 1;
                if appends >= members.len() {
                    break;
                }
            }
            let gap = at - last;
            let pause = if gap > SIMULTANEOUS_MS { gap.clamp(PAUSE_MS.0, PAUSE_MS.1) } else { 0.0 };
            let earliest = arrivals.get(member_name).copied().unwrap_or_default();
            (replay_ms, last) = ((replay_ms + pause).max(earliest), *at);
            if let Event::Sent(recorded) = event {
                arrivals.insert(recorded.to.clone(), replay_ms + FLIGHT_MS);
            }
            events.push((replay_ms, event.clone()));
        }
        Self { members, events, duration_ms: replay_ms + FLIGHT_MS + MARGIN_MS }
    }

    /// The cluster at this time of the replay, in milliseconds.
    pub fn scene(&self, elapsed_ms: f64) -> Scene {
        let mut scene = Scene { members: self.members.clone(), ..Scene::default() };
        for (id, (at, event)) in
            (0..).zip(&self.events).take_while(|(_, (at, _))| *at <= elapsed_ms)
        {
            match event {
                Event::Changed(change) => {
                    let member = scene.members.iter_mut().find(|m| m.name == change.1.name);
                    if let Some(member) = member {
                        *member = change.1.clone();
                    }
                }
                Event::Sent(recorded) if elapsed_ms < at + FLIGHT_MS => {
                    scene.messages.push(Message {
                        id,
                        from: recorded.from.clone(),
                        to: recorded.to.clone(),
                        kind: recorded.kind,
                        progress: (elapsed_ms - at) / FLIGHT_MS,
                    });
                }
                Event::Sent(_) => {}
            }
        }
        scene
    }
}

fn is_shown(kind: Kind) -> bool {
    use Kind::{Append, AppendAnswer, Vote, VoteGranted, VoteRefused};
    matches!(kind, Vote | VoteGranted | VoteRefused | Append | AppendAnswer)
}

/// Whether a change is visible in the diagram.
fn is_visible((old, new): &(Member, Member)) -> bool {
    (old.role, old.term, old.process_state) != (new.role, new.term, new.process_state)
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
        recorder.record_message(&sent("2", "1", Kind::Heartbeat, 1.0));
        recorder.record_message(&sent("1", "2", Kind::Vote, 5000.0));
        recorder.record_message(&sent("2", "1", Kind::VoteGranted, 5000.4));
        let after = [member("1", Role::Leader, 4), member("2", Role::Follower, 3)];
        assert!(recorder.record_members(5001.0, &after));
        let replay = recorder.election().unwrap();
        let kinds = |at| replay.scene(at).messages.iter().map(|m| m.kind).collect::<Vec<_>>();
        let roles = |at| replay.scene(at).members.iter().map(|m| m.role).collect::<Vec<_>>();
        assert_eq!(kinds(MARGIN_MS + 1.0), [Kind::Vote]);
        assert_eq!(kinds(MARGIN_MS + FLIGHT_MS + 1.0), [Kind::VoteGranted]);
        assert_eq!(roles(MARGIN_MS + 2.0 * FLIGHT_MS - 1.0), [Role::Follower; 2]);
        assert_eq!(roles(MARGIN_MS + 2.0 * FLIGHT_MS + 1.0), [Role::Leader, Role::Follower]);
        assert!(replay.duration_ms > 2.0 * FLIGHT_MS && kinds(replay.duration_ms).is_empty());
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
