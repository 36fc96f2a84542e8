//! The state of a guest's member in the page, as its user is told. Each state has a sentence, and a
//! [next action](NextAction).
//!
//! ```text
//!  Unclaimed ─lock─► Joining ◄──► AwaitsLeader          from any state, and back:
//!      ▲              │ │ └─► InvitationEnded, Refused    Offline, Stopped
//!      │ it closes    │ └───► CatchingUp ─► Member
//!  OtherTab           └─► OtherCluster ◄──────┴──► Removed
//! ```
//!
//! A member never leaves `OtherCluster`, `Removed` or `InvitationEnded`. The page then joins under
//! a new name. It keeps the old member's directory, unless a member has confirmed a removal, and
//! shown that the cluster has lost nothing.

#[cfg(test)]
mod tests;

use api::report::{MemberReport, Role};
use api::{ErrorKind, Reason};

use crate::cluster::rules::card::as_sentence;
use crate::page::rules::lifecycle::{Lifecycle, Phase};
use crate::page::rules::plan::{self, Binding, Directories};

/// The state of a guest's member.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum GuestState {
    /// The page may not run members.
    CannotRun,
    /// No tab holds the member's lock.
    Unclaimed,
    /// Another tab holds the member's lock.
    OtherTab,
    /// The member starts, or asks the leader to admit it.
    Joining,
    /// The member is not admitted yet, and the cluster has no leader to do that.
    AwaitsLeader,
    /// The member is admitted, and downloads the data.
    CatchingUp,
    /// The member takes part in the cluster.
    Member,
    /// The page does not reach its relay.
    Offline,
    /// The user has stopped the member.
    Stopped,
    /// The cluster has removed the member, on request or to make room.
    Removed,
    /// The member belongs to a cluster that had this address earlier.
    OtherCluster,
    /// The invitation was revoked, is used up or has expired.
    InvitationEnded,
    /// The member is refused or has failed, for this other reason.
    Refused(String),
}

/// What takes a guest out of a state.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum NextAction {
    /// The user need not do anything.
    Wait,
    /// The page takes the member's lock, without a button.
    Claim,
    /// A button takes the member from the other tab.
    MoveHere,
    /// A button starts the member again.
    Restart,
    /// A button joins under a new name.
    JoinAgain,
    /// The user has to open another link.
    NewLink,
}

/// The inputs from which the state of a guest's member follows.
#[derive(Clone, Debug, Default)]
pub struct Inputs {
    /// Whether the page may run members.
    pub may_host: bool,
    /// The member's state, if this page holds its lock.
    pub lifecycle: Option<Lifecycle>,
    /// The member's newest report.
    pub report: Option<MemberReport>,
    /// Whether this page waits for a lock.
    pub is_locking: bool,
    /// Whether any tab holds the member's lock.
    pub is_locked: bool,
    /// Whether the relay is out of reach.
    pub is_offline: bool,
    /// Whether the page knows that the cluster has no leader.
    pub is_leaderless: bool,
    /// Whether the member's directory is marked with a cluster that does not own the name.
    pub is_superseded: bool,
    /// Whether this browser has been told earlier that the member was removed.
    pub was_removed: bool,
}

impl GuestState {
    /// The state of a guest's member.
    pub fn of(inputs: &Inputs) -> Self {
        let phase = inputs.lifecycle.as_ref().map(|lifecycle| &lifecycle.phase);
        let report = inputs.report.as_ref().filter(|_| phase == Some(&Phase::Running));
        match (phase, report.map(|report| &report.role)) {
            _ if !inputs.may_host => Self::CannotRun,
            _ if inputs.is_superseded => Self::OtherCluster,
            (Some(Phase::Failed(why)), _) => Self::Refused(why.clone()),
            (Some(Phase::Halted(why)), _) | (_, Some(Role::Refused(why) | Role::Halted(why))) => {
                Self::after_refusal(why)
            }
            _ if inputs.was_removed => Self::Removed,
            (Some(Phase::Lost), _) => Self::Refused("its data was in memory, and is lost".into()),
            (Some(Phase::Leaving | Phase::Stopped | Phase::Killed | Phase::Paused), _) => {
                Self::Stopped
            }
            (None, _) if inputs.is_locked => Self::OtherTab,
            (None, _) if !inputs.is_locking => Self::Unclaimed,
            _ if inputs.is_offline => Self::Offline,
            (_, Some(Role::Waiting { .. })) if inputs.is_leaderless => Self::AwaitsLeader,
            (_, None | Some(Role::Waiting { .. })) => Self::Joining,
            _ if report.is_some_and(|report| report.download.is_some()) => Self::CatchingUp,
            _ => Self::Member,
        }
    }

    fn after_refusal(why: &Reason) -> Self {
        match why.kind {
            Some(kind) if kind.is_removal() => Self::Removed,
            Some(ErrorKind::ClusterReplaced) => Self::OtherCluster,
            Some(ErrorKind::InvitationExpired) => Self::InvitationEnded,
            _ => Self::Refused(why.text.clone()),
        }
    }

    /// The next action. `has_invitation` is whether the page's URL has one.
    pub fn next_action(&self, has_invitation: bool) -> NextAction {
        match self {
            Self::Unclaimed => NextAction::Claim,
            Self::OtherTab => NextAction::MoveHere,
            Self::Stopped => NextAction::Restart,
            Self::Removed | Self::OtherCluster | Self::Refused(_) if has_invitation => {
                NextAction::JoinAgain
            }
            Self::Removed | Self::OtherCluster | Self::Refused(_) => NextAction::NewLink,
            Self::CannotRun | Self::InvitationEnded => NextAction::NewLink,
            Self::Joining
            | Self::AwaitsLeader
            | Self::CatchingUp
            | Self::Member
            | Self::Offline => NextAction::Wait,
        }
    }

    /// What the user is told.
    pub fn sentence(&self, has_invitation: bool) -> String {
        let text = match self {
            Self::CannotRun => "Your browser cannot run a member at an address without https.",
            Self::Unclaimed | Self::Joining => "Your browser is joining the cluster.",
            Self::OtherTab => "Your member is in another tab, and comes here when that closes.",
            Self::AwaitsLeader => {
                "You have not joined yet. Your browser joins as soon as the cluster has a leader."
            }
            Self::CatchingUp => "You have joined, and your browser is copying the keys.",
            Self::Member => "Your browser runs a member: you share its keys with everybody here.",
            Self::Offline => "This page does not reach the cluster now, and keeps trying.",
            Self::Stopped => "You have stopped your member.",
            Self::Removed => "Your member was removed, by somebody or to make room for another.",
            Self::OtherCluster => "Your member belongs to an earlier cluster at this address.",
            Self::InvitationEnded => {
                "You could not join. The link was revoked, is used up or has expired."
            }
            Self::Refused(why) => &format!("Your member cannot take part. {}", as_sentence(why)),
        };
        let needs_link = self.next_action(has_invitation) == NextAction::NewLink;
        [text, if needs_link { " Ask for a new link." } else { "" }].concat()
    }

    /// Whether the member will never take part again.
    pub fn has_ended(&self) -> bool {
        self.next_action(false) == NextAction::NewLink
    }
}

/// The member with which a browser follows an invitation, unless it needs a new one: the one that
/// it has used last, or else any guest that a cluster has admitted.
pub fn stored_member(
    last: Option<String>,
    initial: &[String],
    directories: &Directories,
) -> Option<String> {
    last.or_else(|| guests(initial, directories).next().map(|(name, _)| name.clone()))
}

/// The member that this browser has in the cluster that owns the name.
pub fn member_of_owner(
    binding: Binding,
    initial: &[String],
    directories: &Directories,
) -> Option<String> {
    let Binding::Bound(owner) = binding else { return None };
    let mut guests = guests(initial, directories);
    guests.find(|(_, directory)| directory.clusters.contains(&owner)).map(|(name, _)| name.clone())
}

/// Whether a member's directory is marked with a cluster that does not own the name.
pub fn is_superseded(member: &str, binding: Binding, directories: &Directories) -> bool {
    let (Binding::Bound(owner), Some(directory)) = (binding, directories.get(member)) else {
        return false;
    };
    !directory.clusters.is_empty() && !directory.clusters.contains(&owner)
}

fn guests<'a>(
    initial: &[String],
    directories: &'a Directories,
) -> impl Iterator<Item = (&'a String, &'a plan::Directory)> {
    directories.iter().filter(|(name, directory)| {
        !initial.contains(name) && !plan::is_added(name) && !directory.clusters.is_empty()
    })
}
