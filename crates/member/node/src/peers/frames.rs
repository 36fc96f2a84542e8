//! Sends frames to the active boot of a peer, and decides which of its frames to accept.

use api::frame::PeerBody;
use api::identity::{Boot, RaftId};

use super::{Peer, Peers, summary};
use crate::clock::Time;
use crate::host::config::{LinkId, LinkKind};
use crate::identity::Identity;
use crate::peers::fragments::Fragments;

impl Peers {
    /// Passes the frames with a body to `send`. Returns `None` if the peer is not connected.
    pub(crate) fn send(
        &mut self,
        me: &Identity,
        to: RaftId,
        body: &PeerBody<'_>,
        fragment_bytes: usize,
        now: Time,
        mut send: impl FnMut(LinkId, Vec<u8>),
    ) -> Option<()> {
        let peer = self.by_name.get_mut(self.names.get(&to)?).filter(|it| it.raft == Some(to))?;
        let active = peer.active.as_mut().filter(|active| active.accepts_us)?;
        let link = active.link;
        let key = active.key;
        let boot = active.boot;
        let encoded = body.encode();
        let is_direct = self.links.get(&link).is_some_and(|link| link.kind == LinkKind::Peer);
        let kind = (!is_direct || self.has_ports).then(|| summary::kind_of(body) as u64);
        let is_cut = encoded.len() > fragment_bytes && !(is_direct && self.has_ports);
        let bodies = match is_cut {
            true => active.fragments.cut(self.noise.entropy.number(), &encoded, fragment_bytes),
            false => vec![encoded],
        };
        let counters = peer.counters.entry(boot).or_default();
        let first = counters.sent + 1;
        counters.sent += bodies.len() as u64;
        for (counter, body) in (first..).zip(bodies) {
            let route = me.route_to(to, boot, counter)?;
            let frames =
                self.seal_for_member((link, key), (me.name(), to), route, (body, kind), now);
            frames.into_iter().flatten().for_each(|frame| send(link, frame));
        }
        Some(())
    }

    /// Whether to accept a frame: its sender's boot is active, and its counter is new. The frame
    /// also proves that the peer accepts this member's boot.
    pub(crate) fn receive(&mut self, link: LinkId, from: RaftId, boot: Boot, counter: u64) -> bool {
        let Some(name) = self.names.get(&from) else { return false };
        let Some(peer) = self.by_name.get_mut(name).filter(|peer| peer.raft == Some(from)) else {
            return false;
        };
        let Some(active) = peer.active.as_mut().filter(|p| p.boot == boot) else { return false };
        (active.accepts_us, active.has_received) = (true, true);
        let new = peer.counters.entry(boot).or_default().received.accept(counter);
        if new {
            peer.prefer_link(link);
        }
        new
    }

    /// The fragments to and from a connected peer.
    pub(crate) fn fragments(&mut self, id: RaftId) -> Option<&mut Fragments> {
        Some(&mut self.by_name.get_mut(self.names.get(&id)?)?.active.as_mut()?.fragments)
    }

    /// The receipts for this tick, each with its receiver.
    pub(crate) fn receipts(&mut self, now: Time) -> Vec<(RaftId, PeerBody<'static>)> {
        let receipt =
            |peer: &mut Peer| Some((peer.raft?, peer.active.as_mut()?.fragments.receipt(now)?));
        self.by_name.iter_mut().filter_map(|(_, peer)| receipt(peer)).collect()
    }
}

/// Groups messages so that no frame is too large. A single message always fits, because raft limits
/// an append to `RAFT_BATCH_BYTES` plus one request.
pub(crate) fn split_into_frames(messages: &[Vec<u8>]) -> Vec<Vec<&[u8]>> {
    let mut groups: Vec<Vec<&[u8]>> = Vec::new();
    let mut left = 0usize;
    for message in messages {
        match groups.last_mut().filter(|_| message.len() <= left) {
            Some(group) => group.push(message),
            None => {
                groups.push(vec![message]);
                left = 2 * api::limits::RAFT_BATCH_BYTES;
            }
        }
        left = left.saturating_sub(message.len());
    }
    groups
}
