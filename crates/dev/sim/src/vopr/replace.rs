//! A scenario for the end of a run: an operator replaces a member, while others crash and restart.

use api::Error;
use api::cluster::{Invitation, MemberAddRequest, MemberRemoveRequest};
use api::session::Request;
use node::MembershipConfig;
use storage::Crash;

use super::Failure;
use super::simulation::{LEADER_TIMEOUT_MS, NAME, Simulation};
use crate::cluster::Cluster;

/// The name of the new member and of its machine.
const NEW: &str = "new";

/// The key of the invitation by which the new member joins, if it has one.
const INVITATION_KEY: u128 = 7;

/// The extra time limit for joining. A leader accepts a new member only after it has been connected
/// to a majority for five seconds.
const HEALTHY_MS: u64 = 6000;

/// The number of attempts for a request, one per second. A leader refuses membership changes until
/// it has been connected to a majority for five seconds.
const MAX_ATTEMPTS: u64 = 12;

impl Simulation {
    pub(super) fn replace(&mut self) -> Result<(), Failure> {
        // Skip runs with a quota, in which a full store could reject this scenario's requests.
        if self.plan.limits.quota_bytes < u64::MAX {
            return Ok(());
        }
        let voters = self.plan.members - self.plan.learners;
        let old = self.members.remove(self.random.between(0, voters) as usize);
        self.stats.count("member replaced", 1);
        let id = self.cluster.raft_id(&old).expect("the cluster has formed");
        if self.random.in_1000(500) {
            self.cluster.crash(&old, Crash::Lose);
        }
        // The clients of the removed member move to other members.
        self.client_lost(&old);
        self.resume_watches();
        let remove = Request::MemberRemove(MemberRemoveRequest { id });
        self.maybe_restart_member()?;
        self.retry_until_done(&self.members[0].clone(), &remove, &Error::MemberNotFound)?;
        // Add the new member by invitation in about half of all runs, otherwise by its peer URL.
        let key = (id % 2 == 1).then_some(INVITATION_KEY);
        let add = MemberAddRequest {
            peer_urls: vec![format!("http://{NEW}.relay:2380")],
            is_learner: false,
            invitation: key.map(|key| Invitation {
                key: key.to_be_bytes().to_vec().into(),
                ..Invitation::default()
            }),
            max_learners: 0,
        };
        self.maybe_restart_member()?;
        self.retry_until_done(
            &self.members[0].clone(),
            &Request::MemberAdd(add),
            &Error::PeerUrlExist,
        )?;
        self.members.push(NEW.into());
        let members = self.members.clone();
        self.cluster.add(NEW, NEW, NAME, "token", &members);
        self.cluster.slow_turns(NEW, self.plan.turn_ms);
        self.cluster.set_membership(
            NEW,
            MembershipConfig { joins: true, invitation: key, ..MembershipConfig::default() },
        );
        self.start(NEW)?;
        self.maybe_restart_member()?;
        self.wait_for(
            LEADER_TIMEOUT_MS + HEALTHY_MS,
            "leader with the new member",
            Cluster::has_leader,
        )?;
        // Retry a read until the new member has caught up with the log.
        let read = self.range(false);
        self.retry_until_done(NEW, &read, &Error::Compacted)?;
        for machine in members {
            self.check_serves(&machine)?;
        }
        self.settle()
    }

    /// Retries a request until it succeeds. The error `already_done` counts as success: it shows
    /// that an earlier attempt succeeded, and only its answer was lost.
    pub(super) fn retry_until_done(
        &mut self,
        machine: &str,
        request: &Request,
        already_done: &Error,
    ) -> Result<(), Failure> {
        let mut reason = String::new();
        for attempt in 0..MAX_ATTEMPTS {
            // A voter that an earlier attempt has added counts as not started, and that check comes
            // before the one of its URL. Its start shows whether it was really added.
            let may_be_added = attempt > 0 && matches!(request, Request::MemberAdd(_));
            match self.request_and_wait(machine, request.clone())? {
                Ok(()) => return Ok(()),
                Err(error) if error == already_done.to_string() => return Ok(()),
                Err(error)
                    if may_be_added && error == Error::MemberNotEnoughStarted.to_string() =>
                {
                    return Ok(());
                }
                Err(error) => reason = error,
            }
            self.run(self.scaled_timeout(1000))?;
        }
        Err(Failure::Liveness(format!("{machine} keeps refusing {request:?}: {reason}")))
    }

    /// Sometimes crashes and restarts a random member.
    fn maybe_restart_member(&mut self) -> Result<(), Failure> {
        if self.random.in_1000(300) {
            let index = self.random.between(0, self.members.len() as u64) as usize;
            let machine = self.members[index].clone();
            self.cluster.crash(&machine, Crash::Lose);
            let pause = self.random.between(1, 400);
            self.run(pause)?;
            self.start(&machine)?;
        }
        Ok(())
    }
}
