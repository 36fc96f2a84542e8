//! Hands the leadership to a server if that reaches more members.

use api::identity::RaftId;

use crate::clock::Time;
use crate::consensus::raft_node::RaftNode;
use crate::local::Local;
use crate::space::Space;

/// The minimum time between leadership transfers to a server, because writes wait during each.
const TRANSFER_INTERVAL_MS: u64 = 10_000;

/// Transfers leadership to a native server if this leader is not one (a browser tab, say) and
/// cannot reach some member. Members behind different relays do not reach each other, but
/// voting servers are connected to all relays.
pub(crate) fn transfer_to_server(
    local: &Local,
    raft: &mut RaftNode,
    space: &Space,
    transferred_at: &mut Option<Time>,
) {
    let now = local.now();
    let own_urls = local.config.urls.get(&local.config.name);
    let is_server = own_urls.is_some_and(|urls| !urls.client.is_empty());
    let is_too_soon = transferred_at.is_some_and(|at| now < at + TRANSFER_INTERVAL_MS);
    if !raft.is_leader() || is_server || is_too_soon || !local.peers.misses_member() {
        return;
    }
    let mut servers = local.peers.servers_up();
    // Skip servers that have reported a nearly full disk: they would transfer leadership back.
    servers.retain(|peer| !space.peers.is_full(RaftId(*peer)));
    if raft.transfer_leadership(&servers) {
        *transferred_at = Some(now);
    }
}
