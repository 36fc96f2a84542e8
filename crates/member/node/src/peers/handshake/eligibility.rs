//! Decides which peers get a handshake: members, pending members, and peers with an invitation.

use api::frame::{Hello, MemberIdentity};

use super::Handshaker;
use crate::directories::from_etcd::is_converted;

impl Handshaker<'_> {
    /// Whether this peer was a member of this cluster and was removed.
    pub(crate) fn was_removed(&self, identity: &MemberIdentity) -> bool {
        let ours = self.identity.formed().map(|(cluster, _)| cluster);
        let removed = |(cluster, id)| Some(cluster) == ours && self.members.is_removed(id);
        identity.formed.is_some_and(removed)
    }

    /// Whether to start a handshake with a peer: it is a member, is about to become one, or has
    /// joined by a log entry that this member lacks.
    pub(crate) fn may_handshake(&self, identity: &MemberIdentity) -> bool {
        if identity.name == self.identity.name() {
            return false;
        }
        let may_be_member = match (self.identity.formed(), identity.formed) {
            (Some(_), None) => self.members.expects_new_member(),
            (Some((ours, _)), Some((theirs, _))) => ours == theirs,
            (None, formed) => self.joins && formed.is_some(),
        };
        match may_be_member {
            true => self.peers.has_room_for(&identity.name),
            false => self.peers.by_name.contains_key(&identity.name),
        }
    }

    /// Whether a peer presents an invitation. It then gets an answer, even if the invitation is no
    /// longer valid.
    pub(super) fn is_invited(&self, hello: &Hello) -> bool {
        let name = hello.me.name.as_str();
        let formed = hello.me.formed;
        let has_invitation = !hello.invitation.is_empty() && formed.is_none();
        has_invitation
            && self.identity.formed().is_some()
            && name != self.identity.name()
            && self.peers.has_room_for(name)
    }

    /// The message for a peer of another cluster, if this cluster was converted from etcd. The
    /// usual cause is that one of the two had missed a change of etcd's members.
    pub(crate) fn other_conversion(&self, peer: &MemberIdentity) -> Option<String> {
        self.identity.formation().filter(|formation| is_converted(formation))?;
        let (ours, _) = self.identity.formed()?;
        let (theirs, _) = peer.formed?;
        (ours != theirs).then(|| {
            format!(
                "member {:?} is in cluster {theirs}, and member {:?} in cluster {ours}: \
                 etcd's data named different members for them. If one of the clusters has a \
                 leader, remove the other member there, and add it again with an empty directory. \
                 If none has, start the member with the highest raft index with \
                 --force-new-cluster",
                peer.name,
                self.identity.name()
            )
        })
    }

    /// The message for a peer that fails [`Self::may_handshake`].
    pub(crate) fn refusal_reason(&self, name: &str) -> String {
        match self.identity.formed() {
            None => format!(
                "member {name:?} is not one of the initial members of member {:?}",
                self.identity.name()
            ),
            Some(_) => format!(
                "member {name:?} is not a member of this cluster; add it first: etcdctl member \
                 add {name} --peer-urls=URL"
            ),
        }
    }
}
