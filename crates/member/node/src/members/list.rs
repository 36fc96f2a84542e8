//! The members as etcd's clients see them: the replicated list, with the names and URLs that this
//! member has learnt from its configuration and its peers.

use api::Bytes;
use api::cluster::{Invitation, Member, MemberListResponse};
use api::identity::RaftId;

use crate::host::config::Urls;
use crate::local::Local;
use crate::state::replicated::Replicated;

pub(crate) fn member_list(local: &Local, state: &Replicated) -> MemberListResponse {
    let members = state.members.iter().map(|member| {
        let urls = local.config.urls.get(&member.name).unwrap_or(Urls::none());
        let peer = local.peers.by_name.get(&member.name);
        let shown = match peer {
            _ if local.identity.formed().is_some_and(|(_, me)| me == member.id) => {
                &local.config.shown_name
            }
            peer => peer.map_or(&member.name, |peer| &peer.shown_name),
        };
        Member {
            id: member.id.0,
            name: if shown.is_empty() { &member.name } else { shown }.clone(),
            peer_urls: peer_urls(local, state, &member.name, Some(member.id)),
            client_urls: peer.map_or(&urls.client, |peer| &peer.client_urls).clone(),
            // Do not list a guest as a learner: unlike etcd's learners, it serves clients.
            is_learner: member.learner && !local.rules(state).is_guest(member),
            is_guest: local.rules(state).is_guest(member),
            // A member that sleeps has no peers, and needs no key.
            lacks_key: member.is_started()
                && member.key.is_none()
                && !local.policies.is_standalone(),
        }
    });
    let open = state.members.invitations().iter();
    let invitations = open.map(|open| Invitation { key: Bytes::new(), ..open.clone() });
    MemberListResponse {
        members: members.collect(),
        invitations: invitations.collect(),
        ..MemberListResponse::default()
    }
}

pub(crate) fn peer_urls(
    local: &Local,
    state: &Replicated,
    name: &str,
    id: Option<RaftId>,
) -> Vec<String> {
    let member = id.and_then(|id| state.members.get(id));
    match member.filter(|member| !member.peer_urls.is_empty()) {
        Some(member) => member.peer_urls.clone(),
        None => local.config.urls.get(name).map(|urls| urls.peer.clone()).unwrap_or_default(),
    }
}
