//! Invites members to the cluster, and removes or replaces them.

use api::Error;
use api::cluster::{
    Invitation, MemberAddRequest, MemberListRequest, MemberPromoteRequest, MemberRemoveRequest,
};
use api::lease::LeaseGrantRequest;
use api::session::{Request, Response};

use leptos::prelude::*;

use crate::browser::{page_cache, storage, visit};
use crate::page::Page;
use crate::page::rules::plan;
use crate::page::state::connection::Connection;

/// The lifetime of the invitation for a member of this page, which joins at once.
const OWN_INVITATION_SECONDS: i64 = 600;

#[derive(Clone, Copy, Debug)]
pub(crate) struct InvitationOptions {
    pub(crate) uses: u32,
    pub(crate) seconds: i64,
    /// Whether the invited members become voters.
    pub(crate) votes: bool,
    /// Whether they stay without a vote until they are promoted.
    pub(crate) is_learner: bool,
}

/// An invitation that can still be used.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct OpenInvitation {
    pub(crate) id: u64,
    pub(crate) uses: u32,
    pub(crate) votes: bool,
}

/// Changes the members of the cluster, on behalf of the page's user.
#[derive(Clone, Copy)]
pub(crate) struct Membership {
    page: Page,
    connection: Connection,
}

impl Membership {
    pub(crate) fn new(page: Page, connection: Connection) -> Self {
        Self { page, connection }
    }

    /// Creates an invitation, and returns its id and its URL. `from` is the inviter's name, or
    /// empty.
    pub(crate) async fn invite(
        self,
        options: InvitationOptions,
        from: &str,
    ) -> Result<(u64, String), String> {
        let (id, key) = self.invitation(options).await?;
        Ok((id, visit::base_url() + &self.page.address().invitation_url(&key, from)))
    }

    /// Creates an invitation, and returns its id and its key.
    async fn invitation(
        self,
        InvitationOptions { uses, seconds, votes, is_learner }: InvitationOptions,
    ) -> Result<(u64, String), String> {
        let grant = LeaseGrantRequest::of_invitation(seconds);
        let Response::LeaseGrant(lease) = self.response(grant).await? else {
            return Err(unexpected_answer());
        };
        let invitation_terms =
            Invitation { uses, lease: lease.id, votes, is_learner, ..<_>::default() };
        let add =
            MemberAddRequest { invitation: Some(invitation_terms), ..MemberAddRequest::default() };
        match self.response(add).await? {
            Response::MemberAdd(added) => {
                let Invitation { id, key, .. } = added.invitation.unwrap_or_default();
                Ok((id, Invitation::text(&key)))
            }
            _ => Err(unexpected_answer()),
        }
    }

    pub(crate) async fn open_invitations(self) -> Result<Vec<OpenInvitation>, String> {
        // A member that is behind would lack an invitation that was just made.
        let request = MemberListRequest { linearizable: true };
        let Response::MemberList(list) = self.response(request).await? else {
            return Err(unexpected_answer());
        };
        let open =
            |Invitation { id, uses, votes, .. }| OpenInvitation { id, uses: uses.max(1), votes };
        Ok(list.invitations.into_iter().map(open).collect())
    }

    pub(crate) async fn revoke_invitation(self, id: u64) -> Result<(), String> {
        self.response(MemberRemoveRequest { id }).await.map(drop)
    }

    pub(crate) async fn remove_member(self, name: &str) -> Result<(), String> {
        let Some(id) = self.lookup_raft_id(name).await? else { return Ok(()) };
        match self.connection.request(&MemberRemoveRequest { id }.into()).await.result {
            Ok(_) | Err(Error::MemberNotFound) => Ok(()),
            Err(error) => Err(error.text().to_string()),
        }
    }

    /// Promotes a guest to a voter.
    pub(crate) async fn promote(self, name: &str) -> Result<(), String> {
        let Some(id) = self.lookup_raft_id(name).await? else { return Ok(()) };
        self.response(MemberPromoteRequest { id }).await.map(drop)
    }

    /// The raft id of a member; `None` if it is no longer in the cluster.
    async fn lookup_raft_id(self, name: &str) -> Result<Option<u64>, String> {
        // Prefer the id from the member's status report, because the member list may show a server
        // under a different, display name.
        if let Some(id) = untrack(|| self.page.members.report(name)).and_then(|report| report.raft)
        {
            return Ok(Some(id.0));
        }
        let Response::MemberList(list) =
            self.response(MemberListRequest { linearizable: true }).await?
        else {
            return Err(unexpected_answer());
        };
        Ok(list.members.iter().find(|member| member.name == name).map(|member| member.id))
    }

    /// Replaces a member that has lost its data: removes it, then invites and starts an empty
    /// member with the same name.
    pub(crate) async fn replace(self, name: String) -> Result<(), String> {
        self.remove_member(&name).await?;
        self.join_here(name, false).await
    }

    /// Adds a learner that runs in this page, under the first free number.
    pub(crate) async fn add_member(self) -> Result<(), String> {
        let taken: Vec<String> =
            untrack(|| self.page.members.votes()).into_iter().map(|m| m.0).collect();
        if taken.is_empty() {
            return Err("Only a cluster with a leader can add a member.".into());
        }
        let name = plan::free_name(&taken).ok_or("This cluster has all nine members.")?;
        self.join_here(name, true).await
    }

    /// Invites an empty member of this name, and starts it.
    async fn join_here(self, name: String, is_learner: bool) -> Result<(), String> {
        let cached = page_cache::signal();
        let seconds = OWN_INVITATION_SECONDS;
        let options = InvitationOptions { uses: 1, seconds, votes: false, is_learner };
        let (_, key) = self.invitation(options).await?;
        self.page.release_member(&name);
        storage::remove_member(&self.page.address().cluster, &name, &cached).await?;
        self.page.hosting.invitation_keys.update_value(|keys| drop(keys.insert(name.clone(), key)));
        self.page.acquire_member(name, false).await;
        Ok(())
    }

    async fn response(self, request: impl Into<Request>) -> Result<Response, String> {
        self.connection
            .request(&request.into())
            .await
            .result
            .map_err(|error| error.text().to_string())
    }
}

fn unexpected_answer() -> String {
    "The response has an unexpected type. Reload the page.".into()
}
