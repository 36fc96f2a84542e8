//! Decides when this member disarms the alarm that it has raised for its disk, and when a leader
//! disarms those of others. A disk at its limit often has room for a moment, so the room has to
//! last for a pause, which depends on its evidence.

use crate::clock::Time;

/// The pause for room that is measured, or that a compaction has made.
const PAUSE_MS: u64 = 2000;

/// The pause for a disk that takes writes, but is measured to be nearly full.
const SCARCE_PAUSE_MS: u64 = 60_000;

/// The pauses before the first and each further attempt without a measurement.
const GROWING_PAUSES_MS: [u64; 4] = [PAUSE_MS, 16_000, 64_000, 256_000];

/// An alarm that has stayed away so long does not count as having returned.
const RECOVERED_MS: u64 = 60_000;

/// What is known about the free space of the cluster.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Headroom {
    /// This disk has ample free space, or a majority of other voters has room and no alarm.
    Sufficient,
    /// This disk takes writes, but has little free space.
    Scarce,
    /// Only an attempt can tell: the host cannot measure.
    Unknown,
}

#[derive(Debug, Default)]
pub(crate) struct Disarming {
    /// The time since which this member's disk has had room.
    has_space_since: Option<Time>,
    attempts: usize,
    attempted_at: Time,
    /// The compacted revision when the alarm was last raised or disarmed; `None` after a start or
    /// a purge.
    compact_revision: Option<i64>,
    /// The time since which this leader has seen alarms that their members cannot disarm.
    orphaned_at: Option<Time>,
}

impl Disarming {
    /// Records that the alarm is proposed.
    pub(crate) fn record_alarm(&mut self, compact_revision: i64, now: Time) {
        if now.since(self.attempted_at) >= RECOVERED_MS {
            self.attempts = 0;
        }
        self.compact_revision = Some(compact_revision);
    }

    /// Records that a purge has made room. The alarm may have been raised after its compaction.
    pub(crate) fn record_purge(&mut self) {
        self.compact_revision = None;
    }

    /// Records whether the alarm is raised for the disk although the disk has room.
    pub(crate) fn set_has_space(&mut self, has_space: bool, now: Time) {
        self.has_space_since = has_space.then(|| self.has_space_since.unwrap_or(now));
    }

    /// Returns whether to disarm the alarm now, and counts that attempt.
    pub(crate) fn attempt(&mut self, headroom: Headroom, compact_revision: i64, now: Time) -> bool {
        let pause_ms = match headroom {
            _ if self.compact_revision != Some(compact_revision) => PAUSE_MS,
            Headroom::Sufficient => PAUSE_MS,
            Headroom::Scarce => SCARCE_PAUSE_MS,
            Headroom::Unknown => GROWING_PAUSES_MS[self.attempts.min(GROWING_PAUSES_MS.len() - 1)],
        };
        let is_due = self.has_space_since.take_if(|since| *since + pause_ms <= now).is_some();
        if is_due {
            self.attempts += 1;
            self.attempted_at = now;
            self.compact_revision = Some(compact_revision);
        }
        is_due
    }

    /// Records whether this member leads, and sees alarms that their members cannot disarm.
    pub(crate) fn set_orphaned(&mut self, is_orphaned: bool, now: Time) {
        self.orphaned_at = is_orphaned.then(|| self.orphaned_at.unwrap_or(now));
    }

    /// Returns whether to disarm those alarms now. A further attempt follows after another pause.
    pub(crate) fn attempt_orphans(&mut self, now: Time) -> bool {
        self.orphaned_at.take_if(|since| *since + PAUSE_MS <= now).is_some()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The seconds for which each of five alarms in a row outlasts the full disk.
    fn pauses(headroom: Headroom, compactions: i64) -> [u64; 5] {
        let mut disarming = Disarming::default();
        let mut now = Time::at(0);
        [(); 5].map(|()| {
            let began = now;
            disarming.record_alarm(0, now);
            disarming.set_has_space(true, now);
            while !disarming.attempt(headroom, compactions, now) {
                now = now + 1000;
            }
            now.since(began) / 1000
        })
    }

    #[test]
    fn the_pause_grows_only_without_a_measurement_or_a_compaction() {
        assert_eq!(pauses(Headroom::Sufficient, 0), [2; 5]);
        assert_eq!(pauses(Headroom::Scarce, 0), [60; 5]);
        assert_eq!(pauses(Headroom::Unknown, 0), [2, 16, 64, 256, 256]);
        assert_eq!(pauses(Headroom::Scarce, 1), [2; 5]);
        assert_eq!(pauses(Headroom::Unknown, 1), [2; 5]);
    }
}
