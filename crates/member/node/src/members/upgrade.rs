//! Completes an upgrade: raises the cluster's level once all members run a newer version.

use api::identity::ClusterId;

use crate::consensus::admission::Admit;
use crate::consensus::raft_node::RaftNode;
use crate::local::Local;
use crate::rng::mix_all;
use crate::state::command::LogEntry;
use crate::state::level::{Checkpoint, LEVEL, ORIGINS};
use crate::state::membership::Rules;
use crate::state::replicated::Replicated;

/// If this member leads, proposes the highest [level](crate::state::level) that every member's
/// build supports. `proposed` is the term in which it has last proposed a level, and that level.
pub(crate) fn raise_level(
    local: &Local,
    state: &Replicated,
    raft: &mut RaftNode,
    proposed: &mut (u64, u32),
) {
    if state.level >= local.config.level {
        return;
    }
    // Ignore disconnected guests, so that they cannot block an upgrade. A guest that returns with
    // too old a build refuses to start.
    let rules = Rules::new(local.identity.formed().map_or(ClusterId(0), |(id, _)| id), LEVEL);
    let is_required = |id| state.members.get(id).is_none_or(|member| !rules.is_guest(member));
    let level = local.peers.level(is_required).min(local.config.level);
    let proposal = (raft.term(), level);
    if level <= state.level || proposal == *proposed {
        return;
    }
    let (mut origin, mut checkpoint) = (0, None);
    if state.level < ORIGINS && level >= ORIGINS {
        // The members agree on an origin, and check once that they have come to the same data.
        origin = mix_all(&[local.identity.boot().nonce, raft.term()]).max(1);
        checkpoint = Some(Checkpoint { is_for_all: true, raises_alarm: false });
    }
    let command = LogEntry::Level { level, origin, checkpoint }.encode();
    if raft.admits(command.len(), false) == Admit::Now && raft.propose(command, false) {
        *proposed = proposal;
    }
}
