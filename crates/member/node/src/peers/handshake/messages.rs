//! Makes the frames besides hellos that are addressed to a peer by its name: refusals, removals and
//! admissions.

use api::frame::{BootsAndTerms, Hello, MemberIdentity, PeerBody, Route};
use api::identity::{Boot, ClusterId, Incarnation};
use api::member_keys::{PublicKey, Roster};
use api::{ErrorKind, Reason};

use super::{Action, Handshaker};
use crate::consensus::raft_node::RaftNode;
use crate::host::config::LinkId;
use crate::identity::Identity;
use crate::peers::Peers;
use crate::peers::past::past_of;
use crate::state::membership::ClusterMember;

/// The name of a peer, and its key if that is known.
pub(crate) type Addressee<'a> = (&'a str, Option<PublicKey>);

impl Handshaker<'_> {
    pub(super) fn refuse(&mut self, link: LinkId, hello: &Hello, reason: Reason) -> Option<Action> {
        let peer = &hello.me;
        self.peers.forget(&peer.name, (peer.boot, link));
        let refusal = refusal(self.identity, peer, reason.given_by(self.identity.name()), None);
        self.send(link, (&peer.name, hello.key), &refusal)
    }

    /// The frame that tells a removed peer of its removal, unless another member has to do that.
    pub(crate) fn removal_notice(
        &mut self,
        link: LinkId,
        peer: &MemberIdentity,
        key: Option<PublicKey>,
    ) -> Option<Vec<u8>> {
        self.identity.formed().filter(|(_, me)| self.members.may_confirm_removal(*me))?;
        let removal = removal(self.identity, peer, (self.raft?, self.applied));
        named_frame(self.identity, self.peers, link, (&peer.name, key), &removal)
    }

    /// The action that sends a frame to a peer by its name.
    pub(super) fn send(
        &mut self,
        link: LinkId,
        to: Addressee<'_>,
        body: &PeerBody<'_>,
    ) -> Option<Action> {
        Some(Action::Send(link, named_frame(self.identity, self.peers, link, to, body)?))
    }
}

/// A frame that is addressed to a peer by its name. A peer whose key is not known gets none.
pub(crate) fn named_frame(
    identity: &Identity,
    peers: &mut Peers,
    link: LinkId,
    (name, key): Addressee<'_>,
    body: &PeerBody<'_>,
) -> Option<Vec<u8>> {
    peers.seal_named((link, key?), route_by_name(identity, name), &body.encode(), None)
}

/// The route by name from this member to a peer.
pub(crate) fn route_by_name(identity: &Identity, to: &str) -> Route {
    Route::Names { from: identity.name().into(), to: to.into() }
}

/// The message that tells a peer that it was removed from the cluster of `identity`.
pub(crate) fn removal(
    identity: &Identity,
    peer: &MemberIdentity,
    (raft, applied): (&RaftNode, u64),
) -> PeerBody<'static> {
    refusal(identity, peer, removed_message(identity), Some(past_of(identity, raft, applied)))
}

/// The message that tells a peer why it is refused. Only a removal has a `past`.
pub(crate) fn refusal(
    identity: &Identity,
    peer: &MemberIdentity,
    reason: Reason,
    past: Option<BootsAndTerms>,
) -> PeerBody<'static> {
    let by = Some(identity.boot());
    let origin = Some(identity.origin());
    PeerBody::Refused {
        incarnation: peer.incarnation,
        boot: peer.boot,
        reason: reason.text,
        kind: reason.kind,
        removed: past.is_some(),
        past,
        by,
        origin,
        member: peer.formed.map(|(_, id)| id.0),
    }
}

/// The message that tells a peer that the cluster of `identity` has admitted it as this member.
pub(crate) fn admission<'a>(
    identity: &Identity,
    member: &'a ClusterMember,
    roster: Roster,
) -> Option<PeerBody<'a>> {
    Some(PeerBody::Admitted {
        member: member.id.0,
        formation: identity.formation()?.clone(),
        origin: Some(identity.origin()),
        roster: Some(roster).filter(|roster| !roster.members.is_empty()),
        receipt: Some(&*member.receipt).filter(|receipt| !receipt.is_empty()),
    })
}

/// The reason with which a removed member halts. Charts wait for etcd's sentence in it.
pub(crate) fn removed_message(identity: &Identity) -> Reason {
    let cluster = identity.formed().map_or(ClusterId(0), |(cluster, _)| cluster);
    let text = format!(
        "the member has been permanently removed from the cluster {cluster}. To rejoin, give it an \
         empty data directory and add it again: etcdctl member add"
    );
    Reason::new(ErrorKind::MemberRemoved, text)
}

/// Whether a refusal is meant for this boot.
pub(crate) fn is_for(identity: &Identity, incarnation: Incarnation, boot: Boot) -> bool {
    identity.incarnation() == incarnation && identity.boot() == boot
}
