//! Carries out the [state](crate::page::rules::guest) of a guest's member, and remembers in local
//! storage which member this browser has used last.

use api::{ErrorKind, Reason};
use leptos::prelude::*;
use wasm_bindgen_futures::spawn_local;

use crate::browser::{page_cache, storage, time, visit};
use crate::keys::rules::link;
use crate::page::rules::address::with_parameter;
use crate::page::rules::guest::{self, GuestState, Inputs};
use crate::page::rules::lifecycle::Phase;
use crate::page::state::rebind::{REMOVE_ATTEMPTS, REMOVE_RETRY_INTERVAL_MS};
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

/// Whether the cluster of this name has removed the member with which this browser has last joined.
pub(crate) fn was_last_member_removed(cluster: &str) -> bool {
    last_member(cluster).is_some_and(|it| storage::get_local(&removal_item(cluster)) == Some(it))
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

    /// Records the removal of this page's guest, if that is why a member has halted. Deletes the
    /// guest's directory, unless this removal or an earlier one says to keep it.
    pub(crate) fn handle_halt_of_guest(self, member: &str, reason: &Reason) {
        if !reason.is_removal() || self.own_guest().as_deref() != Some(member) {
            return;
        }
        let (cluster, member) = (self.address().cluster, member.to_owned());
        storage::set_local(&removal_item(&cluster), &member);
        let kept_item = format!("kvorum/{cluster}/kept");
        if reason.kind != Some(ErrorKind::MemberRemoved) {
            return storage::set_local(&kept_item, &member);
        }
        if storage::get_local(&kept_item).as_ref() == Some(&member) {
            return;
        }
        self.hosting.invitation_keys.update_value(|keys| drop(keys.remove(&member)));
        let cached = page_cache::signal();
        spawn_local(async move {
            for _ in 0..REMOVE_ATTEMPTS {
                time::sleep(REMOVE_RETRY_INTERVAL_MS).await;
                // A new member may have taken the name.
                let is_halted = matches!(self.hosting.phase(&member), Some(Phase::Halted(_)));
                if !is_halted || storage::remove_member(&cluster, &member, &cached).await.is_ok() {
                    break;
                }
            }
            self.list_directories().await;
        });
    }

    /// Whether a member is a removed guest that has neither a directory nor a new invitation.
    pub(crate) async fn is_deleted_guest(self, member: &str) -> bool {
        let is_invited = self.hosting.invitation_keys.with_value(|keys| keys.contains_key(member));
        if is_invited || !self.was_removed(member) {
            return false;
        }
        self.list_directories().await;
        !self.hosting.directories.with_untracked(|all| all.contains_key(member))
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
