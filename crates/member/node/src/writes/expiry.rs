//! The writes that a leader makes by itself when [leases](crate::leases) expire.

use api::lease::LeaseRevokeRequest;
use api::session::Request;

use crate::auth::AuthInfo;
use crate::consensus::admission::Admit;
use crate::consensus::raft_node::RaftNode;
use crate::leases::Leases;
use crate::local::Local;
use crate::proposals::Proposals;
use crate::space::{Space, deletions};
use crate::state::command::Command;
use crate::state::replicated::Replicated;

/// Proposes to revoke the leases that have expired, if this member leads and does not sleep.
pub(crate) fn revoke_expired(
    local: &mut Local,
    state: &Replicated,
    raft: &mut RaftNode,
    (leases, space): (&mut Leases, &mut Space),
    proposals: &mut Proposals,
) {
    if local.policies.has_wall_leases() {
        return;
    }
    let me = local.requester(raft.id());
    let Replicated { store, users, followed, .. } = state;
    let now = local.now();
    let grace = local.config.timing.election_ms;
    let term = (raft.is_leader() && raft.has_committed_in_term()).then(|| raft.term());
    leases.lead(term, now, grace, store);
    if followed.is_following() {
        // Only the followed cluster revokes leases.
        return;
    }
    while let Some(id) = deletions::next_expired(local, state, space, leases) {
        let request = Request::LeaseRevoke(LeaseRevokeRequest { id });
        let auth = users.is_enabled().then(AuthInfo::member);
        let next_id = proposals.next_id(me);
        let command = Command { id: next_id, auth, ..Command::new(request) }.encode();
        if raft.admits(command.len(), false) != Admit::Now || !raft.propose(command, false) {
            return;
        }
        leases.revoke(id);
        local.lease_counts.expired += 1;
    }
}
