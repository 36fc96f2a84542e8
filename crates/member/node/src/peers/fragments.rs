//! Sends a large body to a peer in *fragments*, so that hosts, relays and raft see a slow link make
//! progress. The receiver tells in *receipts* how far it is.
//!
//! ```text
//!  ├──Fragment{id 7, offset 0, length 80K}────►│
//!  ├──Fragment{id 7, offset 32K}───────────────►│
//!  │◄─Receipt{id 7, missing 16K}────────────────┤  with each tick
//!  ├──Fragment{id 7, offset 64K}─────── lost    │
//!  ├──Fragment{id 7, length 0}─────────────────►│  a marker: is the body still on its way?
//!  │◄─Receipt{id 7, missing 0}──────────────────┤  no, because a link keeps its order
//! ```
//!
//! A body that lacks a fragment is lost, as any frame may be. Ids are random, so that no fragments
//! are joined with those of a copy of the sender's memory.

use std::collections::VecDeque;

use api::frame::PeerBody;
use api::limits::{FRAME_BYTES, LINK_IDLE_MS};

use crate::clock::Time;

/// The most bodies that count as in flight. A peer whose disk is stuck sends no receipts.
const COUNTED_BODIES: usize = 1024;

/// The fragments that are exchanged with one boot of a peer.
#[derive(Clone, Debug, Default)]
pub(crate) struct Fragments {
    /// The ids and sizes of the bodies that were sent, until they have arrived or are known to be
    /// lost.
    in_flight: VecDeque<(u64, usize)>,
    last_receipt: (u64, u64),
    incoming: Option<Incoming>,
}

/// The last body of which a fragment has arrived.
#[derive(Clone, Debug, Default)]
struct Incoming {
    id: u64,
    joined: Vec<u8>,
    missing: u64,
    received_at: Time,
}

impl Fragments {
    /// Cuts an encoded body into encoded fragments with at most `size` of its bytes.
    pub(crate) fn cut(&mut self, id: u64, body: &[u8], size: usize) -> Vec<Vec<u8>> {
        if self.in_flight.len() == COUNTED_BODIES {
            self.in_flight.pop_front();
        }
        self.in_flight.push_back((id, body.len()));
        let length = body.len() as u64;
        let encode = |(offset, bytes)| PeerBody::Fragment { id, offset, length, bytes }.encode();
        (0..).step_by(size).zip(body.chunks(size)).map(encode).collect()
    }

    /// While a body may be on its way: the marker that finds out whether it is.
    pub(crate) fn marker(&self) -> Option<PeerBody<'static>> {
        let &(id, _) = self.in_flight.back()?;
        Some(PeerBody::Fragment { id, offset: 0, length: 0, bytes: &[] })
    }

    /// The size of the bodies in flight to the peer.
    pub(crate) fn sent_bytes(&self) -> usize {
        self.in_flight.iter().map(|(_, bytes)| bytes).sum()
    }

    /// The memory of the body that is arriving.
    pub(crate) fn joined_bytes(&self) -> usize {
        self.incoming.as_ref().map_or(0, |incoming| incoming.joined.capacity())
    }

    /// Handles a receipt, and returns whether it shows progress.
    pub(crate) fn handle_receipt(&mut self, id: u64, missing: u64) -> bool {
        if let Some(earlier) = self.in_flight.iter().position(|(sent, _)| *sent == id) {
            self.in_flight.drain(..earlier + usize::from(missing == 0));
        }
        std::mem::replace(&mut self.last_receipt, (id, missing)) != (id, missing)
    }

    /// Adds a fragment, and returns its body once that is complete. Fails if it is invalid.
    pub(crate) fn join(
        &mut self,
        (id, offset, length): (u64, u64, u64),
        bytes: &[u8],
        now: Time,
    ) -> Result<Option<Vec<u8>>, String> {
        let missing = length.checked_sub(offset.saturating_add(bytes.len() as u64));
        let missing = missing.filter(|_| length <= FRAME_BYTES as u64);
        let missing = missing.ok_or("a fragment has an invalid length")?;
        let earlier = self.incoming.take().filter(|earlier| earlier.id == id && offset > 0);
        let mut joined = earlier.map(|earlier| earlier.joined).unwrap_or_default();
        let is_next = joined.len() as u64 == offset && !bytes.is_empty();
        if is_next {
            joined.reserve_exact((length - offset) as usize);
            joined.extend_from_slice(bytes);
        }
        let body = (is_next && missing == 0).then(|| std::mem::take(&mut joined));
        self.incoming = Some(Incoming { id, joined, missing, received_at: now });
        Ok(body)
    }

    pub(crate) fn is_receiving(&self) -> bool {
        self.incoming.is_some()
    }

    /// The receipt for this tick, if fragments are arriving. It is repeated, because a relay
    /// disconnects a member that is silent. A body that has stalled is dropped.
    pub(crate) fn receipt(&mut self, now: Time) -> Option<PeerBody<'static>> {
        self.incoming.take_if(|incoming| now.since(incoming.received_at) > LINK_IDLE_MS);
        self.incoming
            .as_ref()
            .map(|&Incoming { id, missing, .. }| PeerBody::Receipt { id, missing })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_all_fragments_of_one_body_are_joined() {
        let mut fragments = Fragments::default();
        let mut join = |id, offset, bytes| fragments.join((id, offset, 3), bytes, Time::at(0));
        for (id, offset) in [(1, 0), (1, 2), (2, 0), (3, 1), (3, 2), (4, 0), (4, 1)] {
            assert_eq!(join(id, offset, b"a"), Ok(None));
        }
        assert_eq!(join(4, 2, b"b"), Ok(Some(b"aab".to_vec())));
        assert_eq!(join(4, 2, b"b"), Ok(None));
    }

    #[test]
    fn a_body_is_limited_in_length_and_in_silence() {
        let mut fragments = Fragments::default();
        let max = FRAME_BYTES as u64;
        let is_valid = |length| fragments.join((1, 0, length), b"ab", Time::at(0)).is_ok();
        assert_eq!([1, 2, max + 1, max].map(is_valid), [false, true, false, true]);
        assert!(fragments.receipt(Time::at(LINK_IDLE_MS)).is_some());
        assert!(fragments.receipt(Time::at(LINK_IDLE_MS + 1)).is_none());
    }

    #[test]
    fn a_repeated_receipt_is_no_progress() {
        let mut fragments = Fragments::default();
        assert_eq!([5, 5, 4].map(|it| fragments.handle_receipt(1, it)), [true, false, true]);
    }
}
