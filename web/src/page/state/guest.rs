//! Carries out the [life](crate::page::rules::guest) of a guest's member, and remembers in local
//! storage which member this browser has used last.

use leptos::prelude::*;

use crate::browser::{storage, visit};
use crate::keys::rules::link;
use crate::page::rules::address::with_parameter;
use crate::page::rules::guest::{self, Facts, Life};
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

    /// Follows the life of a guest's member, and takes the ways on that need no button.
    pub(crate) fn follow_guest(self, member: String) -> Memo<Life> {
        let name = member.clone();
        let life = memo(move || Life::of(&self.facts_of_guest(&name)));
        if self.address().member.is_some() {
            effect(move || {
                let life = life.get();
                untrack(|| self.enter(&life, &member));
            });
        }
        life
    }

    fn facts_of_guest(self, member: &str) -> Facts {
        let (hosting, link) = (self.hosting, self.relay.link.get());
        let binding = self.relay.binding.get();
        Facts {
            may_host: hosting.cannot_host.read().is_none(),
            lifecycle: self.roster.lifecycle(member),
            report: self.roster.brief_report(member),
            is_locking: hosting.pending_locks.get() > 0,
            is_locked: hosting.locked.read().contains(member),
            is_offline: matches!(link, Link::Down | Link::OldBuild),
            is_leaderless: link == Link::Up && !self.has_majority(),
            is_superseded: guest::is_superseded(member, binding, &hosting.directories.read()),
            was_removed: self.was_removed(member),
        }
    }

    fn enter(self, life: &Life, member: &str) {
        let address = self.address();
        match life {
            Life::Unclaimed => self.run_here(member),
            Life::AwaitsLeader | Life::Joining | Life::CatchingUp | Life::Member => {
                set_last_member(&address.cluster, member);
            }
            Life::Removed => storage::set_local(&removal_item(&address.cluster), member),
            Life::InvitationEnded if last_member(&address.cluster).as_deref() == Some(member) => {
                set_last_member(&address.cluster, "");
            }
            // The user has just opened a link, and the page has tried the wrong member for it.
            Life::OtherCluster if address.is_member_stored => {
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
