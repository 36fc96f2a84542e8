//! A scenario for the end of a run: guests join, become voters, and disappear. A *guest* is a
//! member that is not permanent, such as a visitor's tab.

use api::Error;
use api::cluster::{Invitation, MemberAddRequest};
use api::session::Request;
use node::MembershipConfig;
use storage::Crash;

use super::Failure;
use super::simulation::{LEADER_TIMEOUT_MS, NAME, Simulation};
use crate::cluster::Cluster;
use crate::invariants::Violation;

/// The names of the guests, which are also the names of their machines.
const GUESTS: [&str; 2] = ["guest-1", "guest-2"];

/// The key of the invitation by which the guests join.
const INVITATION_KEY: u128 = 8;

/// The time limit for the promotion of those guests that may vote.
const PROMOTION_TIMEOUT_MS: u64 = 3000;

impl Simulation {
    /// Checks that guests do not raise the quorum: after they crash, a bare majority of the
    /// permanent voters must still serve.
    pub(super) fn guests(&mut self) -> Result<(), Failure> {
        // Skip runs with a quota, in which a full store could reject this scenario's requests.
        if self.plan.limits.quota_bytes < u64::MAX {
            return Ok(());
        }
        self.stats.count("guests vanished", GUESTS.len() as u64);
        let first = self.members[0].clone();
        let invitation = Invitation {
            key: INVITATION_KEY.to_be_bytes().to_vec().into(),
            uses: GUESTS.len() as u32,
            votes: true,
            ..Invitation::default()
        };
        let add = MemberAddRequest { invitation: Some(invitation), ..<_>::default() };
        self.retry_until_done(&first, &Request::MemberAdd(add), &Error::PeerUrlExist)?;
        let key = Some(INVITATION_KEY);
        for guest in GUESTS {
            self.cluster.add(guest, guest, NAME, "token", &[guest.to_owned()]);
            self.cluster.slow_turns(guest, self.plan.turn_ms);
            let membership =
                MembershipConfig { joins: true, invitation: key, ..MembershipConfig::default() };
            self.cluster
                .set_membership(guest, MembershipConfig { is_permanent: false, ..membership });
            self.start(guest)?;
        }
        self.wait_for(LEADER_TIMEOUT_MS, "leader with guests", Cluster::has_leader)?;
        self.run(self.scaled_timeout(PROMOTION_TIMEOUT_MS))?;
        for guest in GUESTS {
            self.cluster.crash(guest, Crash::Lose);
        }
        let voters = (self.plan.members - self.plan.learners) as usize;
        let stopped = self.members[voters / 2 + 1..voters].to_vec();
        for machine in &stopped {
            self.cluster.crash(machine, Crash::Lose);
        }
        let led = self.wait_for(LEADER_TIMEOUT_MS, "leader without guests", Cluster::has_leader);
        led.and_then(|()| self.check_serves(&first)).map_err(|failure| match failure {
            Failure::Liveness(text) => {
                Violation { property: "majority_without_guests", text }.into()
            }
            failure => failure,
        })?;
        for machine in &stopped {
            self.start(machine)?;
        }
        self.wait_for(LEADER_TIMEOUT_MS, "common leader", Cluster::has_leader)?;
        for machine in self.members.clone() {
            self.check_serves(&machine)?;
        }
        self.settle()
    }
}
