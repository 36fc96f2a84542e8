//! A leaky bucket that limits the bytes per second from one client address, but allows bursts.

use std::sync::{Mutex, PoisonError};
use std::time::Duration;

use tokio::time::{Instant, sleep};

/// The sustained rate. For scale, thirty members behind one NAT router use a tenth of it.
const BYTES_PER_SECOND: u64 = 8 * 1024 * 1024;

/// The size of a burst, in seconds of traffic at the full rate.
const BURST: Duration = Duration::from_secs(8);

/// The bucket of one address, which all its connections share.
pub(crate) struct RateLimit {
    /// The time at which all bytes so far would have been sent at the rate limit.
    drained_at: Mutex<Instant>,
}

impl RateLimit {
    pub(crate) fn new() -> Self {
        Self { drained_at: Mutex::new(Instant::now()) }
    }

    /// Whether the sender may send a full burst again.
    pub(crate) fn is_idle(&self) -> bool {
        *self.drained_at.lock().unwrap_or_else(PoisonError::into_inner) <= Instant::now()
    }

    /// Counts bytes that have been read, and waits until more may be read.
    pub(crate) async fn charge(&self, bytes: usize) {
        let delay = self.delay_after(Instant::now(), bytes);
        // Avoid `sleep` if there is no delay, because it takes at least a millisecond.
        if !delay.is_zero() {
            sleep(delay).await;
        }
    }

    fn delay_after(&self, now: Instant, bytes: usize) -> Duration {
        let cost = Duration::from_micros(bytes as u64 * 1_000_000 / BYTES_PER_SECOND);
        let mut drained_at = self.drained_at.lock().unwrap_or_else(PoisonError::into_inner);
        *drained_at = (*drained_at).max(now) + cost;
        drained_at.duration_since(now).saturating_sub(BURST)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_bytes_beyond_the_burst_are_delayed() {
        let (limit, bytes_per_second) = (RateLimit::new(), BYTES_PER_SECOND as usize);
        let now = Instant::now();
        for _ in 0..BURST.as_secs() {
            assert_eq!(limit.delay_after(now, bytes_per_second), Duration::ZERO);
        }
        assert_eq!(limit.delay_after(now, bytes_per_second), Duration::from_secs(1));
        assert!(!limit.is_idle());
        let later = now + Duration::from_secs(60);
        assert_eq!(
            limit.delay_after(later, bytes_per_second),
            Duration::ZERO,
            "a pause restores the whole burst"
        );
    }
}
