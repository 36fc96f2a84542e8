//! Limits the rate of an action.

/// Allows an action at most once in `interval_ms`.
#[derive(Clone, Copy, Debug, Default)]
pub struct Throttle {
    interval_ms: u64,
    last: Option<u64>,
}

impl Throttle {
    /// A throttle that allows the first action at once.
    pub fn new(interval_ms: u64) -> Self {
        Self { interval_ms, last: None }
    }

    /// The milliseconds until the next action is allowed; 0 if it is allowed now.
    pub fn remaining_ms(&self, now: u64) -> u64 {
        self.last.map_or(0, |last| (last + self.interval_ms).saturating_sub(now))
    }

    /// Records an action.
    pub fn record(&mut self, now: u64) {
        self.last = Some(now);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_first_call_runs_at_once_and_the_next_after_a_pause() {
        let mut throttle = Throttle::new(100);
        assert_eq!(throttle.remaining_ms(5), 0);
        throttle.record(5);
        assert_eq!([5, 65, 105, 900].map(|now| throttle.remaining_ms(now)), [100, 40, 0, 0]);
    }
}
