//! The recording of a simulation, from which the page can show any moment. Parameters and fields
//! named `at` are virtual times in milliseconds.

use std::collections::BTreeMap;

use api::report::MessageKind;
use kvorum_web::cluster::rules::scene::{Fault, Member, Message, Scene};

/// The state to draw at a moment.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct View {
    /// The contents of the diagram, in the type that the page also uses for a real cluster.
    pub scene: Scene,
    /// The details of each member, in the order of `scene.members`.
    pub details: Vec<Detail>,
}

/// The state of a member at a moment.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct MemberSample {
    /// The state that the diagram shows.
    pub member: Member,
    /// The state that is shown beside the diagram.
    pub detail: Detail,
}

/// The state of a member that the diagram does not show.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Detail {
    /// The member for which this one voted in its term.
    pub vote: Option<String>,
    /// The member's current leader.
    pub leader: Option<String>,
    /// The speed of the member's clock, in percent.
    pub clock: u64,
    /// The reason why the member does not serve, if it has reported one.
    pub reason: Option<String>,
    /// The last entries of the member's log.
    pub entries: Vec<Entry>,
}

/// An entry of a log.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Entry {
    /// The entry's index.
    pub index: u64,
    /// The term of the leader that wrote the entry.
    pub term: u64,
    /// The write in the entry, as text; empty for the entry that begins a term.
    pub text: String,
}

/// A message that was sent.
#[derive(Clone, Debug)]
pub(crate) struct Flight {
    /// The message, as it is drawn.
    pub(crate) message: Message,
    pub(crate) sent: u64,
    /// The time at which the message arrives, or would have arrived if it had not been lost.
    pub(crate) arrives: u64,
    pub(crate) lost: bool,
}

impl Flight {
    /// Whether the message is drawn at a time. A lost message ends halfway.
    fn is_in_flight(&self, at: f64) -> bool {
        let duration = (self.arrives - self.sent) as f64;
        at < self.sent as f64 + if self.lost { duration / 2.0 } else { duration }
    }

    fn drawn_at(&self, at: f64) -> Message {
        let progress = (at - self.sent as f64) / (self.arrives - self.sent) as f64;
        Message { progress, ..self.message.clone() }
    }
}

/// An event, described in a sentence.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Event {
    /// The time of the event.
    pub at: u64,
    /// The event's kind.
    pub kind: Kind,
    /// The description.
    pub text: String,
    /// The index of the event that caused this event.
    pub cause: Option<usize>,
    /// The counters that this event increments, such as `puts`. Lessons wait for such counters.
    pub counters: Vec<&'static str>,
}

/// The kinds of events.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Kind {
    /// An action of the user.
    Action,
    /// Votes, and changes of the leader.
    Election,
    /// Entries that are written or committed.
    Log,
    /// Requests of clients, and their answers.
    Client,
    /// An invariant was violated.
    Broken,
}

impl Kind {
    /// The name of the kind in the style sheet.
    #[must_use]
    pub fn name(self) -> &'static str {
        match self {
            Self::Action => "act",
            Self::Election => "election",
            Self::Log => "log",
            Self::Client => "client",
            Self::Broken => "broken",
        }
    }
}

/// All states, messages and events, by time.
#[derive(Debug, Default)]
pub(crate) struct Recording {
    members: BTreeMap<String, Vec<(u64, MemberSample)>>,
    faults: Vec<(u64, Vec<Fault>)>,
    /// The messages, in the order in which they were sent.
    messages: Vec<Flight>,
    /// The longest time that a message was in flight, in ms.
    max_flight_ms: u64,
    pub(crate) events: Vec<Event>,
    /// The moments at which stepping stops: those with an event, or with a message other than a
    /// heartbeat.
    moments: Vec<u64>,
}

impl Recording {
    pub(crate) fn member(&mut self, at: u64, member: MemberSample) {
        let changes = self.members.entry(member.member.name.clone()).or_default();
        match changes.last_mut() {
            Some((_, last)) if *last == member => {}
            Some((time, last)) if *time == at => *last = member,
            _ => changes.push((at, member)),
        }
    }

    pub(crate) fn latest(&self, name: &str) -> Option<&MemberSample> {
        self.members.get(name)?.last().map(|(_, member)| member)
    }

    pub(crate) fn faults(&mut self, at: u64, faults: Vec<Fault>) {
        self.faults.push((at, faults));
    }

    pub(crate) fn message(&mut self, mut flight: Flight) {
        self.max_flight_ms = self.max_flight_ms.max(flight.arrives - flight.sent);
        let kind = flight.message.kind;
        if !matches!(kind, MessageKind::Heartbeat | MessageKind::HeartbeatAnswer) {
            self.moment(flight.sent);
        }
        flight.message.id = self.messages.len() as u64;
        self.messages.push(flight);
    }

    /// Records an event. Returns its position in the list.
    pub(crate) fn event(&mut self, event: Event) -> usize {
        self.moment(event.at);
        self.events.push(event);
        self.events.len() - 1
    }

    fn moment(&mut self, at: u64) {
        if self.moments.last() != Some(&at) {
            self.moments.push(at);
        }
    }

    /// The first moment after `at` with an event.
    pub(crate) fn next(&self, at: f64) -> Option<u64> {
        let after = self.moments.partition_point(|moment| *moment as f64 <= at);
        self.moments.get(after).copied()
    }

    /// The last moment before `at` with an event.
    pub(crate) fn previous(&self, at: f64) -> Option<u64> {
        let before = self.moments.partition_point(|moment| (*moment as f64) < at);
        self.moments.get(before.checked_sub(1)?).copied()
    }

    pub(crate) fn view(&self, at: f64) -> View {
        let samples = self.members.values().filter_map(|changes| newest(changes, at));
        let sent = self.messages.partition_point(|flight| flight.sent as f64 <= at);
        let flying = self.messages[..sent].iter().rev();
        let flying = flying.take_while(|flight| (flight.sent + self.max_flight_ms) as f64 > at);
        View {
            details: samples.clone().map(|sample| sample.detail.clone()).collect(),
            scene: Scene {
                members: samples.map(|sample| sample.member.clone()).collect(),
                faults: newest(&self.faults, at).cloned().unwrap_or_default(),
                messages: flying
                    .filter(|flight| flight.is_in_flight(at))
                    .map(|f| f.drawn_at(at))
                    .collect(),
            },
        }
    }
}

fn newest<T>(changes: &[(u64, T)], at: f64) -> Option<&T> {
    let count = changes.partition_point(|(time, _)| *time as f64 <= at);
    changes.get(count.checked_sub(1)?).map(|(_, value)| value)
}
