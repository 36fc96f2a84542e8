//! Lets the simulator resume a member from a memory snapshot. Only what decides keys and nonces
//! goes back, because a raft member that forgets its votes is unsafe in any case.

use super::Peers;
use super::channel::Sending;
use super::noise::ChannelId;
use crate::host::config::LinkId;

/// The keys and nonces with which a member was about to send.
pub struct MemorySnapshot {
    last_session: u64,
    sending: Vec<(ChannelId, Option<Sending>)>,
    relay_nonces: Vec<(LinkId, u64)>,
}

impl Peers {
    pub(crate) fn snapshot(&mut self) -> MemorySnapshot {
        let sending =
            self.noise.channels.iter().map(|(id, it)| (*id, it.sending.clone())).collect();
        let links: Vec<LinkId> = self.links().collect();
        let nonce = |link| Some((link, *self.relay_session(link)?.nonce_mut()));
        let relay_nonces = links.into_iter().filter_map(nonce).collect();
        MemorySnapshot { last_session: self.noise.last_session, sending, relay_nonces }
    }

    pub(crate) fn restore(&mut self, snapshot: MemorySnapshot) {
        self.noise.last_session = snapshot.last_session;
        for (id, sending) in snapshot.sending {
            self.noise.channel(id).sending = sending;
        }
        for (link, nonce) in snapshot.relay_nonces {
            self.relay_session(link).into_iter().for_each(|session| *session.nonce_mut() = nonce);
        }
    }
}
