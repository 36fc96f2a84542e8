//! How a member that was away learns of its removal. A guest then deletes its copy, so only a
//! member's word counts, and not that of a cluster which may have lost changes.
//!
//! ```text
//!  at a relay that lets it in:    its hello ─────────────────► a member ─► the notice
//!  at a relay that turns it away: the relay's inquiry ───────► a member ─► the notice
//! ```

use api::ErrorKind;
use api::frame::{Frame, MemberIdentity, Past};
use api::identity::{Boot, HistoryOrigin};
use api::member_keys::PublicKey;

use super::Node;
use crate::config::LinkId;
use crate::peers::past::{lacks_boot, lacks_entries};
use crate::running::Running;

/// A guest of the npm package keeps its copy when it reads this: see `client/error-kinds.js`.
const NEWER_CHANGES: &str = "so this directory may have newer changes";

/// What stands for the reason of a relay that claims a removal.
const UNCONFIRMED: &str = "its relay says that it was removed, but no member has confirmed that; \
                           to join as a new member, delete this member's directory";

impl Node {
    /// Answers a relay that turns a member away.
    pub(super) fn answer_inquiry(
        &mut self,
        link: LinkId,
        conn: u64,
        (member, key): (&MemberIdentity, PublicKey),
    ) {
        if self.local.is_refused() {
            return;
        }
        let mut handshaker = self.handshaker();
        let may_tell = handshaker.was_removed(member) && handshaker.may_notify_removed(link);
        let notice = may_tell.then(|| handshaker.removal_notice(link, member, Some(key)));
        let notice = &notice.flatten().unwrap_or_default();
        self.local.outbox.send_identity(link, Frame::Verdict { conn, notice }.encode());
    }

    /// Halts, because a member that has proven its key says that this one was removed.
    pub(super) fn handle_removal(
        &mut self,
        sender: (&str, LinkId, Option<Boot>),
        (origin, past): (HistoryOrigin, &Past),
        reason: String,
    ) {
        if self.stage.running().is_some_and(Running::confirm_removal) {
            return;
        }
        let how = if origin.forks > self.local.identity.origin().forks {
            "forced from one member's data"
        } else if self.is_rolled_back(sender, past) {
            "rolled back to an older state"
        } else {
            return self.local.halt(reason);
        };
        self.local.halt(format!("{reason}. That cluster was {how}, {NEWER_CHANGES}"));
    }

    /// Whether the sender of a removal lacks something that this member has seen of the cluster.
    fn is_rolled_back(&self, (name, link, by): (&str, LinkId, Option<Boot>), past: &Past) -> bool {
        let Some((cluster, me)) = self.local.identity.formed() else { return false };
        let Some(sender) = self.local.peers.refuser(name, link, by, Some(cluster)) else {
            return false;
        };
        let seen = self.local.identity.known_boot(name, sender.formed.map(|(_, id)| id)).boot;
        let raft = self.stage.raft().filter(|_| !self.state.members.is_removed(me));
        lacks_boot(past, sender.boot, seen)
            || raft.is_some_and(|raft| lacks_entries(past, raft, self.state.applied))
    }
}

/// The reason with which a relay's refusal stops this member. Hosts never take it for a removal.
pub(super) fn reason_of_relay(reason: String) -> String {
    match ErrorKind::of(&reason) {
        Some(ErrorKind::MemberRemoved) => UNCONFIRMED.into(),
        _ => reason,
    }
}
