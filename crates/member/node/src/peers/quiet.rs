//! What links and handshakes mean for [quiet guests](crate::running::quiet).

use api::limits::RELAY_CHECK_MS;

use super::{Peer, Peers};
use crate::clock::Time;
use crate::host::config::LinkId;

/// A relay closes the link of a member that sends nothing after a peer's frame. So the member that
/// has received the last frame of an exchange sends a report after this time.
const LAST_WORD_MS: u64 = RELAY_CHECK_MS / 3;

impl Peers {
    /// Records that a relay has forwarded the frame of a member.
    pub(crate) fn record_relayed(&mut self, link: LinkId, now: Time) {
        if let Some(link) = self.links.get_mut(&link) {
            link.unanswered_since.get_or_insert(now);
        }
    }

    pub(crate) fn record_sent(&mut self, link: LinkId) {
        if let Some(link) = self.links.get_mut(&link) {
            link.unanswered_since = None;
        }
    }

    /// Whether a relay has waited too long for a frame of this member.
    pub(crate) fn owes_last_word(&self, now: Time) -> bool {
        let attached = self.links.values().filter(|link| link.attached);
        attached.filter_map(|link| link.unanswered_since).any(|at| at + LAST_WORD_MS <= now)
    }

    /// Whether a hello, a receipt or a last word may have to be sent.
    pub(crate) fn needs_ticks(&self) -> bool {
        let is_busy = |peer: &Peer| {
            let mut open = peer.handshakes.iter().filter(|(path, it)| !peer.is_settled(**path, it));
            peer.active.as_ref().is_some_and(|active| active.fragments.is_receiving())
                || open.any(|(_, it)| !it.awaits_admission)
        };
        self.by_name.values().any(is_busy)
            || self.links.values().any(|link| link.attached && link.unanswered_since.is_some())
    }
}
