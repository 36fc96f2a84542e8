//! The clock by which the page's requests time out. It leaves out the time in which no answer could
//! have been handled, so that a slow device is not taken for a cluster that has failed.

/// A deadline that is noticed this many milliseconds late has passed during a stall of the page.
const STALL_MS: u64 = 500;

/// The milliseconds that are left to a deadline after a stall, for the answers that have queued up.
const RESPITE_MS: u64 = 1500;

/// Milliseconds that never run backwards.
#[derive(Debug, Default)]
pub struct Clock {
    now: u64,
    /// The real time at the last reading.
    read_at: u64,
    is_paused: bool,
    /// The deadline that has had its respite. It gets only one, because all timers of a hidden tab
    /// are late.
    postponed: Option<u64>,
}

impl Clock {
    /// The time, given the real time and the next deadline.
    pub fn read(&mut self, real: u64, deadline: Option<u64>) -> u64 {
        let elapsed = real.saturating_sub(std::mem::replace(&mut self.read_at, real));
        let now = if self.is_paused { self.now } else { self.now + elapsed };
        self.now = match deadline {
            Some(at) if now > at + STALL_MS && self.postponed != deadline => {
                self.postponed = deadline;
                self.now.max(at.saturating_sub(RESPITE_MS))
            }
            _ => now,
        };
        self.now
    }

    /// Stops the clock at its last reading, or lets it run again.
    pub fn set_paused(&mut self, is_paused: bool) {
        self.is_paused = is_paused;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_deadline_that_passes_in_a_stall_is_postponed_once() {
        let mut clock = Clock::default();
        assert_eq!(clock.read(100, Some(10_000)), 100);
        assert_eq!(clock.read(30_000, Some(10_000)), 8500);
        assert_eq!(clock.read(60_000, Some(10_000)), 38_500);
    }

    #[test]
    fn a_deadline_that_is_met_in_time_stays() {
        assert_eq!(Clock::default().read(1600, Some(1500)), 1600);
    }

    #[test]
    fn no_time_passes_in_a_pause() {
        let mut clock = Clock::default();
        clock.read(100, None);
        clock.set_paused(true);
        assert_eq!(clock.read(9000, Some(1600)), 100);
        clock.set_paused(false);
        assert_eq!(clock.read(9050, Some(1600)), 150);
    }
}
