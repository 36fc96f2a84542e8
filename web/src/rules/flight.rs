//! Animates the messages between members. A real message takes less than a millisecond, so it is
//! drawn for a longer time.

use std::collections::VecDeque;

use crate::rules::scene::{Kind, Message};

/// The duration of the animation of a message, in milliseconds.
pub const FLIGHT_MS: f64 = 550.0;
/// The shortest interval between two drawn heartbeats on the same path. More would hide other
/// messages.
const HEARTBEAT_INTERVAL_MS: f64 = 1100.0;
/// The maximum number of messages that are drawn at the same time.
const IN_FLIGHT_MAX: usize = 60;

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
        let is_full = self.in_flight.len() >= IN_FLIGHT_MAX;
        if is_full || (is_heartbeat(recorded.kind) && !self.is_due(now, &recorded)) {
            return false;
        }
        self.last_id += 1;
        self.in_flight.push_back((self.last_id, now, recorded));
        true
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
        let progress = |started: f64| ((now - started) / FLIGHT_MS).clamp(0.0, 1.0);
        let message = |(id, started, recorded): &(u64, f64, RecordedMessage)| Message {
            id: *id,
            from: recorded.from.clone(),
            to: recorded.to.clone(),
            kind: recorded.kind,
            progress: if self.reduced_motion { 0.5 } else { progress(*started) },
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
        let drawn =
            (0..2 * IN_FLIGHT_MAX).filter(|_| flights.add(1.0, recorded(Kind::Append))).count();
        assert_eq!(drawn, IN_FLIGHT_MAX - 2);
    }
}
