//! Records which peer is at the other end of each link, so that the metrics can count traffic by
//! peer.

use std::collections::BTreeMap;
use std::time::Duration;

use api::frame::Frame;
use node::LinkId;

use crate::metrics::{Metrics, Traffic};

/// The peer at the other end of a link.
enum Peer {
    /// The peer has not sent its name yet.
    Unidentified,
    /// The peer has sent this name, but no known member has it yet.
    Named(String),
    /// The peer is a known member.
    Known(Traffic),
}

/// All direct links. Links to relays are not counted, because several members share one.
pub(super) struct PeerLinks {
    metrics: Metrics,
    links: BTreeMap<LinkId, Peer>,
}

impl PeerLinks {
    pub(super) fn new(metrics: Metrics) -> Self {
        Self { metrics, links: BTreeMap::new() }
    }

    pub(super) fn insert(&mut self, link: LinkId) {
        self.links.insert(link, Peer::Unidentified);
    }

    pub(super) fn remove(&mut self, link: LinkId) {
        self.links.remove(&link);
    }

    pub(super) fn sent(&self, link: LinkId, bytes: usize) {
        if let Some(Peer::Known(traffic)) = self.links.get(&link) {
            traffic.sent(bytes);
        }
    }

    /// Counts a frame that was received. One of the first frames has the name of the peer.
    pub(super) fn received(&mut self, link: LinkId, frame: &[u8]) {
        let Some(peer) = self.links.get_mut(&link) else { return };
        if let Peer::Unidentified = peer
            && let Ok(Frame::Present(identity)) = Frame::decode(frame)
        {
            *peer = Peer::Named(identity.name);
        }
        if let Peer::Named(name) = peer
            && let Some(traffic) = self.metrics.peer_traffic(name)
        {
            *peer = Peer::Known(traffic);
        }
        if let Peer::Known(traffic) = peer {
            traffic.received(frame.len());
        }
    }

    pub(super) fn record_round_trip(&self, link: LinkId, round_trip: Duration) {
        if let Some(Peer::Known(traffic)) = self.links.get(&link) {
            traffic.record_round_trip(round_trip);
        }
    }
}
