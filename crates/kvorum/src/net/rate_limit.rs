//! Limits the rate at which a sender may send bytes, but allows bursts.

use std::sync::{Mutex, PoisonError};
use std::time::Duration;

use tokio::time::{Instant, sleep};

/// The limit. Thirty members behind one router use a tenth of it.
const BYTES_PER_SECOND: u64 = 8 * 1024 * 1024;

/// The size of a burst, as the time in which the rate allows as many bytes.
const BURST: Duration = Duration::from_secs(8);

/// The limit of a sender for all of its connections.
pub(crate) struct RateLimit {
    /// The time at which all bytes so far would have been sent at the rate limit.
    paid_at: Mutex<Instant>,
}

impl RateLimit {
    pub(crate) fn new() -> Self {
        Self { paid_at: Mutex::new(Instant::now()) }
    }

    /// Whether the sender may send a full burst again.
    pub(crate) fn is_idle(&self) -> bool {
        *self.paid_at.lock().unwrap_or_else(PoisonError::into_inner) <= Instant::now()
    }

    /// Counts bytes that have been read, and waits until more may be read.
    pub(crate) async fn charge(&self, bytes: usize) {
        let pause = self.pause_after(Instant::now(), bytes);
        // Even a timer of length zero takes a millisecond.
        if !pause.is_zero() {
            sleep(pause).await;
        }
    }

    fn pause_after(&self, now: Instant, bytes: usize) -> Duration {
        let cost = Duration::from_micros(bytes as u64 * 1_000_000 / BYTES_PER_SECOND);
        let mut paid_at = self.paid_at.lock().unwrap_or_else(PoisonError::into_inner);
        *paid_at = (*paid_at).max(now) + cost;
        paid_at.duration_since(now).saturating_sub(BURST)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_burst_passes_and_then_the_rate_counts() {
        let (limit, second) = (RateLimit::new(), BYTES_PER_SECOND as usize);
        let now = Instant::now();
        for _ in 0..BURST.as_secs() {
            assert_eq!(limit.pause_after(now, second), Duration::ZERO);
        }
        assert_eq!(limit.pause_after(now, second), Duration::from_secs(1));
        assert!(!limit.is_idle());
        let later = now + Duration::from_secs(60);
        assert_eq!(
            limit.pause_after(later, second),
            Duration::ZERO,
            "a pause restores the whole burst"
        );
    }
}
