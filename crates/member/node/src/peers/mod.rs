//! The other members, and the links by which this member reaches them. A *boot* is one run of a
//! member. A handshake consists of hello messages: see [`crate::peers::handshake`].
//!
//! ```text
//!  Present ──► handshake begun ──a hello answers the challenge──► boot recorded ──► active ─┐
//!     ▲                                                                                     │
//!     └──────────────────────────── Gone, link lost ◄───────────────────────────────────────┘
//! ```
//!
//! Several boots of a peer may be reachable at once: those of a data directory and of its copy, or
//! an old boot whose end is not reported yet. At most one boot of a name is *active*: it exchanges
//! raft's messages with this member.
//!
//! A boot may be reachable by several links: directly, and behind relays. Each link has a handshake
//! of its own. Frames use a link whose handshake is complete, preferably a direct one. When that
//! link is lost, they use another.
//!
//! This file has the list of peers. The other methods of [`Peers`] are in `links`, `relay_session`,
//! `handshake/table` and `frames`.

pub(crate) mod channel;
pub(crate) mod cipher;
pub(crate) mod fragments;
pub(crate) mod frames;
pub(crate) mod handshake;
mod links;
#[cfg(feature = "testing")]
pub(crate) mod memory_snapshot;
pub(crate) mod noise;
pub(crate) mod past;
mod peer;
mod quiet;
mod relay_session;
pub(crate) mod rosters;
mod sealing;
pub(crate) mod summary;
#[cfg(test)]
mod tests;
pub(crate) mod window;

use api::identity::{Boot, RaftId};
use api::report::{LinkState, PeerReport};
use litemap::LiteMap;

use crate::clock::Time;
use crate::host::config::LinkId;
use crate::identity::private_key::Keys;
use crate::peers::cipher::Cipher;
pub(crate) use crate::peers::handshake::state::{Handshake, Opening};
use crate::peers::links::Link;
use crate::peers::noise::Noise;
pub(crate) use crate::peers::peer::{ActivePeer, Peer};
use crate::peers::rosters::Rosters;

/// The maximum number of peers, including unknown ones.
const MAX_PEERS: usize = 4 * api::limits::MEMBERS;

/// A boot of a peer, and a link by which it is reachable.
pub(crate) type Path = (Boot, LinkId);

/// All other members, and the links to them.
pub(crate) struct Peers {
    links: LiteMap<LinkId, Link>,
    pub(crate) by_name: LiteMap<String, Peer>,
    names: LiteMap<RaftId, String>,
    /// This directory's keys; `None` for a member that never has peers.
    pub(crate) keys: Option<Keys>,
    pub(crate) rosters: Rosters,
    /// The cipher of a private cluster.
    cipher: Option<Cipher>,
    /// The number of encrypted frames that could not be read since the last readable one.
    decrypt_failures: u32,
    /// The time of the last turn in which this member did not lead. Followers do not answer each
    /// other, so a peer's silence counts only from then on.
    followed_at: Time,
    pub(crate) noise: Noise,
    /// Whether direct links are [ports](crate::Hosting::links_by_ports).
    pub(crate) has_ports: bool,
    /// The time at which a guest that no leader has greeted begins its next deferred handshake.
    pub(crate) next_greeting_at: Option<Time>,
}

impl Peers {
    pub(crate) fn new<'a>(
        names: impl Iterator<Item = &'a String>,
        key: Option<u128>,
        noise: Noise,
    ) -> Self {
        let peer = || Peer { is_member: true, ..Peer::default() };
        let by_name = names.map(|name| (name.clone(), peer())).collect();
        let links = LiteMap::new();
        let names = LiteMap::new();
        let cipher = key.map(Cipher::new);
        let followed_at = Time::default();
        let keys = None;
        let rosters = Rosters::default();
        let decrypt_failures = 0;
        Self {
            links,
            by_name,
            names,
            keys,
            rosters,
            cipher,
            decrypt_failures,
            followed_at,
            noise,
            has_ports: false,
            next_greeting_at: None,
        }
    }

    /// Sets the other members, with their raft ids once the cluster has formed.
    pub(crate) fn set_members(&mut self, members: Vec<(String, Option<RaftId>)>) {
        self.by_name.iter_mut().for_each(|(_, peer)| peer.is_member = false);
        for (name, id) in members {
            let peer = self.by_name.entry(name.clone()).or_default();
            peer.is_member = true;
            if peer.active.is_none() {
                peer.raft = id.or(peer.raft);
            }
            if let Some(id) = id {
                self.names.insert(id, name);
            }
        }
        self.remove_unknown_peers();
    }

    /// Whether a peer is in the table of peers, or fits into it.
    pub(crate) fn has_room_for(&self, name: &str) -> bool {
        self.by_name.contains_key(name) || self.by_name.len() < MAX_PEERS
    }

    /// Adds an unknown peer, so that it can get a handshake, unless there are too many.
    pub(crate) fn add_unknown_peer(&mut self, name: &str) {
        if !self.by_name.contains_key(name) && self.has_room_for(name) {
            self.by_name.insert(name.to_owned(), Peer::default());
        }
    }

    /// Forgets the peers that are neither members nor connected.
    pub(crate) fn remove_unknown_peers(&mut self) {
        self.by_name.retain(|_, peer| {
            peer.is_member || peer.active.is_some() || !peer.handshakes.is_empty()
        });
    }

    /// Records the time since which each peer is connected, and at which its last frame arrived.
    /// Returns the peers that have connected since the last call.
    pub(crate) fn record_connected(&mut self, now: Time, leads: bool) -> Vec<RaftId> {
        if !leads {
            self.followed_at = now;
        }
        let mut connected = Vec::new();
        for (_, peer) in self.by_name.iter_mut() {
            let Some(active) = &mut peer.active else { continue };
            if active.accepts_us && active.up_since.is_none() {
                active.up_since = Some(now);
                connected.extend(peer.raft);
            }
            if std::mem::take(&mut active.has_received) {
                active.received_at = now;
            }
        }
        connected
    }

    pub(crate) fn up_since(&self, id: RaftId) -> Option<Time> {
        self.active(id)?.up_since
    }

    /// For a connected peer: the time of its last frame, and the time since which it owes this
    /// leader one. A link may outlive the process at its other end.
    pub(crate) fn last_contact(&self, id: RaftId) -> Option<(Time, Time)> {
        let active = self.active(id)?;
        Some((active.received_at, active.received_at.max(active.up_since?).max(self.followed_at)))
    }

    pub(crate) fn get(&self, id: RaftId) -> Option<&Peer> {
        self.by_name.get(self.names.get(&id)?).filter(|peer| peer.raft == Some(id))
    }

    /// The boot of a member whose frames are accepted.
    pub(crate) fn boot_of(&self, id: RaftId) -> Option<Boot> {
        Some(self.active(id)?.boot)
    }

    fn active(&self, id: RaftId) -> Option<&ActivePeer> {
        self.get(id)?.active.as_ref()
    }

    pub(crate) fn name_of(&self, id: RaftId) -> Option<&String> {
        self.names.get(&id)
    }

    /// The raft ids of the connected peers.
    pub(crate) fn up(&self) -> Vec<u64> {
        let up = self.by_name.values().filter(|peer| peer.is_up());
        up.filter_map(|peer| peer.raft).map(|id| id.0).collect()
    }

    /// The raft ids of the connected peers that have client URLs.
    pub(crate) fn servers_up(&self) -> Vec<u64> {
        let servers = self.by_name.values().filter(|p| p.is_up() && !p.client_urls.is_empty());
        servers.filter_map(|peer| peer.raft).map(|id| id.0).collect()
    }

    pub(crate) fn misses_member(&self) -> bool {
        self.by_name.values().any(|peer| peer.is_member && !peer.is_up())
    }

    /// The lowest level of the members' builds. A disconnected member counts as 0 if `is_required`
    /// holds for it, and is ignored otherwise.
    pub(crate) fn level(&self, is_required: impl Fn(RaftId) -> bool) -> u32 {
        let level = |peer: &Peer| match &peer.active {
            Some(active) => active.level,
            None if peer.raft.is_some_and(|id| !is_required(id)) => u32::MAX,
            None => 0,
        };
        let members = self.by_name.values().filter(|peer| peer.is_member);
        members.map(level).min().unwrap_or(u32::MAX)
    }

    pub(crate) fn report(&self) -> Vec<PeerReport> {
        let state = |peer: &Peer| match (peer.is_up(), peer.handshakes.is_empty()) {
            (true, _) => LinkState::Up,
            _ if peer.connects_on_demand() => LinkState::Announced,
            (false, false) => LinkState::Greeting,
            (false, true) => LinkState::Down,
        };
        let members = self.by_name.iter().filter(|(_, peer)| peer.is_member);
        members.map(|(name, peer)| PeerReport { name: name.clone(), link: state(peer) }).collect()
    }
}
