//! WebSocket pings that measure the round-trip time: the pong echoes the ping's timestamp.

use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use api::Bytes;
use tokio::time::Instant;
use tokio_tungstenite::tungstenite::{Error, Message};

pub(super) const PING_INTERVAL: Duration = Duration::from_secs(2);

pub(super) struct Pings {
    opened: Instant,
    answered: AtomicU64,
}

impl Pings {
    pub(super) fn new() -> Self {
        Self { opened: Instant::now(), answered: 0.into() }
    }

    /// The number of pongs so far.
    pub(super) fn answered(&self) -> u64 {
        self.answered.load(Ordering::Relaxed)
    }

    pub(super) fn next(&self) -> Message {
        let sent = u64::try_from(self.opened.elapsed().as_nanos()).unwrap_or(u64::MAX);
        Message::Ping(Bytes::copy_from_slice(&sent.to_be_bytes()))
    }

    /// The round-trip time of a ping, if this message is the answer to one.
    pub(super) fn round_trip(&self, message: Option<&Result<Message, Error>>) -> Option<Duration> {
        let Some(Ok(Message::Pong(sent))) = message else { return None };
        let sent = u64::from_be_bytes(sent[..].try_into().ok()?);
        self.answered.fetch_add(1, Ordering::Relaxed);
        self.opened.elapsed().checked_sub(Duration::from_nanos(sent))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_pong_gives_the_round_trip_time() {
        let pings = Pings { opened: Instant::now() - Duration::from_secs(1), ..Pings::new() };
        let round_trip = |bytes| pings.round_trip(Some(&Ok(Message::Pong(bytes))));
        let first = round_trip(vec![0; 8].into()).expect("a valid timestamp");
        assert!(first >= Duration::from_secs(1));
        let Message::Ping(sent) = pings.next() else { panic!("expected a ping") };
        let second = round_trip(sent).expect("a valid timestamp");
        assert!(
            second + Duration::from_secs(1) <= pings.opened.elapsed(),
            "it counts from the ping"
        );
        assert_eq!(round_trip(Bytes::new()), None, "a browser may send an unsolicited pong");
        assert_eq!(round_trip(vec![255; 8].into()), None, "a future timestamp is invalid");
        assert_eq!(pings.round_trip(None), None);
    }
}
