//! Detects entries that a member is slow to apply.

use std::time::{Duration, Instant};

use node::Counts;

use crate::log::{SLOW_APPLY, Throttle};

/// The warnings about slow entries in one second.
const WARNINGS_PER_SECOND: u32 = 10;

/// Measures how long the next committed entry has waited to be applied.
pub(super) struct ApplyTimer {
    /// The value of `--warning-apply-duration`.
    pub(super) expected: Duration,
    applied: u64,
    waiting_since: Option<Instant>,
    warnings: Throttle,
}

impl Default for ApplyTimer {
    fn default() -> Self {
        let warnings = Throttle::new(WARNINGS_PER_SECOND);
        Self { expected: SLOW_APPLY, applied: 0, waiting_since: None, warnings }
    }
}

impl ApplyTimer {
    /// Records a turn (one iteration of the node's event loop) from `began` to `now`. Returns
    /// whether the turn, or a single entry that took several turns, was slow, and logs it then. A
    /// long backlog of quick entries does not count.
    pub(super) fn is_slow(&mut self, began: Instant, now: Instant, counts: &Counts) -> bool {
        let waiting_since = self.waiting_since.unwrap_or(began);
        let has_applied = counts.applied > self.applied;
        self.applied = counts.applied;
        let has_backlog = counts.applied < counts.committed;
        self.waiting_since = has_backlog.then_some(if has_applied { now } else { waiting_since });
        let took = now - if has_applied { waiting_since } else { began };
        if took > self.expected && self.warnings.allows() {
            tracing::warn!(
                ?took,
                "expected-duration" = ?self.expected,
                "applied-index" = counts.applied,
                "apply request took too long"
            );
        }
        took > self.expected
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn one_slow_entry_counts_but_many_quick_ones_do_not() {
        let (mut timer, start) = (ApplyTimer::default(), Instant::now());
        let mut turn = |began: u64, ended: u64, committed, applied| {
            let at = |ms| start + Duration::from_millis(ms);
            let counts = Counts { committed, applied, ..Counts::default() };
            timer.is_slow(at(began), at(ended), &counts)
        };
        assert!(
            !turn(0, 40, 9, 3) && !turn(40, 80, 9, 6) && !turn(80, 120, 9, 9),
            "three quick entries are not slow"
        );
        assert!(!turn(9000, 9040, 10, 9) && !turn(9040, 9080, 10, 9), "entry 10 is still pending");
        assert!(turn(9080, 9120, 10, 10), "entry 10 took three turns");
        assert!(!turn(9120, 9130, 10, 10) && turn(9200, 9301, 10, 10), "a long turn is slow");
    }
}
