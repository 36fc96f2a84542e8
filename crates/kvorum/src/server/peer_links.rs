//! Records which peer is at the other end of each link, so that the metrics can count traffic by
//! peer, and the log can name a peer of another cluster.

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use api::frame::Frame;
use api::identity::ClusterId;
use api::report::{LinkState, MemberReport};
use node::LinkId;

use crate::metrics::{Metrics, Traffic};

/// How long a member that has met another cluster waits for its own, before it logs the mismatch.
const MISMATCH_DELAY: Duration = Duration::from_secs(3);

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
    /// The cluster that a peer has named, its name, and the time at which it did.
    met: Option<(ClusterId, String, Instant)>,
    has_logged_mismatch: bool,
}

impl PeerLinks {
    pub(super) fn new(metrics: Metrics) -> Self {
        Self { metrics, links: BTreeMap::new(), met: None, has_logged_mismatch: false }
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
            if let Some((cluster, _)) = identity.formed {
                self.met.get_or_insert_with(|| (cluster, identity.name.clone(), Instant::now()));
            }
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

    /// Logs once that a peer belongs to another cluster, if this member reaches none of its own.
    /// Charts wait for etcd's words in that line, and then replace the member.
    pub(super) fn log_other_cluster(&mut self, report: Option<&MemberReport>) {
        let met = self.met.take_if(|(_, _, at)| at.elapsed() >= MISMATCH_DELAY);
        let Some(((theirs, name, _), report)) = met.zip(report) else { return };
        let Some(ours) = report.cluster.filter(|ours| *ours != theirs) else { return };
        let is_alone = report.peers.iter().all(|peer| peer.link != LinkState::Up);
        if is_alone && report.leader.is_none() && !self.has_logged_mismatch {
            self.has_logged_mismatch = true;
            tracing::error!(
                error = "cluster ID mismatch",
                "member {name} is in cluster {theirs}, and this member in cluster {ours}. If that \
                 cluster is the one to keep, add this member to it with an empty directory"
            );
        }
    }

    pub(super) fn record_round_trip(&self, link: LinkId, round_trip: Duration) {
        if let Some(Peer::Known(traffic)) = self.links.get(&link) {
            traffic.record_round_trip(round_trip);
        }
    }
}
