//! Decides what becomes of a snapshot whose last piece is on disk.

use mvcc::base::SharedBase;
use prost::Message as _;

use super::transfers::Transfers;
use crate::auth::Users;
use crate::state::applied_state::AppliedState;
use crate::state::replicated::Replicated;

/// What has become of a snapshot.
pub(crate) enum Arrival {
    /// The snapshot is no longer wanted, or cannot be used.
    Dropped,
    /// The snapshot needs more rows.
    Incomplete,
    /// raft has the snapshot, and says in its next `Ready` whether it accepts it.
    Offered,
}

impl Transfers<'_> {
    pub(crate) fn handle_arrival(&mut self, base: SharedBase) -> Arrival {
        let summary = base.summary();
        let Some((from, mut message)) = self.snapshots.arrived(summary) else {
            return Arrival::Dropped;
        };
        let applied_state = AppliedState::of(summary).unwrap_or_default();
        let auth_revision = applied_state.users.as_ref().map_or(1, Users::revision);
        let received = applied_state.applied;
        let conf = self.local.members_in(applied_state).conf();
        let me = self.raft.id().0;
        let includes_me = conf.voters.contains(&me) || conf.learners.contains(&me);

        let lacks_changes = |state: &Replicated| {
            let lacks =
                auth_revision < state.users.revision() || state.store.is_ahead_of(&*base)?;
            Ok(lacks && state.applied <= received.index)
        };
        if self.stop_if_diverged(lacks_changes) {
            return Arrival::Dropped;
        }

        // The base may have grown during the transfer, so update raft's message to the position
        // actually received. If that is behind the offer (a new leader may have made it), or this
        // member is not in the configuration, request more rows instead.
        let metadata = message.mut_snapshot().mut_metadata();
        if received.index < metadata.index || !includes_me {
            return Arrival::Incomplete;
        }
        (metadata.index, metadata.term) = (received.index, received.term);
        metadata.set_conf_state(conf);

        self.snapshots.keep(base);
        let Ok((message, _)) = self.raft.check_offer(from.0, &message.encode_to_vec()) else {
            self.snapshots.drop_incoming();
            return Arrival::Dropped;
        };
        self.raft.step_snapshot(message);
        Arrival::Offered
    }
}
