//! Accepts each counter once, so that a duplicated or long-delayed frame is ignored.
//!
//! ```text
//!   highest - 1023                           highest
//!        │◄─────────── seen, one bit each ──────►│
//!  older: dropped                                 newer: accepted, and moves the window
//! ```
//!
//! A counter that is too far ahead is dropped, because it would move the window past the next valid
//! ones. If a slightly higher counter follows, the frames in between were lost, and the window
//! moves there. So no single frame can make all others look old.

/// The anti-replay window of RFC 4303, 3.4.3, for the frames from one run of a peer.
#[derive(Clone, Debug, Default)]
pub(crate) struct Window {
    /// The highest counter accepted; 0 before the first. Counters start at 1.
    highest: u64,
    /// The last counter that was too far ahead.
    ahead: u64,
    /// Bit `c % SIZE`: whether counter `c` was accepted. Invariant: valid for
    /// `highest - SIZE < c <= highest` only.
    seen: [u64; WORDS],
}

const WORDS: usize = 16;
const SIZE: u64 = WORDS as u64 * 64;

impl Window {
    /// Accepts a counter if it is new. Counters below the window are never accepted.
    pub(crate) fn accept(&mut self, counter: u64) -> bool {
        if counter == 0 || counter.saturating_add(SIZE) <= self.highest {
            return false;
        }
        if counter.saturating_sub(self.highest) > SIZE {
            let before = std::mem::replace(&mut self.ahead, counter);
            if counter <= before || counter - before > SIZE {
                return false;
            }
        }
        if counter > self.highest {
            self.move_to(counter);
        }
        debug_assert!(counter <= self.highest && self.highest - counter < SIZE);
        let (word, bit) = Self::bit_of(counter);
        let fresh = self.seen[word] & bit == 0;
        self.seen[word] |= bit;
        fresh
    }

    fn move_to(&mut self, counter: u64) {
        if counter - self.highest >= SIZE {
            self.seen = [0; WORDS];
        } else {
            for skipped in self.highest + 1..=counter {
                let (word, bit) = Self::bit_of(skipped);
                self.seen[word] &= !bit;
            }
        }
        self.highest = counter;
    }

    fn bit_of(counter: u64) -> (usize, u64) {
        let index = counter % SIZE;
        ((index / 64) as usize, 1 << (index % 64))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_counter_is_accepted_once() {
        let mut window = Window::default();
        assert!(!window.accept(0));
        for counter in [1, 3, 2, 700, 5, 1500] {
            assert!(window.accept(counter), "{counter}");
            assert!(!window.accept(counter), "{counter} again");
        }
        assert!(!window.accept(1500 - SIZE), "at the edge: too old");
        assert!(window.accept(1500 - SIZE + 1), "just inside");
        assert!(!window.accept(4));
    }

    #[test]
    fn one_large_counter_does_not_exclude_the_next_ones() {
        for far in [10 + SIZE, 11 + SIZE, 1 << 40, u64::MAX] {
            let mut window = Window::default();
            assert!(window.accept(10));
            assert_eq!(window.accept(far), far == 10 + SIZE);
            assert!(!window.accept(far), "a duplicate does not move the window");
            assert!(window.accept(11), "after {far}");
        }
    }

    #[test]
    fn after_many_lost_frames_the_second_frame_moves_the_window() {
        let mut window = Window::default();
        assert!(window.accept(10));
        assert!(!window.accept(5000));
        assert!(window.accept(5001));
        assert!(!window.accept(5001));
        assert!(!window.accept(11));
        assert!(window.accept(5002));
    }

    #[test]
    fn moving_by_the_whole_window_clears_it() {
        let mut window = Window::default();
        assert!(window.accept(7));
        assert!(window.accept(7 + SIZE));
        assert!(window.accept(6 + SIZE));
    }
}
