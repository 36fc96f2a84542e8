//! Animates the messages between members. A real message takes less than a millisecond, so it is
//! drawn for a longer time. In a *flood* of messages no single one can be followed, so the marks
//! stand still, and the page leaves the processor to its members.

use std::collections::VecDeque;

use crate::cluster::rules::scene::{Kind, Message};

/// The duration of the animation of a message, in milliseconds.
pub const FLIGHT_MS: f64 = 550.0;
/// The shortest interval between two drawn heartbeats on the same path. More would hide other
/// messages, and keep an idle page drawing.
const HEARTBEAT_INTERVAL_MS: f64 = 2800.0;
/// The maximum number of messages that are drawn at the same time.
const IN_FLIGHT_MAX: usize = 60;
/// A flood is more than this many messages, heartbeats aside, within the window. It lasts for one
/// more window.
const FLOOD_MESSAGES: usize = 60;
const FLOOD_WINDOW_MS: f64 = 2000.0;

/// A recorded message.
#[derive(Clone, Debug, PartialEq)]
pub struct RecordedMessage {
    /// The name of the sender.
    pub from: String,
    /// The name of the receiver.
    pub to: String,
    /// The message's kind.
    pub kind: Kind,
    /// The time at which the message was sent, in milliseconds.
    pub at: f64,
}

/// The messages that are being drawn.
#[derive(Clone, Debug, Default)]
pub struct Flights {
    /// Each message with its id and the start time of its animation.
    in_flight: VecDeque<(u64, f64, RecordedMessage)>,
    last_id: u64,
    /// The time of the last drawn heartbeat, by sender and receiver.
    heartbeats: Vec<(String, String, f64)>,
    reduced_motion: bool,
    /// The times of the last messages that count for a flood, oldest first.
    recent: VecDeque<f64>,
    flooded_until: f64,
}

fn is_heartbeat(kind: Kind) -> bool {
    matches!(kind, Kind::Heartbeat | Kind::HeartbeatAnswer)
}

impl Flights {
    /// With `reduced_motion`, messages are shown halfway between sender and receiver instead of
    /// moving.
    pub fn new(reduced_motion: bool) -> Self {
        Self { reduced_motion, ..Self::default() }
    }

    /// Handles a recorded message. Returns false if it is not drawn.
    pub fn add(&mut self, now: f64, recorded: RecordedMessage) -> bool {
        if !is_heartbeat(recorded.kind) {
            self.count(now);
        }
        if self.is_flooded(now) {
            let is_alike = |message: &RecordedMessage| {
                message.from == recorded.from
                    && message.to == recorded.to
                    && message.kind == recorded.kind
            };
            if let Some((_, started, _)) = self.in_flight.iter_mut().find(|mark| is_alike(&mark.2))
            {
                *started = now;
                return true;
            }
        }
        let is_full = self.in_flight.len() >= IN_FLIGHT_MAX;
        if is_full || (is_heartbeat(recorded.kind) && !self.is_due(now, &recorded)) {
            return false;
        }
        self.last_id += 1;
        self.in_flight.push_back((self.last_id, now, recorded));
        true
    }

    /// Whether there are too many messages to animate.
    pub fn is_flooded(&self, now: f64) -> bool {
        now < self.flooded_until
    }

    /// Whether only heartbeats are in flight, as in an idle cluster.
    pub fn is_idle(&self) -> bool {
        self.in_flight.iter().all(|(.., message)| is_heartbeat(message.kind))
    }

    fn count(&mut self, now: f64) {
        self.recent.push_back(now);
        let oldest = (self.recent.len() > FLOOD_MESSAGES).then(|| self.recent.pop_front());
        if oldest.flatten().is_some_and(|oldest| now < oldest + FLOOD_WINDOW_MS) {
            self.flooded_until = now + FLOOD_WINDOW_MS;
        }
    }

    fn is_due(&mut self, now: f64, recorded: &RecordedMessage) -> bool {
        if self.reduced_motion {
            return false;
        }
        let same_path = |(from, to, _): &&mut (String, String, f64)| {
            *from == recorded.from && *to == recorded.to
        };
        match self.heartbeats.iter_mut().find(same_path) {
            Some((.., last)) if now < *last + HEARTBEAT_INTERVAL_MS => return false,
            Some((.., last)) => *last = now,
            None => self.heartbeats.push((recorded.from.clone(), recorded.to.clone(), now)),
        }
        true
    }

    /// The current positions of the messages. Messages that have arrived are removed.
    pub fn messages(&mut self, now: f64) -> Vec<Message> {
        self.in_flight.retain(|(_, started, _)| now < started + FLIGHT_MS);
        let is_still = self.reduced_motion || self.is_flooded(now);
        let progress = |started: f64| ((now - started) / FLIGHT_MS).clamp(0.0, 1.0);
        let message = |(id, started, recorded): &(u64, f64, RecordedMessage)| Message {
            id: *id,
            from: recorded.from.clone(),
            to: recorded.to.clone(),
            kind: recorded.kind,
            progress: if is_still { 0.5 } else { progress(*started) },
        };
        self.in_flight.iter().map(message).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn recorded(kind: Kind) -> RecordedMessage {
        RecordedMessage { from: "1".into(), to: "2".into(), kind, at: 0.0 }
    }

    #[test]
    fn a_message_is_drawn_until_it_arrives() {
        let mut flights = Flights::default();
        assert!(flights.add(10.0, recorded(Kind::Append)));
        let halfway = flights.messages(10.0 + FLIGHT_MS / 2.0);
        assert_eq!((halfway.len(), halfway[0].progress), (1, 0.5));
        assert!(flights.messages(10.0 + FLIGHT_MS).is_empty());
    }

    #[test]
    fn only_some_heartbeats_and_bursts_are_drawn() {
        let mut flights = Flights::default();
        assert!(flights.add(0.0, recorded(Kind::Heartbeat)));
        assert!(!flights.add(100.0, recorded(Kind::Heartbeat)));
        assert!(flights.add(HEARTBEAT_INTERVAL_MS, recorded(Kind::Heartbeat)));
        let to = |to: usize| RecordedMessage { to: to.to_string(), ..recorded(Kind::Append) };
        let drawn = (0..2 * IN_FLIGHT_MAX).filter(|number| flights.add(1.0, to(*number))).count();
        assert_eq!(drawn, IN_FLIGHT_MAX - 2);
    }

    #[test]
    fn a_flood_is_one_still_mark_on_each_path_until_it_ends() {
        let mut flights = Flights::default();
        let mut send = |times: std::ops::Range<u32>, step| {
            for now in times.clone().step_by(step) {
                flights.add(now.into(), recorded(Kind::Append));
                flights.messages(now.into());
            }
            let marks = flights.messages(times.end.into());
            marks.iter().map(|mark| (mark.id, mark.progress)).collect::<Vec<_>>()
        };
        assert_eq!(send(0..5000, 100).len(), 5);
        let flood = send(5000..8000, 10);
        assert!(matches!(flood[..], [(_, 0.5)]), "{flood:?}");
        assert_eq!(send(8000..9000, 10), flood);
        assert_eq!(send(9000..15_000, 100).len(), 5);
    }
}
