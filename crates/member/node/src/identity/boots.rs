//! The *boots* (runs) of this directory. A peer remembers the last one that it has seen, and asks
//! for its random nonce in the next handshake, which an old copy of the directory does not know.
//!
//! Besides its latest boots, the directory keeps for each peer those that it may have *witnessed*
//! since their last handshake. So it can answer however long the peer stays away, and a boot that
//! it has not kept is one of another copy.

use api::identity::Boot;
use api::limits::BOOTS_KEPT;
use prost::Message;

/// The answer for a boot that the peer has certainly not seen of this directory.
pub(crate) const DISOWNED: u64 = 1;

/// The boots that are kept for a peer before it has connected.
pub(crate) const SPARE_WITNESSED: usize = 6;

/// The most boots that are kept for a peer whose handshakes never end. It may then have seen any.
pub(crate) const MAX_WITNESSED: usize = 16;

/// Slot 2: the latest boots. The boot with counter `first + i` had `nonces[i]`.
#[derive(Clone, PartialEq, Message)]
pub(crate) struct Boots {
    /// Invariant: at least 1 once a boot was added. Old boots are forgotten beyond [`BOOTS_KEPT`].
    #[prost(uint64, tag = "1")]
    pub(crate) first: u64,
    #[prost(fixed64, repeated, tag = "2")]
    pub(crate) nonces: Vec<u64>,
    /// Earlier boots, for the peers that have not connected since a release before 0.5.0. Nothing
    /// says which of them such a peer has seen.
    #[prost(message, optional, boxed, tag = "3")]
    pub(crate) untracked: Option<Box<Self>>,
    /// Whether the last boot has recorded which peers saw it. Releases before 0.5.0 do not, and
    /// drop this field.
    #[prost(bool, tag = "4")]
    pub(crate) is_tracked: bool,
}

impl Boots {
    /// Adds a boot, and forgets those beyond the latest `kept`.
    pub(crate) fn add(&mut self, nonce: u64, kept: usize, has_untracked_peers: bool) {
        self.first = self.first.max(1);
        if !has_untracked_peers {
            self.untracked = None;
        } else if self.untracked.is_none() && self.nonces.len() >= kept {
            self.untracked = Some(Box::new(self.clone()));
        }
        self.is_tracked = true;
        self.nonces.push(nonce);
        while self.nonces.len() > kept {
            self.nonces.remove(0);
            self.first += 1;
        }
    }

    pub(crate) fn last(&self) -> Boot {
        debug_assert!(self.first >= 1 && !self.nonces.is_empty(), "no boot was added");
        let nonce = self.nonces.last().copied().unwrap_or_default();
        Boot { counter: self.first + self.nonces.len() as u64 - 1, nonce }
    }

    pub(crate) fn nonce(&self, counter: u64) -> Option<u64> {
        let Some(index) = counter.checked_sub(self.first) else {
            return self.untracked.as_ref()?.nonce(counter);
        };
        self.nonces.get(usize::try_from(index).ok()?).copied()
    }
}

/// Whether a directory in its boot `current` may have forgotten its boot `seen`.
pub(crate) fn may_be_forgotten(seen: Boot, current: Boot) -> bool {
    current.counter.saturating_sub(seen.counter) >= BOOTS_KEPT as u64
}

#[cfg(test)]
mod tests {
    use super::*;

    fn after(count: u64, has_untracked_peers: bool) -> Boots {
        let mut boots = Boots::default();
        (1..=count).for_each(|counter| boots.add(counter * 10, BOOTS_KEPT, has_untracked_peers));
        boots
    }

    #[test]
    fn boots_are_counted_and_old_ones_forgotten() {
        let first = Boot { counter: 1, nonce: 10 };
        let boots = after(1024, false);
        assert_eq!(boots.last(), Boot { counter: 1024, nonce: 10_240 });
        assert_eq!(boots.nonce(1), Some(10));
        assert!(!may_be_forgotten(first, boots.last()));
        let boots = after(1025, false);
        assert_eq!([0, 1, 2, 1026].map(|it| boots.nonce(it)), [None, None, Some(20), None]);
        assert!(may_be_forgotten(first, boots.last()));
    }

    #[test]
    fn the_boots_of_an_earlier_release_are_kept_until_its_peers_have_returned() {
        let mut boots = after(3000, true);
        assert_eq!([1, 1024, 1025].map(|it| boots.nonce(it)), [Some(10), Some(10_240), None]);
        boots.add(7, BOOTS_KEPT, false);
        assert_eq!(boots.nonce(1), None);
    }
}
