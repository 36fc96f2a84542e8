//! The part of a handshake in which a peer proves its [key](api::member_keys).
//!
//! ```text
//!  A                                        B
//!  ├──Hello{key A, challenge a}────────────►│  an introduction: anybody could have sent it
//!  │◄─Initiation{Hello{key B, answer a}}────┤  only B can have made it, and only A can read it
//!  ├──Initiation{Hello{key A, answer b}}───►│
//! ```
//!
//! A hello in an [initiation](crate::peers::noise) proves a key. The
//! [roster](crate::peers::rosters) says whether that is the member's.

use api::Reason;
use api::cluster::Invitation;
use api::frame::{Hello, MemberIdentity};
use api::member_keys::{PublicKey, Trust};

use super::{Action, Handshaker, refusal};
use crate::host::config::LinkId;
use crate::state::membership::is_relay_url;

impl Handshaker<'_> {
    /// Judges a peer that has this key. One that claims no id in this cluster is not judged here:
    /// it is never accepted as a member.
    pub(crate) fn trust(&self, link: LinkId, peer: &MemberIdentity, key: PublicKey) -> Trust {
        let ours = self.identity.formed().map(|(cluster, _)| cluster);
        let Some((_, id)) = peer.formed.filter(|(cluster, _)| Some(*cluster) == ours) else {
            return Trust::Member;
        };
        match self.peers.rosters.trust(id, &peer.name, key) {
            // All members that this one knows may have been replaced. As in etcd, it then believes
            // whoever reaches its peer port.
            Trust::Unknown if self.peers.is_direct(link) && !self.has_leader => Trust::Member,
            trust => trust,
        }
    }

    /// Whether a peer that has proven this key may stop this member. Through a relay, one that has
    /// not enrolled it may not: its name and id are all that a stranger would need.
    pub(crate) fn may_stop(&self, link: LinkId, peer: &MemberIdentity, key: PublicKey) -> bool {
        let has_key = peer.formed.is_some_and(|(_, id)| self.peers.rosters.has_key(id, key));
        let needs_key = !self.peers.is_direct(link) && !self.peers.rosters.own().members.is_empty();
        self.trust(link, peer, key) == Trust::Member && (has_key || !needs_key)
    }

    /// Answers a peer that gives the id of a member with another key. The handshake with the real
    /// member is not touched, and that member cannot read the answer.
    pub(super) fn refuse_impostor(&mut self, link: LinkId, hello: &Hello) -> Option<Action> {
        let reason = format!(
            "its directory lacks the key of member {}, so it is another one or an older copy. Use \
             the member's own directory, or remove the member and add it again",
            hello.me.name
        );
        let reason = Reason::from(reason).given_by(self.identity.name());
        let refusal = refusal(self.identity, &hello.me, reason, None);
        self.send(link, (&hello.me.name, hello.key), &refusal)
    }

    /// Answers a hello that names a key without proving it.
    pub(super) fn handle_introduction(
        &mut self,
        link: LinkId,
        hello: &Hello,
        key: PublicKey,
    ) -> Option<Action> {
        let name = &hello.me.name;
        let path = (hello.me.boot, link);
        if !self.peers.handshake(name, path).is_some_and(|handshake| handshake.is_proven()) {
            self.peers.begin_handshake(link, hello.me.clone());
            self.peers.handshake(name, path)?.introduce(key);
        }
        let handshake = self.peers.handshake(name, path).filter(|known| known.key == Some(key))?;
        handshake.peer_challenge = Some((hello.challenge, hello.seen_counter));
        // A peer that begins anew has a new connection to the relay, and none of the old sessions.
        if let Some(channel) = self.peers.noise.channels.get_mut(&(link, path.0, key)) {
            channel.renew_session();
        }
        self.send_hello(name, path)
    }

    /// Whether an initial member may form the cluster by this link. Two members that both have an
    /// address meet at their peer ports, which may check certificates.
    pub(crate) fn may_form_by(&self, link: LinkId, name: &str) -> bool {
        self.peers.is_direct(link)
            || !self.has_address(name)
            || !self.has_address(self.identity.name())
    }

    /// Whether to believe a list of members, or an admission without a receipt, that comes by this
    /// link. From a relay none counts if this member was added with an address, or expects nobody
    /// behind a relay.
    pub(crate) fn may_join_by(&self, link: LinkId) -> bool {
        let uses_peer_port = self.joins && self.has_address(self.identity.name())
            || self.initial.iter().all(|name| self.has_address(name));
        self.peers.is_direct(link) || !uses_peer_port
    }

    /// Whether an admission comes from the cluster that this member wants to join.
    pub(crate) fn is_admitted(&self, link: LinkId, receipt: Option<&[u8]>) -> bool {
        let Some(invitation) = self.invitation.map(u128::to_be_bytes) else {
            return self.may_join_by(link);
        };
        match self.peers.own_key().filter(|_| Invitation::marked(&invitation) == invitation[..]) {
            Some(key) if !self.peers.is_direct(link) => {
                receipt == Some(&Invitation::receipt(&invitation, key))
            }
            _ => true,
        }
    }

    fn has_address(&self, name: &str) -> bool {
        let urls = self.known_urls.get(name).map_or(&[][..], |urls| &urls.peer);
        !urls.is_empty() && !urls.iter().any(|url| is_relay_url(url))
    }
}
