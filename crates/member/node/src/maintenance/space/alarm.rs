//! The progress of this member's NOSPACE alarm. Whether it is raised is replicated, and whether the
//! disk is its cause is [noted](super::note) in the log. Only such an alarm ends by itself.
//!
//! ```text
//!           a write is refused, or      the disk: once        a leader
//!           the disk stops the cluster  the note is durable   is known
//!  Settled ───────────────────► Wanted ───────────► Noted ───────────► Proposed
//!   ▲ │ ▲                        │ ▲ └──────────── the quota ─────────► │ │
//!   │ │ │                        │ └────────── no answer in time ───────┘ │
//!   │ │ └─── the alarm is raised, or its cause has gone ──────────────────┘
//!   │ ▼ the alarm is for the disk, and the cluster has room
//!  Relieved ── back after a pause, which disarms it; or at once, if the room is gone
//! ```
//!
//! A disk at its limit often has room for a moment. So the pause is short only if the disk has
//! gained space since the alarm, and otherwise grows with each alarm that returns.

use crate::local::clock::Time;

/// The time after which the alarm is proposed again if it was not applied.
pub(crate) const RETRY_MS: u64 = 2000;

/// The pauses before the first and each further attempt to disarm.
const PAUSES_MS: [u64; 4] = [2000, 16_000, 64_000, 256_000];

/// The attempts that are skipped while a disk is measured to have gained no space.
const FUTILE_ATTEMPTS: usize = 2;

/// An alarm that has stayed away so long does not count as having returned.
const RECOVERED_MS: u64 = 60_000;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Cause {
    Disk,
    Quota,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
enum Progress {
    /// Nothing is due, whether the alarm is raised or not.
    #[default]
    Settled,
    Wanted(Cause),
    Noted,
    Proposed(Cause, Time),
    /// The cluster has had room since this time.
    Relieved(Time),
}

/// What a disk offers for further writes.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Capacity {
    /// The free bytes, if the host measures them.
    pub(crate) free_bytes: Option<u64>,
    /// The revision up to which the history is compacted.
    pub(crate) compact_revision: i64,
}

/// What the member's disk means for the cluster.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Situation {
    /// The disk has room.
    Room,
    /// It is low, and a connected majority has room.
    LeftBehind,
    /// It is low, and a majority has room only with voters that are down. They count as having
    /// room, because an alarm would outlast their return.
    Uncertain,
    /// It is low, and no majority has room.
    Stopped,
}

/// The facts on which the next step depends.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Facts {
    pub(crate) situation: Situation,
    /// Whether a connected majority has room without this member, whatever its own disk has.
    pub(crate) is_dispensable: bool,
    pub(crate) capacity: Capacity,
    /// The free bytes that count as a gain.
    pub(crate) gain_bytes: u64,
    pub(crate) is_raised: bool,
    /// Whether the alarm, raised or proposed, is for the disk, and this member is to disarm it.
    pub(crate) may_disarm: bool,
    pub(crate) is_note_durable: bool,
    pub(crate) has_leader: bool,
}

/// What the member has to do for its alarm.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Step {
    Note,
    Raise(Cause),
    Disarm,
}

#[derive(Debug, Default)]
pub(crate) struct Alarm {
    progress: Progress,
    /// The least capacity since the alarm was proposed; `None` after a start.
    least: Option<Capacity>,
    /// The recent attempts to disarm, and the time of the last.
    attempts: (usize, Time),
}

impl Alarm {
    /// Whether the alarm is still to be raised. Writes that need space are refused meanwhile.
    pub(crate) fn is_pending(&self) -> bool {
        !matches!(self.progress, Progress::Settled | Progress::Relieved(_))
    }

    /// Asks for the alarm after a refused write. For the quota it is raised even if there is space
    /// again by then.
    pub(crate) fn request(&mut self, cause: Cause) {
        if !self.is_pending() {
            self.enter(Progress::Settled);
            self.enter(Progress::Wanted(cause));
        }
    }

    /// Takes the transitions that are due, up to the first that needs a step.
    pub(crate) fn advance(&mut self, facts: Facts, now: Time) -> Option<Step> {
        if let Some(least) = &mut self.least {
            least.free_bytes = least.free_bytes.min(facts.capacity.free_bytes);
        }
        loop {
            let (next, step) = self.transition(facts, now)?;
            self.enter(next);
            let (attempts, last_at) = self.attempts;
            match step {
                None => continue,
                Some(Step::Note) => {}
                Some(Step::Raise(_)) => {
                    self.least = Some(facts.capacity);
                    self.attempts.0 = if now.since(last_at) < RECOVERED_MS { attempts } else { 0 };
                }
                Some(Step::Disarm) => self.attempts = (attempts + 1, now),
            }
            return step;
        }
    }

    fn transition(&self, facts: Facts, now: Time) -> Option<(Progress, Option<Step>)> {
        use Cause::{Disk, Quota};
        use Progress::{Noted, Proposed, Relieved, Settled, Wanted};
        use Situation::{LeftBehind, Room, Stopped, Uncertain};
        let Facts { situation, is_raised, has_leader, .. } = facts;
        let is_relieved = facts.may_disarm && matches!(situation, Room | LeftBehind);
        Some(match (self.progress, situation) {
            (Wanted(_) | Noted | Proposed(..), _) if is_raised => (Settled, None),
            // A member that is left behind would never apply its alarm, and would keep raising it.
            (Wanted(_) | Noted | Proposed(..), LeftBehind | Uncertain) => (Settled, None),
            (Wanted(Disk) | Noted, Room) => (Settled, None),
            (Wanted(Disk), _) => (Noted, Some(Step::Note)),
            (Wanted(Quota), _) if has_leader => (Proposed(Quota, now), Some(Step::Raise(Quota))),
            (Noted, _) if has_leader && facts.is_note_durable => {
                (Proposed(Disk, now), Some(Step::Raise(Disk)))
            }
            (Proposed(cause, at), _) if at + RETRY_MS <= now => (Wanted(cause), None),
            (Settled, Stopped) if !is_raised => (Wanted(Disk), None),
            (Settled, _) if is_relieved => (Relieved(now), None),
            (Relieved(_), _) if !is_relieved => (Settled, None),
            (Relieved(since), _) if has_leader && since + self.pause_ms(facts) <= now => {
                (Settled, Some(Step::Disarm))
            }
            _ => return None,
        })
    }

    fn pause_ms(&self, Facts { capacity, gain_bytes, is_dispensable, .. }: Facts) -> u64 {
        let pause = |attempt: usize| PAUSES_MS[attempt.min(PAUSES_MS.len() - 1)];
        let (attempts, _) = self.attempts;
        let Some(least) = self.least.filter(|_| !is_dispensable) else {
            return pause(attempts);
        };
        match capacity.free_bytes.zip(least.free_bytes) {
            _ if capacity.compact_revision > least.compact_revision => pause(0),
            Some((free, least)) if free >= least.saturating_add(gain_bytes) => pause(0),
            // The alarm has come and gone between two measurements.
            Some((free, _)) if free / 2 >= gain_bytes => pause(attempts),
            Some(_) => pause(attempts + FUTILE_ATTEMPTS),
            None => pause(attempts),
        }
    }

    fn enter(&mut self, next: Progress) {
        use Progress::{Noted, Proposed, Relieved, Settled, Wanted};
        let is_drawn = matches!(
            (self.progress, next),
            (_, Settled)
                | (Settled, Wanted(_) | Relieved(_))
                | (Wanted(Cause::Disk), Noted)
                | (Wanted(Cause::Quota), Proposed(Cause::Quota, _))
                | (Noted, Proposed(Cause::Disk, _))
                | (Proposed(..), Wanted(_))
        );
        debug_assert!(is_drawn, "the alarm cannot go from {:?} to {next:?}", self.progress);
        self.progress = next;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const FULL: Facts = Facts {
        situation: Situation::Stopped,
        is_dispensable: false,
        capacity: Capacity { free_bytes: None, compact_revision: 0 },
        gain_bytes: 100,
        is_raised: false,
        may_disarm: true,
        is_note_durable: true,
        has_leader: true,
    };

    /// Raises the alarm at `now`, gives room, and returns the seconds until it is disarmed.
    fn episode(alarm: &mut Alarm, now: &mut u64, before: Capacity, after: Capacity) -> u64 {
        let full = Facts { capacity: before, ..FULL };
        assert_eq!(alarm.advance(full, Time::at(*now)), Some(Step::Note));
        assert_eq!(alarm.advance(Facts { is_note_durable: false, ..full }, Time::at(*now)), None);
        assert_eq!(alarm.advance(full, Time::at(*now)), Some(Step::Raise(Cause::Disk)));
        let room = Facts { situation: Situation::Room, capacity: after, is_raised: true, ..FULL };
        let began = *now;
        while alarm.advance(room, Time::at(*now)) != Some(Step::Disarm) {
            *now += 1000;
        }
        (*now - began) / 1000
    }

    #[test]
    fn a_disk_that_gains_nothing_does_not_hold_up_a_majority_with_room() {
        let full =
            Facts { capacity: Capacity { free_bytes: Some(10), compact_revision: 0 }, ..FULL };
        for situation in [Situation::Room, Situation::LeftBehind] {
            let mut alarm = Alarm::default();
            while alarm.advance(full, Time::at(0)).is_some() {}
            let spared = Facts { situation, is_dispensable: true, is_raised: true, ..full };
            assert_eq!(alarm.advance(spared, Time::at(1000)), None);
            assert_eq!(alarm.advance(spared, Time::at(3000)), Some(Step::Disarm));
        }
    }

    #[test]
    fn an_alarm_that_returns_stays_longer_unless_the_disk_has_gained_space() {
        let (mut alarm, mut now) = (Alarm::default(), 0);
        let mut pause = |before, after| episode(&mut alarm, &mut now, before, after);
        let blind = Capacity::default();
        assert_eq!([(); 5].map(|()| pause(blind, blind)), [2, 16, 64, 256, 256]);
        assert_eq!(pause(blind, Capacity { compact_revision: 1, ..blind }), 2);
        let free = |bytes| Capacity { free_bytes: Some(bytes), ..blind };
        assert_eq!(pause(free(10), free(110)), 2);
        assert_eq!(episode(&mut Alarm::default(), &mut 0, free(10), free(109)), 64);
    }
}
