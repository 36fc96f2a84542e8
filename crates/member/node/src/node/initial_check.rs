//! The [comparison](crate::comparison) after a start. The disks of other members may
//! have been rolled back while this one was down, and raft cannot notice that if the terms happen
//! to agree. For the same reason, a member compares its data when it learns that a peer has started
//! again.
//!
//! A member usually serves its clients meanwhile. With etcd's feature gate `InitialCorruptCheck`
//! they wait. The member takes part in raft all the same, because the comparison needs a leader.
//! As in etcd, it then also stops if its data differs from another's and no majority decides.

use api::identity::RaftId;

use super::{Node, Stage};
use crate::host::phase::Phase;
use crate::local::Local;

/// Whether a member holds back its clients until its data is compared.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum InitialCheck {
    /// The member does not hold back its clients, or no longer.
    Off,
    /// Clients wait.
    Pending,
    /// No majority has confirmed the data in time. The member serves, and keeps comparing.
    TimedOut,
}

/// Whether a member compares its data after this start. Guests start too often for that, and a
/// sleeping member is alone.
pub(super) fn compares_after_start(local: &Local) -> bool {
    local.identity.formed().is_some_and(|(cluster, me)| {
        let is_invited = cluster.invited_member(local.identity.incarnation()) == me;
        !local.policies.is_standalone() && (!is_invited || local.config.membership.is_permanent)
    })
}

impl Node {
    /// The state of the check that [the host](crate::Hosting::compares_before_serving) has asked
    /// for.
    pub fn initial_check(&self) -> InitialCheck {
        self.initial_check
    }

    /// Has this member's data compared, unless it or the peer that has started again is a guest.
    pub(super) fn compare_after_restart_of(&mut self, peer: RaftId) {
        let rules = self.local.rules(&self.state);
        let is_guest = self.state.members.get(peer).is_some_and(|peer| rules.is_guest(peer));
        if let Some(running) =
            self.stage.running().filter(|_| !is_guest && compares_after_start(&self.local))
        {
            running.comparison.handle_peer_restart(self.local.now());
        }
    }

    pub(super) fn update_initial_check(&mut self) {
        if self.initial_check != InitialCheck::Pending {
            return;
        }
        let is_running = self.local.phase == Phase::Running;
        if let Some(outcome) = self.comparison().filter(|it| is_running && it.is_disputed()) {
            let reason = format!(
                "the data at revision {} differs from that of {}, and no majority of the voters \
                 agrees. Because of InitialCorruptCheck this member has stopped, and keeps its \
                 directory as it is. Start it without that gate, compare the members with `kvorum \
                 ctl diff`, and remove those whose data is wrong",
                outcome.revision,
                outcome.different.join(", ")
            );
            self.enter_refused(reason.into());
        }
        let now = self.local.now();
        self.initial_check = match (&self.local.phase, &self.stage) {
            (Phase::Starting | Phase::Leaving { .. }, _) => InitialCheck::Pending,
            (Phase::Running, Stage::Running(running)) => {
                let comparison = &running.comparison;
                let me = running.raft.id();
                // Hashing a large store takes longer than the timeout.
                let is_comparing = comparison.round.as_ref().is_some_and(|r| r.is_open(me, now));
                match comparison.is_confirmed(me) || !comparison.is_start_unchecked {
                    true => InitialCheck::Off,
                    false if comparison.is_starting(now) || is_comparing => InitialCheck::Pending,
                    false => InitialCheck::TimedOut,
                }
            }
            // In all other phases, clients learn at once why the member does not serve.
            _ => InitialCheck::Off,
        };
    }
}
