//! Finds out whether anybody feeds the replica. Only the leader does, and only if it runs with
//! `--follow`.

use std::convert::Infallible;
use std::sync::Arc;
use std::time::Duration;

use api::Result;
use api::follow::unfed;

use super::status::Status;
use crate::USER_LOG;
use crate::member::Member;
use crate::runtime::{sleep, timeout};

const CHECK_INTERVAL: Duration = Duration::from_secs(1);

/// Asks the leader whether it follows, and keeps the answer in the status.
pub(super) struct LeaderCheck {
    member: Arc<Member>,
    status: Arc<Status>,
}

impl LeaderCheck {
    pub(super) fn new(member: Arc<Member>, status: Arc<Status>) -> Self {
        Self { member, status }
    }

    /// Keeps the status current about the leader.
    pub(super) async fn watch_leader(&self) -> Infallible {
        loop {
            sleep(CHECK_INTERVAL).await;
            self.check_leader().await;
        }
    }

    /// Fails if the leader does not follow. It is asked again before each refusal, because there
    /// may be a new one.
    pub(super) async fn check_fed(&self) -> Result<()> {
        match self.status.is_unfed() {
            true => self.check_fed_now().await,
            false => Ok(()),
        }
    }

    /// Like [`check_fed`](Self::check_fed), but asks the leader in any case.
    pub(super) async fn check_fed_now(&self) -> Result<()> {
        match self.check_leader().await {
            Some(id) => Err(unfed(&format!("it {}", fed_by_nobody(id)))),
            None => Ok(()),
        }
    }

    async fn check_leader(&self) -> Option<u64> {
        let leader = timeout(CHECK_INTERVAL, self.idle_leader()).await.flatten();
        let mut before = None;
        self.status.update(|report| before = std::mem::replace(&mut report.idle_leader, leader));
        if let Some(id) = leader.filter(|_| leader != before) {
            tracing::warn!(target: USER_LOG, "this replica {}", fed_by_nobody(id));
        }
        leader
    }

    /// The id of the leader, if it is known to run without `--follow`.
    async fn idle_leader(&self) -> Option<u64> {
        if self.member.state().leads {
            return None;
        }
        let (id, status) = self.member.leader_status().await.ok()?;
        if status.feeds {
            return None;
        }
        // The leader also stops feeding after a cutover, which it applies first.
        self.member.catch_up().await.ok()?;
        (self.member.state().follows != Some(false)).then_some(id)
    }
}

pub(super) fn fed_by_nobody(leader: u64) -> String {
    format!(
        "is fed by nobody, because its leader, member {leader:x}, runs without --follow. Restart \
         that member with --follow, or run `kvorum ctl move-leader`"
    )
}
