//! Decides whether a follower has room for the snapshot that it is offered. Its own store stays
//! until the snapshot is durable, so the disk needs space for both.
//!
//! A snapshot takes at least the bytes of its rows, and how much more depends on their sizes. So
//! the follower tries if the rows fit. After a failure it pauses, each time for longer, unless the
//! snapshot shrinks or the free space grows.

use crate::clock::Time;

/// The first pause after a failure, and how often it doubles.
const PAUSE_MS: u64 = 1000;
const MAX_DOUBLINGS: u32 = 9;

/// How often the pause doubles if this member would not notice more room.
const MAX_BLIND_DOUBLINGS: u32 = 6;

/// A change of the snapshot or of the free space by this fraction ends a pause.
const CHANGE_DIVISOR: u64 = 8;

/// The size of a snapshot.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Size {
    pub(crate) rows: u64,
    /// The bytes that the rows take in the leader's file, estimated.
    pub(crate) file: u64,
}

/// The last offer of a snapshot, and the back-off after attempts that found no space.
#[derive(Debug, Default)]
pub(crate) struct SpaceCheck {
    offered: Size,
    /// At the last attempt: the bytes of the rows, and the free bytes if the host measures them.
    attempt: (u64, Option<u64>),
    failures: u32,
    retry_at: Time,
}

impl SpaceCheck {
    /// Whether to request an offered snapshot.
    pub(crate) fn admits(&mut self, size: Size, free: Option<u64>, now: Time) -> bool {
        self.offered = size;
        let [free_now, free_before] = [free, self.attempt.1].map(|it| it.unwrap_or(u64::MAX));
        let is_far_below = |low: u64, high: u64| low < high - high / CHANGE_DIVISOR;
        let has_changed =
            is_far_below(size.rows, self.attempt.0) || is_far_below(free_before, free_now);
        let admits = size.rows <= free_now && (has_changed || now >= self.retry_at);
        if admits {
            self.attempt = (size.rows, free);
        }
        admits
    }

    /// Records that the requested snapshot has found no space.
    pub(crate) fn fail(&mut self, now: Time) {
        let is_blind = matches!(self.attempt, (0, _) | (_, None));
        let most = if is_blind { MAX_BLIND_DOUBLINGS } else { MAX_DOUBLINGS };
        self.retry_at = now + (PAUSE_MS << self.failures.min(most));
        self.failures += 1;
    }

    /// The disk space that the offered snapshot needs, estimated; 0 if it is not known.
    pub(crate) fn needed_bytes(&self) -> u64 {
        let too_little = self.attempt.1.filter(|_| self.failures > 0).unwrap_or(0);
        self.offered.file.max(self.offered.rows).max(too_little.saturating_add(too_little / 4))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_follower_pauses_for_longer_until_it_has_more_room() {
        let size = |rows| Size { rows, file: rows };
        let mut check = SpaceCheck::default();
        assert!(!check.admits(size(801), Some(800), Time::at(0)));
        let mut attempts = Vec::new();
        for second in 0..40 {
            if check.admits(size(800), Some(800), Time::at(second * 1000)) {
                check.fail(Time::at(second * 1000));
                attempts.push(second);
            }
        }
        assert_eq!((attempts, check.needed_bytes()), (vec![0, 1, 3, 7, 15, 31], 1000));
        let offers = [(700, 900), (699, 800), (699, 1000)];
        let admits =
            offers.map(|(rows, free)| check.admits(size(rows), Some(free), Time::at(40_000)));
        assert_eq!(admits, [false, true, true]);
    }
}
