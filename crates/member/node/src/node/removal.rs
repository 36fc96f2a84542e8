//! How a member that was away learns of its removal. A guest then deletes its copy, so only a
//! member's word counts, and only if it shows that its cluster has lost no changes. The kind of the
//! reason with which the node halts tells its host what may become of the copy.
//!
//! ```text
//!  at a relay that lets it in:    its hello ─────────────────► a member ─► the notice
//!  at a relay that turns it away: the relay's inquiry ───────► a member ─► the notice
//! ```

use api::frame::{BootsAndTerms, Frame, MemberIdentity};
use api::identity::{Boot, HistoryOrigin};
use api::member_keys::PublicKey;
use api::{ErrorKind, Reason};

use super::Node;
use crate::host::config::LinkId;
use crate::peers::past::{can_compare_boot, can_compare_entries, lacks_boot, lacks_entries};
use crate::running::Running;

/// What stands for the reason of a relay that claims a removal.
const UNCONFIRMED: &str = "the cluster does not know this member, as its relay says, but no member \
                           has confirmed its removal; join as a new member";

/// What the notice of a removal shows about the past of the cluster.
enum Rollback {
    Happened,
    /// The sender has forgotten the boot or the entry that this member has seen last.
    Unknown,
    RuledOut,
}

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
        self.local.outbox.send_identity(link, Frame::InquiryAnswer { conn, notice }.encode());
    }

    /// Halts, because a member that has proven its key says that this one was removed.
    pub(super) fn handle_removal(
        &mut self,
        sender: (&str, LinkId, Option<Boot>),
        (origin, past): (HistoryOrigin, &BootsAndTerms),
        reason: String,
    ) {
        if self.stage.running().is_some_and(Running::confirm_removal) {
            return;
        }
        let newer = |how: &str| {
            let text = format!(
                "{reason}. That cluster was {how}, so this directory may have newer changes"
            );
            (ErrorKind::RemovedAfterRollback, text)
        };
        let membership = &self.local.config.membership;
        let is_guest = membership.joins && !membership.is_permanent;
        let (kind, text) = match self.rollback(sender, past) {
            _ if origin.forks > self.local.identity.origin().forks => {
                newer("forced from one member's data")
            }
            Rollback::Happened => newer("rolled back to an older state"),
            Rollback::Unknown if is_guest => {
                let doubt = ". That cluster cannot show that it has all of this copy's changes";
                (ErrorKind::RemovalUnverified, reason + doubt)
            }
            Rollback::Unknown | Rollback::RuledOut => (ErrorKind::MemberRemoved, reason),
        };
        self.local.halt_for(Reason { kind: Some(kind), text });
    }

    /// Whether the sender of a removal lacks something that this member has seen of the cluster.
    fn rollback(
        &self,
        (name, link, by): (&str, LinkId, Option<Boot>),
        past: &BootsAndTerms,
    ) -> Rollback {
        let Some((cluster, me)) = self.local.identity.formed() else { return Rollback::RuledOut };
        let Some(sender) = self.local.peers.refuser(name, link, by, Some(cluster)) else {
            return Rollback::Unknown;
        };
        let seen = self.local.identity.known_boot(name, sender.formed.map(|(_, id)| id)).boot;
        let raft = self.stage.raft().filter(|_| !self.state.members.is_removed(me));
        let has_lost_entries = |raft| lacks_entries(past, raft, self.state.applied);
        let can_compare =
            |raft| can_compare_boot(past, sender.boot, seen) && can_compare_entries(past, raft);
        if lacks_boot(past, sender.boot, seen) || raft.is_some_and(has_lost_entries) {
            return Rollback::Happened;
        }
        // A rollback needs a restart.
        match sender.boot == seen || raft.is_none_or(can_compare) {
            true => Rollback::RuledOut,
            false => Rollback::Unknown,
        }
    }
}

/// The reason with which a relay's refusal stops this member. No host deletes a copy for it.
pub(super) fn reason_of_relay(reason: Reason) -> Reason {
    match reason.kind {
        Some(ErrorKind::MemberRemoved) => {
            Reason::new(ErrorKind::RemovalUnverified, UNCONFIRMED.into())
        }
        _ => reason,
    }
}
