//! Animates the messages between members. A real message takes less than a millisecond, so it is
//! drawn for a longer time.

use std::collections::VecDeque;

use crate::rules::scene::{Kind, Message};

/// The duration of the animation of a message, in milliseconds.
pub const FLIGHT_MS: f64 = 550.0;
/// The shortest interval between two drawn heartbeats on the same path. More would hide other
/// messages.
const HEARTBEAT_MS: f64 = 1100.0;
/// The most messages that are drawn at the same time.
const FLYING: usize = 60;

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
    /// Each message with its number and the start of its animation.
    flying: VecDeque<(u64, f64, RecordedMessage)>,
    count: u64,
    /// The time of the last drawn heartbeat, by sender and receiver.
    heartbeats: Vec<(String, String, f64)>,
    still: bool,
}

fn is_heartbeat(kind: Kind) -> bool {
    matches!(kind, Kind::Heartbeat | Kind::HeartbeatAnswer)
}

impl Flights {
    /// If `still` is set, messages appear and disappear halfway instead of moving.
    pub fn new(still: bool) -> Self {
        Self { still, ..Self::default() }
    }

    /// Handles a recorded message. Returns false if it is not drawn.
    pub fn take(&mut self, now: f64, seen: RecordedMessage) -> bool {
        if self.flying.len() >= FLYING || (is_heartbeat(seen.kind) && !self.is_due(now, &seen)) {
            return false;
        }
        self.count += 1;
        self.flying.push_back((self.count, now, seen));
        true
    }

    fn is_due(&mut self, now: f64, seen: &RecordedMessage) -> bool {
        if self.still {
            return false;
        }
        let same_path =
            |(from, to, _): &&mut (String, String, f64)| *from == seen.from && *to == seen.to;
        match self.heartbeats.iter_mut().find(same_path) {
            Some((.., last)) if now < *last + HEARTBEAT_MS => return false,
            Some((.., last)) => *last = now,
            None => self.heartbeats.push((seen.from.clone(), seen.to.clone(), now)),
        }
        true
    }

    /// The current positions of the messages. Messages that have arrived are removed.
    pub fn messages(&mut self, now: f64) -> Vec<Message> {
        self.flying.retain(|(_, begun, _)| now < begun + FLIGHT_MS);
        let message = |(id, begun, seen): &(u64, f64, RecordedMessage)| Message {
            id: *id,
            from: seen.from.clone(),
            to: seen.to.clone(),
            kind: seen.kind,
            progress: if self.still { 0.5 } else { ((now - begun) / FLIGHT_MS).clamp(0.0, 1.0) },
        };
        self.flying.iter().map(message).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn seen(kind: Kind) -> RecordedMessage {
        RecordedMessage { from: "1".into(), to: "2".into(), kind, at: 0.0 }
    }

    #[test]
    fn a_message_is_drawn_until_it_arrives() {
        let mut flights = Flights::default();
        assert!(flights.take(10.0, seen(Kind::Append)));
        let halfway = flights.messages(10.0 + FLIGHT_MS / 2.0);
        assert_eq!((halfway.len(), halfway[0].progress), (1, 0.5));
        assert!(flights.messages(10.0 + FLIGHT_MS).is_empty());
    }

    #[test]
    fn only_some_heartbeats_and_bursts_are_drawn() {
        let mut flights = Flights::default();
        assert!(flights.take(0.0, seen(Kind::Heartbeat)));
        assert!(!flights.take(100.0, seen(Kind::Heartbeat)));
        assert!(flights.take(HEARTBEAT_MS, seen(Kind::Heartbeat)));
        let drawn = (0..2 * FLYING).filter(|_| flights.take(1.0, seen(Kind::Append))).count();
        assert_eq!(drawn, FLYING - 2);
    }
}
