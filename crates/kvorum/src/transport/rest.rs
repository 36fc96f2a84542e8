//! Lets a relay's socket *rest* while its member sends no frames, as a quiet guest does. A member
//! asks for that by `?rests`. The relay leads the exchange, because a hidden page has slow timers.
//!
//! ```text
//!          no frame for two pings: the relay sends OFFER, and the member echoes it
//!  active ─────────────────────────────────────────────────────────────────────► resting
//!     ▲────────────── a frame or an empty text from the member ─────────────────────┘
//! ```
//!
//! At rest there are no pings, and the offer and its echo are repeated every [`LINK_REST_MS`].
//! Pings also stop if no offer is echoed, because a browser answers them for a frozen page.
//! worker/package/cloudflare/cluster/entrance.js has the same rules.

use std::sync::{Mutex, MutexGuard, PoisonError};

use api::limits::LINK_REST_MS;

use super::ping::PING_INTERVAL;

pub(crate) const OFFER: &str = "rest";

/// The intervals without a frame after which rest is offered.
const SILENT_INTERVALS: u64 = 2;

/// The intervals between two offers at rest.
const REST_INTERVALS: u64 = LINK_REST_MS / 1000 / PING_INTERVAL.as_secs();

/// What to send at the end of a [`PING_INTERVAL`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Due {
    Ping,
    PingAndOffer,
    Offer,
    Nothing,
}

/// Each state has the number of intervals since the member's last message.
#[derive(Clone, Copy)]
enum State {
    Active(u64),
    Resting(u64),
}

/// The state of one socket, which its reading and its writing half share.
pub(super) struct Rest(Mutex<State>);

impl Rest {
    pub(super) fn new() -> Self {
        Self(Mutex::new(State::Active(0)))
    }

    pub(super) fn begin(&self) {
        *self.state() = State::Resting(0);
    }

    pub(super) fn end(&self) {
        *self.state() = State::Active(0);
    }

    /// Counts an interval.
    pub(super) fn tick(&self) -> Due {
        let mut state = self.state();
        let (State::Active(count) | State::Resting(count)) = &mut *state;
        *count += 1;
        match *state {
            State::Active(..=SILENT_INTERVALS) => Due::Ping,
            State::Active(..=REST_INTERVALS) => Due::PingAndOffer,
            State::Active(_) | State::Resting(REST_INTERVALS) => Due::Offer,
            State::Resting(_) => Due::Nothing,
        }
    }

    fn state(&self) -> MutexGuard<'_, State> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

#[cfg(test)]
mod tests {
    use super::Due::{Nothing, Offer, Ping, PingAndOffer};
    use super::*;

    #[test]
    fn a_silent_socket_rests_until_its_next_frame() {
        let rest = Rest::new();
        let ticks = |count| Vec::from_iter((0..count).map(|_| rest.tick()));
        assert_eq!(ticks(4), [Ping, Ping, PingAndOffer, PingAndOffer]);
        rest.begin();
        assert_eq!(ticks(8), [[Nothing; 6].as_slice(), &[Offer, Nothing]].concat());
        rest.end();
        assert_eq!(ticks(1), [Ping]);
    }

    #[test]
    fn pongs_do_not_keep_a_member_that_echoes_no_offer() {
        let rest = Rest::new();
        let ticks = Vec::from_iter((0..9).map(|_| rest.tick()));
        assert_eq!(ticks[6..], [PingAndOffer, Offer, Offer]);
    }
}
