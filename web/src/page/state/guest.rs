//! Carries out the [state](crate::page::rules::guest) of a guest's member, and remembers in local
//! storage which member this browser has used last.

use leptos::prelude::*;

use crate::browser::{storage, visit};
use crate::keys::rules::link;
use crate::page::rules::address::with_parameter;
use crate::page::rules::guest::{self, GuestState, Inputs};
use crate::page::{Link, Page};
use crate::reactive::{effect, memo};

/// The query parameter with which a page joins under a new name.
pub(crate) const ANEW: &str = "anew";

/// The member with which this browser has last joined a cluster of this name.
pub(crate) fn last_member(cluster: &str) -> Option<String> {
    storage::get_local(&format!("kvorum/{cluster}/guest")).filter(|name| !name.is_empty())
}

fn set_last_member(cluster: &str, member: &str) {
    storage::set_local(&format!("kvorum/{cluster}/guest"), member);
}

/// The item that names a removed member. A member in memory forgets its removal with each reload.
fn removal_item(cluster: &str) -> String {
    format!("kvorum/{cluster}/removed")
}

impl Page {
    /// The guest's member that this page runs: the one in its URL, or else the last one.
    pub(crate) fn own_guest(self) -> Option<String> {
        let address = self.address();
        let member = address.member.clone().or_else(|| last_member(&address.cluster));
        member.filter(|member| address.is_guest(member))
    }

    pub(crate) fn was_removed(self, member: &str) -> bool {
        storage::get_local(&removal_item(&self.address().cluster)).as_deref() == Some(member)
    }

    /// Follows the state of a guest's member, and takes the next actions that need no button.
    pub(crate) fn follow_guest(self, member: String) -> Memo<GuestState> {
        let name = member.clone();
        let state = memo(move || GuestState::of(&self.inputs_of_guest(&name)));
        if self.address().member.is_some() {
            effect(move || {
                let state = state.get();
                untrack(|| self.enter(&state, &member));
            });
        }
        state
    }

    fn inputs_of_guest(self, member: &str) -> Inputs {
        let (hosting, link) = (self.hosting, self.relay.link.get());
        let binding = self.relay.binding.get();
        Inputs {
            may_host: hosting.cannot_host.read().is_none(),
            lifecycle: self.members.lifecycle(member),
            report: self.members.brief_report(member),
            is_locking: hosting.pending_locks.get() > 0,
            is_locked: hosting.locked.read().contains(member),
            is_offline: matches!(link, Link::Down | Link::OldBuild),
            is_leaderless: link == Link::Up && !self.has_majority(),
            is_superseded: guest::is_superseded(member, binding, &hosting.directories.read()),
            was_removed: self.was_removed(member),
        }
    }

    fn enter(self, state: &GuestState, member: &str) {
        let address = self.address();
        match state {
            GuestState::Unclaimed => self.run_here(member),
            GuestState::AwaitsLeader
            | GuestState::Joining
            | GuestState::CatchingUp
            | GuestState::Member => {
                set_last_member(&address.cluster, member);
            }
            GuestState::Removed => storage::set_local(&removal_item(&address.cluster), member),
            GuestState::InvitationEnded
                if last_member(&address.cluster).as_deref() == Some(member) =>
            {
                set_last_member(&address.cluster, "");
            }
            // The user has just opened a link, and the page has tried the wrong member for it.
            GuestState::OtherCluster if address.is_member_stored => {
                let (binding, stored) = (self.relay.binding.get(), self.hosting.directories.get());
                let other = guest::member_of_owner(binding, &address.initial, &stored);
                // Behind a gate the page takes its own member's cluster for the owner.
                self.join_as(other.filter(|_| guest::is_superseded(member, binding, &stored)));
            }
            _ => {}
        }
    }

    /// Loads the page's invitation again, with this member or under a new name.
    pub(crate) fn join_as(self, member: Option<String>) {
        let member = member.map(|name| link::escaped(name.as_bytes()));
        let query = with_parameter(&visit::query(), "member", member.as_deref());
        let query = with_parameter(&query, ANEW, member.is_none().then_some("1"));
        // Navigating fails only if the page is being closed.
        let _ = window().location().replace(&(query + &self.address().invitation_fragment()));
    }
}
