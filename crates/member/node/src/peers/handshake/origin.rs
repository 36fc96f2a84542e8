//! Keeps histories apart: logs meet only if they have the same beginning, and have not forked
//! since.
//!
//! ```text
//!  empty directories ───────────┐                       ┌──► the original goes on
//!  a backup (`Beginning`) ──────┼─► a cluster's id ─► copy
//!  etcd's data ─────────────────┘   and its origin      └──► --force-new-cluster: a new origin
//! ```
//!
//! A directory with another beginning is refused. Of two histories with the same cluster id,
//! neither refuses the other, because either may be the one that the operator wants: they only do
//! not talk.

use api::frame::Hello;
use api::identity::Formation;

use super::verdict::Rejection;
use super::{Action, Handshaker};
use crate::formation::beginning::{Beginning, Mismatch};
use crate::host::config::LinkId;
use crate::identity::Identity;
use crate::peers::Peers;
use crate::state::membership::Members;

impl Handshaker<'_> {
    /// The message for a peer that has the id of this cluster, but another history.
    pub(super) fn other_history(&self, hello: &Hello) -> Option<String> {
        let (ours, _) = self.identity.formed()?;
        let (theirs, _) = hello.me.formed?;
        let matches = self.identity.origin().matches(hello.origin.unwrap_or_default());
        (ours == theirs && !matches).then(|| {
            format!(
                "members {:?} and {:?} continue different histories of cluster {ours}: a copy of a \
                 directory was started with --force-new-cluster, or etcd's data was taken over \
                 twice. To move a member to the other history, add it there with an empty \
                 directory",
                hello.me.name,
                self.identity.name()
            )
        })
    }

    /// How and why to turn away a peer, if it has another name, token or backup.
    pub(super) fn judge_beginning(&self, hello: &Hello) -> Option<(Rejection, String)> {
        let theirs = Beginning { token: &hello.token, backup: hello.backup };
        let ours = self.beginning();
        let peer = &hello.me;
        let is_formed = self.identity.formation().is_some();
        let mismatch = match (is_formed, peer.formed.is_some()) {
            _ if hello.cluster_name != self.cluster => Mismatch::Token,
            (false, true) => ours.mismatch(theirs, self.joins)?,
            (false, false) if self.joins => return None,
            _ => theirs.mismatch(ours, hello.joins)?,
        };
        let rejection = match (is_formed, peer.formed.is_some()) {
            (true, _) => Rejection::Refuse,
            // This member may be the misconfigured one, so it does not refuse the peer. A formed
            // peer refuses this member.
            (false, false) if matches!(mismatch, Mismatch::Backup(_)) => Rejection::Close,
            (false, _) => Rejection::Ignore,
        };
        Some((rejection, mismatch.into_text()))
    }

    /// Turns away a peer that has another beginning.
    pub(super) fn reject_beginning(
        &mut self,
        link: LinkId,
        hello: &Hello,
        rejection: Rejection,
        reason: String,
    ) -> Option<Action> {
        match rejection {
            Rejection::Ignore => None,
            Rejection::Close => {
                let name = &hello.me.name;
                let me = self.identity.name();
                let text =
                    format!("member {name} cannot form a cluster with member {me}: {reason}");
                Some(Action::Close(link, text))
            }
            Rejection::Refuse => self.refuse(link, hello, reason.into()),
        }
    }

    /// Why this directory cannot be an initial member of the cluster with this list.
    pub(super) fn mismatch_with(&self, list: &Formation) -> Option<String> {
        let cluster = Beginning { token: &list.token, backup: list.backup };
        let reason = self.beginning().mismatch(cluster, false)?.into_text();
        Some(format!("it does not fit cluster {}: {reason}", list.cluster_id()))
    }

    pub(super) fn has_token_of(&self, list: &Formation) -> bool {
        self.beginning().has_token_of(Beginning { token: &list.token, backup: list.backup })
    }

    fn beginning(&self) -> Beginning<'_> {
        Beginning { token: self.token, backup: self.identity.backup() }
    }

    pub(crate) fn may_notify_removed(&self, link: LinkId) -> bool {
        may_notify_removed(self.identity, self.peers, (self.members, self.applied), link)
    }
}

/// Whether a removed member whose origin is not known may be told of its removal by this link.
///
/// The members that a fork has removed may still run as the original cluster, and would stop. So
/// they are told only if they have dialed this member, which has then taken the address of one of
/// them. A member of a fork dials none of them once it has applied its own admission, but may meet
/// them at a relay.
pub(crate) fn may_notify_removed(
    identity: &Identity,
    peers: &Peers,
    (members, applied): (&Members, u64),
    link: LinkId,
) -> bool {
    let is_admitted = identity.formed().is_some_and(|(_, me)| members.get(me).is_some());
    identity.origin().forks == 0
        || is_admitted && !identity.is_before_fork(applied) && !peers.is_foreign_relay(link)
}
