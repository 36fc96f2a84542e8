//! Exponential backoff.

/// The range of the pauses between attempts, in milliseconds.
#[derive(Clone, Copy, Debug)]
pub struct Backoff {
    /// The pause before the second attempt.
    pub first_ms: u32,
    /// The longest pause.
    pub longest_ms: u32,
}

/// The pauses between attempts to connect to the hub.
pub const HUB: Backoff = Backoff { first_ms: 50, longest_ms: 2500 };

/// The pauses before a crashed Worker is restarted.
pub const WORKER: Backoff = Backoff { first_ms: 250, longest_ms: 10_000 };

impl Backoff {
    /// The pause after this number of consecutive failures.
    pub fn pause_ms(&self, failures: u32) -> u32 {
        let doublings = failures.saturating_sub(1).min(16);
        self.first_ms.saturating_mul(1 << doublings).min(self.longest_ms)
    }

    /// The pause with random jitter, between half and all of it, so that clients do not all
    /// reconnect to a hub at once. `random` is in `0.0..1.0`.
    pub fn jittered_ms(&self, failures: u32, random: f64) -> u32 {
        let pause = f64::from(self.pause_ms(failures));
        (pause * (0.5 + random / 2.0)) as u32
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn pauses_double_up_to_the_maximum() {
        let pauses: Vec<u32> = (1..8).map(|n| WORKER.pause_ms(n)).collect();
        assert_eq!(pauses, [250, 500, 1000, 2000, 4000, 8000, 10_000]);
        assert_eq!(HUB.pause_ms(u32::MAX), 2500);
    }

    #[test]
    fn jitter_is_between_half_and_all_of_the_pause() {
        assert_eq!(HUB.jittered_ms(1, 0.0), 25);
        assert!(HUB.jittered_ms(100, 0.999) <= 2500);
    }
}
