//! Tells an idle socket from one on which a large message arrives slowly.

use std::time::Duration;

use api::limits::{LINK_IDLE_MS, LINK_REST_MS};
use tokio::time::Instant;
use tokio_tungstenite::tungstenite::Message;

/// Browsers answer pings at once, even in a hidden tab.
const IDLE_TIMEOUT: Duration = Duration::from_millis(LINK_IDLE_MS);

/// The bytes of an unfinished message that count as progress. Fewer keep no buffer.
const PROGRESS_BYTES: u64 = 32 * 1024;

/// The header of a ping or a pong, with its mask.
const CONTROL_HEADER_BYTES: u64 = 6;

/// The deadline for a socket's next sign of life. `read` is always the total of its bytes.
pub(super) struct Idle {
    deadline: Instant,
    /// Where the unfinished message begins; `None` before the first frame. Only a whole frame
    /// extends the first deadline: a browser sends pongs even for a page that never registers.
    start: Option<u64>,
    /// The bytes of that message at the last check, in units of [`PROGRESS_BYTES`].
    progress: u64,
}

impl Idle {
    pub(super) fn new(now: Instant) -> Self {
        Self { deadline: now + IDLE_TIMEOUT, start: None, progress: 0 }
    }

    /// Records that a frame was handled.
    pub(super) fn frame(&mut self, now: Instant, read: u64) {
        *self = Self { start: Some(read), ..Self::new(now) };
    }

    /// Records that the socket begins or continues to [rest](super::rest).
    pub(super) fn rest(&mut self, now: Instant, read: u64) {
        if self.start.is_some() {
            self.frame(now + Duration::from_millis(LINK_REST_MS), read);
        }
    }

    /// Records a ping, a pong, or a while without a message.
    pub(super) fn advance(&mut self, now: Instant, read: u64, control: Option<&Message>) {
        if let Some(start) = &mut self.start {
            let bytes = control.map_or(0, |message| message.len() as u64 + CONTROL_HEADER_BYTES);
            *start = read.min(*start + bytes);
            let before = std::mem::replace(&mut self.progress, (read - *start) / PROGRESS_BYTES);
            if self.progress > before || self.progress == 0 && control.is_some() {
                self.deadline = self.deadline.max(now + IDLE_TIMEOUT);
            }
        }
    }

    pub(super) fn has_expired(&self, now: Instant) -> bool {
        now >= self.deadline
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The second in which a socket expires that gets a megabyte, and then these bytes each second.
    fn expiry(is_registered: bool, bytes: u64, control: Option<&Message>) -> Option<u64> {
        let opened = Instant::now();
        let mut idle = Idle::new(opened);
        if is_registered {
            idle.frame(opened, 0);
        }
        let at = |second| opened + Duration::from_secs(second);
        (0..100).find(|&second| {
            idle.advance(at(second), (1 << 20) + second * bytes, control);
            idle.has_expired(at(second))
        })
    }

    #[test]
    fn only_a_registered_socket_rests_and_a_late_pong_does_not_end_that() {
        let (opened, pong) = (Instant::now(), Message::Pong(<_>::default()));
        let at = |second| opened + Duration::from_secs(second);
        let mut idle = Idle::new(opened);
        idle.rest(opened, 0);
        assert!(idle.has_expired(at(8)));
        idle.frame(opened, 0);
        idle.rest(opened, 0);
        idle.advance(opened, CONTROL_HEADER_BYTES, Some(&pong));
        assert!(!idle.has_expired(at(21)) && idle.has_expired(at(22)));
    }

    #[test]
    fn a_slow_message_keeps_a_socket_and_a_trickle_does_not() {
        let (enough, pong) = (PROGRESS_BYTES / 8, Message::Pong(<_>::default()));
        assert_eq!(expiry(true, enough, None), None);
        assert_eq!(expiry(true, enough - 1, None), Some(8));
        assert_eq!(expiry(true, CONTROL_HEADER_BYTES, Some(&pong)), Some(8));
        assert_eq!(expiry(false, enough, Some(&pong)), Some(8));
    }
}
