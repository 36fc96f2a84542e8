//! A member's monotonic time.

use std::ops::Add;

/// A point in time on the member's [`Clock`]. Spans of time are plain milliseconds.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Time(u64);

impl Time {
    /// A deadline that never passes.
    pub(crate) const NEVER: Self = Self(u64::MAX);

    #[cfg(test)]
    pub(crate) const fn at(ms: u64) -> Self {
        Self(ms)
    }

    /// The milliseconds since `earlier`, or 0 if that is later.
    pub(crate) fn since(self, earlier: Self) -> u64 {
        self.0.saturating_sub(earlier.0)
    }

    /// The time that is `ms` milliseconds earlier, but not before the clock's beginning.
    pub(crate) fn minus(self, ms: u64) -> Self {
        Self(self.0.saturating_sub(ms))
    }
}

impl Add<u64> for Time {
    type Output = Self;

    fn add(self, ms: u64) -> Self {
        Self(self.0 + ms)
    }
}

/// Follows the clock of the host, and divides time into raft's ticks.
pub(crate) struct Clock {
    now: Time,
    /// The total by which the host's clock has jumped backwards.
    stepped_back_ms: u64,
    /// The time for which the last tick was scheduled.
    ticked: Time,
    /// The time of the last input other than a tick.
    active_at: Time,
    /// What has to be added to the host's clock, with wrapping, to get the [date](Self::date_ms).
    date_offset_ms: Option<u64>,
}

impl Clock {
    pub(crate) fn new(host_now: u64) -> Self {
        let now = Time(host_now);
        Self { now, stepped_back_ms: 0, ticked: now, active_at: now, date_offset_ms: None }
    }

    pub(crate) fn now(&self) -> Time {
        self.now
    }

    /// The time that the host's clock shows. Unlike [`Self::now`], it may step back.
    pub(crate) fn wall(&self) -> u64 {
        self.on_host(self.now)
    }

    /// The milliseconds since 1970, if the host tells them.
    pub(crate) fn date_ms(&self) -> Option<u64> {
        self.date_offset_ms.map(|offset| self.wall().wrapping_add(offset))
    }

    pub(crate) fn set_date(&mut self, host_now: u64, date_ms: u64) {
        self.date_offset_ms = Some(date_ms.wrapping_sub(host_now));
    }

    pub(crate) fn ticked(&self) -> Time {
        self.ticked
    }

    /// Advances to the host's time, and returns the milliseconds that have passed. If the host's
    /// clock steps back, the member's time continues from its last value. Otherwise no timer would
    /// fire until the clock had caught up.
    pub(crate) fn advance(&mut self, host_now: u64) -> u64 {
        self.stepped_back_ms = self.stepped_back_ms.max(self.now.since(Time(host_now)));
        let before = std::mem::replace(&mut self.now, Time(host_now) + self.stepped_back_ms);
        self.now.since(before)
    }

    /// Converts a time to that of the host's clock.
    pub(crate) fn on_host(&self, time: Time) -> u64 {
        time.0 - self.stepped_back_ms
    }

    /// Takes the next tick, if it is due.
    pub(crate) fn take_tick(&mut self, interval_ms: u64) -> bool {
        let is_due = self.ticked + interval_ms <= self.now;
        if is_due {
            self.ticked = self.ticked + interval_ms;
        }
        is_due
    }

    /// Drops the ticks that were due more than `kept_ms` ago.
    pub(crate) fn skip_ticks(&mut self, kept_ms: u64) {
        self.ticked = self.ticked.max(self.now.minus(kept_ms));
    }

    pub(crate) fn record_activity(&mut self) {
        self.active_at = self.now;
    }

    /// The time since the last input other than a tick.
    pub(crate) fn idle_ms(&self) -> u64 {
        self.now.since(self.active_at)
    }
}

/// A lease's TTL in milliseconds.
pub(crate) fn millis(seconds: i64) -> u64 {
    u64::try_from(seconds).unwrap_or(0).saturating_mul(1000)
}
