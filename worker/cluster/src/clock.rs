//! The members' clock, which stops while the host stalls. All members share the host's thread, so a
//! busy machine would otherwise cause elections that no test has asked for.

use faults::Time;
use node::Timing;

/// A step may be late by this part of an election timeout before the clock stops.
const LATENESS_DIVISOR: u64 = 5;

#[derive(Default)]
pub(crate) struct Clock {
    /// The length of all stalls so far.
    skipped: u64,
    /// The members' time at which the clock stops, unless there is a step before.
    stops_at: Option<Time>,
}

impl Clock {
    /// The members' time at a time of the host.
    pub(crate) fn read(&mut self, host: Time) -> Time {
        let now = (host - self.skipped).min(self.stops_at.unwrap_or(Time::MAX));
        self.skipped = host - now;
        now
    }

    pub(crate) fn expect_step(&mut self, at: Time, timing: Timing) {
        self.stops_at = at.checked_add(timing.election_ms / LATENESS_DIVISOR);
    }
}
