//! Answers the directories that belong to no cluster yet: by a claim, an admission, the list of
//! initial members, or a refusal.

use api::cluster::Invitation;
use api::frame::{Hello, MemberIdentity};
use api::identity::{Formation, RaftId};
use api::limits;
use api::{ErrorKind, Reason};

use super::{Action, Handshaker, admission};
use crate::host::config::LinkId;
use crate::identity::Identity;
use crate::peers::{Handshake, Peer, Peers};
use crate::state::membership::{Claim, ClusterMember, Members, Rules, full_message, relay_url};

impl Handshaker<'_> {
    /// Handles the hello of an unformed peer, when this member is formed.
    pub(super) fn handle_unformed_peer(&mut self, link: LinkId, hello: &Hello) -> Option<Action> {
        let MemberIdentity { name, incarnation, boot, .. } = &hello.me;
        let is_initial =
            |list: &Formation| list.members.iter().any(|member| member.incarnation == *incarnation);
        let members = self.members;
        if let Some(entry) = members.of_directory(*incarnation) {
            // Any peer can give a member's incarnation.
            if entry.key.is_some() && entry.key != hello.key {
                return None;
            }
            if !self.identity.formation().is_some_and(is_initial) {
                // A directory that has missed its admission may come back by another invitation.
                let again = self.presented(link, hello).zip(hello.key);
                let receipt = again.map(|(open, key)| Invitation::receipt(&open.key, key));
                let receipt = receipt.unwrap_or_else(|| entry.receipt.clone());
                let entry = ClusterMember { receipt, ..entry.clone() };
                let admission = admission(self.identity, &entry, self.peers.rosters.own().clone())?;
                return self.send(link, (name, hello.key), &admission);
            }
        }
        // A member with an address must come by the peer port, which may check certificates.
        let unstarted = members.find_unstarted(name, &hello.peer_urls);
        if unstarted.is_some_and(|entry| !self.peers.is_direct(link) && !entry.is_behind_relay()) {
            return None;
        }
        if !hello.invitation.is_empty() {
            return self.handle_invited(link, hello, unstarted.map(|entry| entry.id));
        }
        if let Some(entry) = unstarted {
            return Some(Action::Claim(self.claim(entry.id, hello, None)));
        }
        let absent = self.identity.formation().map_or(&[][..], |list| &list.absent);
        let is_expected = absent.iter().any(|initial| initial.name == *name);
        if !hello.joins && !is_expected {
            self.peers.forget(name, (*boot, link));
            return self.send_list(link, name, hello.key);
        }
        // Ignore the peer, which may yet be added, unless its name is taken. Only the leader
        // refuses it for that, because a follower's member list may be stale.
        let taken = members.iter().find(|member| self.knows_members && member.name == *name)?;
        let reason = format!(
            "member {name} is registered with another data directory; remove the old member \
             first (etcdctl member remove {}), then add it again",
            taken.id
        );
        self.refuse(link, hello, reason.into())
    }

    /// The claim of the member `id` by the sender of a hello, which has presented this invitation.
    fn claim(&self, id: RaftId, hello: &Hello, invitation: Option<&Invitation>) -> Claim {
        // Below that level the list has no keys. The leader enrols this one later.
        let key = hello.key.filter(|_| self.rules.has_keys);
        let receipt = invitation.zip(key).map(|(open, key)| Invitation::receipt(&open.key, key));
        let name = hello.me.name.clone();
        let incarnation = hello.me.incarnation;
        let receipt = receipt.unwrap_or_default();
        Claim { id, name, incarnation, key, receipt, ..Claim::default() }
    }

    /// Handles a peer that presents an invitation. Only the leader does, because other members may
    /// have a stale list of invitations. `added` is the member that was added for it as well.
    fn handle_invited(
        &mut self,
        link: LinkId,
        hello: &Hello,
        added: Option<RaftId>,
    ) -> Option<Action> {
        let MemberIdentity { name, incarnation, boot, .. } = &hello.me;
        let path = (*boot, link);
        self.peers.handshake(name, path)?.awaits_admission = true;
        let (cluster, _) = self.identity.formed().filter(|_| self.leads)?;
        let Handshake { challenge, .. } = *self.peers.by_name.get(name)?.handshakes.get(&path)?;
        if hello.answer.is_none_or(|answer| answer.challenge != challenge) {
            return self.send_hello(name, path);
        }
        let presented = self.presented(link, hello);
        if let Some(id) = added.filter(|_| presented.is_some() || self.peers.is_direct(link)) {
            return Some(Action::Claim(self.claim(id, hello, presented)));
        }
        let is_taken = self.members.iter().any(|member| member.name == *name);
        let reason = match presented {
            // A change that is not applied yet may add the invitation, or free the name.
            _ if !self.knows_members && (presented.is_none() || is_taken) => return None,
            None => {
                let text =
                    "the invitation was revoked, is used up or has expired; ask for a new one";
                Reason::new(ErrorKind::InvitationExpired, text.into())
            }
            Some(_) if is_taken => {
                let text =
                    format!("the cluster has a member {name} already; join with another name");
                Reason::new(ErrorKind::NameTaken, text)
            }
            Some(_) if self.is_full() => full_message().into(),
            Some(invitation) => {
                let peer_urls = match hello.peer_urls.as_slice() {
                    [] => vec![relay_url(name)],
                    urls => urls.to_vec(),
                };
                return Some(Action::Claim(Claim {
                    invitation: invitation.id,
                    peer_urls,
                    is_permanent: hello.is_permanent,
                    ..self.claim(cluster.invited_member(*incarnation), hello, presented)
                }));
            }
        };
        self.refuse(link, hello, reason)
    }

    /// The open invitation whose key a hello proves.
    fn presented(&self, link: LinkId, hello: &Hello) -> Option<&Invitation> {
        let MemberIdentity { name, incarnation, boot, .. } = &hello.me;
        let challenge = self.peers.by_name.get(name)?.handshakes.get(&(*boot, link))?.challenge;
        let key = hello.key?;
        self.members.usable_invitations(self.date_ms).find(|invitation| {
            let proof = Invitation::proof(&invitation.key, challenge, *incarnation, key);
            proof[..] == hello.invitation[..]
        })
    }

    /// Whether the cluster has no place for a newcomer, and no guest to remove for it.
    fn is_full(&self) -> bool {
        self.members.iter().count() >= limits::MEMBERS
            && longest_absent(self.members, self.rules, self.identity, self.peers).is_none()
    }
}

/// The absent guest that has acknowledged the least of the log, if there is one. A guest that was
/// just admitted is present before its handshake is complete.
pub(crate) fn longest_absent(
    members: &Members,
    rules: Rules,
    identity: &Identity,
    peers: &Peers,
) -> Option<RaftId> {
    let is_absent = |member: &&ClusterMember| {
        let is_its =
            |it: &Handshake| it.is_announced && Some(it.identity.incarnation) == member.incarnation;
        let is_present = |peer: &Peer| peer.is_up() || peer.handshakes.values().any(is_its);
        member.name != identity.name() && !peers.by_name.get(&member.name).is_some_and(is_present)
    };
    let guests = members.iter().filter(|member| rules.is_guest(member)).filter(is_absent);
    let guest = guests.min_by_key(|it| identity.known_boot(&it.name, Some(it.id)).acknowledged);
    guest.map(|guest| guest.id)
}
