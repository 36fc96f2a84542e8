//! `kvorum ctl follow finish`: the cutover, after which this cluster accepts writes in place of the
//! followed cluster.
//!
//! ```text
//!  followed cluster   writes … 120          │ fence: writes stop, reads and watches continue
//!  this cluster       … 118 … compare, intent ─ 120 ─► writes of its own: 121 …
//! ```
//!
//! The *fence* is the alarm CORRUPT, raised under the id of this cluster. The followed cluster's
//! log orders the alarms, so of two replicas at least the later one sees the other's fence, and
//! gives up. The *intent* is logged here before, so that an interrupted cutover shows in the
//! status.
//!
//! The alarm of a cluster that is a replica itself fences nothing, because its writes go elsewhere.
//! And no alarm is trusted before the cluster has refused a write.

use std::collections::BTreeSet;
use std::sync::Arc;

use api::follow::{FinishRequest, FinishResponse, FollowRequest, OutOfBand};
use api::history::GrantedLease;
use api::kv::ResponseHeader;
use api::lease::{LeaseRevokeRequest, LeaseRevokeResponse};
use api::maintenance::{AlarmAction, AlarmRequest, AlarmResponse, AlarmType, StatusResponse};
use api::{Code, Error, Result};

use super::compare::{Comparer, Comparison};
use super::leader::LeaderCheck;
use super::local;
use super::source::Source;
use super::status::{Status, fenced_by_another};
use super::unversioned::{self, MAX_LEASES_PER_POLL, UNKNOWN_LEASE_TTL};
use super::users::{Freshness, Users};
use super::waits::Waits;
use crate::USER_LOG;
use crate::member::Member;

/// Runs `follow finish`, one at a time.
pub(super) struct Cutover {
    source: Arc<Source>,
    member: Arc<Member>,
    status: Arc<Status>,
    waits: Arc<Waits>,
    leader: Arc<LeaderCheck>,
    comparer: Arc<Comparer>,
    users: Arc<Users>,
    /// Held while `follow finish` runs at this member.
    running: tokio::sync::Mutex<()>,
}

impl Cutover {
    pub(super) fn new(
        source: Arc<Source>,
        member: Arc<Member>,
        status: Arc<Status>,
        waits: Arc<Waits>,
        leader: Arc<LeaderCheck>,
        comparer: Arc<Comparer>,
        users: Arc<Users>,
    ) -> Self {
        Self { source, member, status, waits, leader, comparer, users, running: <_>::default() }
    }

    /// Blocks writes in the followed cluster, replicates its last changes, and stops following.
    pub(super) async fn finish(&self, request: FinishRequest) -> Result<FinishResponse> {
        if !self.source.settings.prefix.is_empty() {
            return Err(refused("this cluster has only the keys of --follow-prefix".into()));
        }
        let _only_cutover = self.running.lock().await;
        if self.member.state().follows == Some(false) {
            return Err(refused("this server does not follow another cluster".into()));
        }
        self.member.catch_up().await?;
        if request.force {
            return self.finish_unfenced().await;
        }
        let cluster = self.member.state().followed;
        let comparison = self.prepare_cutover(cluster).await?.to_string();
        self.log_intent(true).await?;
        let header = match self.cut_over(cluster).await {
            Ok(header) => header,
            Err(error) if !self.member.state().is_finishing => return Err(error),
            Err(error) => {
                return Err(Error::Unavailable(format!(
                    "kvorum: the move is not complete, so neither cluster {cluster:x} nor this \
                     cluster may accept writes now: {error}. Run this command again, or go back \
                     with `etcdctl alarm disarm` at cluster {cluster:x}"
                )));
            }
        };
        tracing::warn!(
            target: USER_LOG,
            "this cluster now accepts writes, and cluster {cluster:x} rejects them: it has the \
             alarm CORRUPT"
        );
        Ok(FinishResponse { header, cluster, is_unfenced: false, comparison })
    }

    /// Does the slow and fallible steps, to keep the write outage short.
    async fn prepare_cutover(&self, cluster: u64) -> Result<Comparison> {
        let hint = |error: Error| {
            let error = error.text();
            Error::Unavailable(format!(
                "{error}. If it is gone for good, use `follow finish --force`"
            ))
        };
        if self.member.state().differs_at == 0 {
            self.leader.check_fed_now().await?;
            check_source(cluster, &self.source.status().await.map_err(hint)?)?;
            let newest = self.source.newest().await.map_err(hint)?;
            self.check_no_other_fence(cluster, &self.fences().await?)?;
            self.waits.for_revision(newest).await?;
            let comparison = self.comparer.compare().await;
            if !matches!(comparison, Comparison::Different { .. }) {
                self.users.update(Freshness::Certain, None).await?;
                return Ok(comparison);
            }
        }
        Err(refused(format!(
            "this replica differs from cluster {cluster:x}. {}",
            self.status.advice()
        )))
    }

    async fn cut_over(&self, cluster: u64) -> Result<ResponseHeader> {
        self.alarm(AlarmAction::Activate).await?;
        let mut fenced = self.check_no_other_fence(cluster, &self.fences().await?);
        if fenced.is_ok() && !self.refuses_writes().await? {
            fenced = Err(no_fence(cluster));
        }
        if let Err(refusal) = fenced {
            // This fails, and the fence stays, if another member has completed the cutover.
            self.log_intent(false).await?;
            self.alarm(AlarmAction::Deactivate).await?;
            return Err(refusal);
        }
        self.waits.for_revision(self.source.newest().await?).await?;
        let mut request = unversioned::behind_fence(&self.source, &self.member, cluster).await?;
        while request.granted.len() > MAX_LEASES_PER_POLL {
            let granted = request.granted.split_off(request.granted.len() - MAX_LEASES_PER_POLL);
            let leases = FollowRequest { granted, ..<_>::default() };
            local::propose_out_of_band(&self.member, <_>::default(), leases).await?;
        }
        // Users come last, because the fence does not keep them from changing.
        self.users.update(Freshness::Certain, Some(self.member.state().cluster)).await?;
        if !self.fences().await?.contains(&self.member.state().cluster) {
            self.log_intent(false).await?;
            return Err(refused(format!(
                "the alarm of cluster {cluster:x} was disarmed meanwhile"
            )));
        }
        let last = FollowRequest { finished: true, ..request };
        Ok(local::propose_out_of_band(&self.member, <_>::default(), last).await?.header)
    }

    /// Tries a write that can change nothing: no lease has the id 0.
    async fn refuses_writes(&self) -> Result<bool> {
        match self.source.call::<LeaseRevokeResponse>(LeaseRevokeRequest { id: 0 }).await {
            Err(Error::Corrupt) => Ok(true),
            Ok(_) | Err(Error::LeaseNotFound) => Ok(false),
            Err(error) => Err(error),
        }
    }

    /// Stops following without the followed cluster.
    async fn finish_unfenced(&self) -> Result<FinishResponse> {
        let state = self.member.state();
        let cluster = state.followed;
        if state.reached == 0 {
            return Err(refused(format!(
                "this cluster has only a part of the data of cluster {cluster:x}"
            )));
        }
        if state.differs_at == 0 && self.source.newest().await.is_ok() {
            return Err(refused(format!(
                "cluster {cluster:x} still answers: use `follow finish` without --force, which \
                 fences it and loses no write"
            )));
        }
        // Keys arrive before their leases. Without a lease, such a key would never expire.
        let mut leases: BTreeSet<i64> =
            local::keys(&self.member).await?.values().map(|key| key.lease).collect();
        for known in local::state(&self.member).await?.leases {
            leases.remove(&known.id);
        }
        let granted = leases.into_iter().filter(|id| *id != 0);
        let granted = granted.map(|id| GrantedLease::new(id, UNKNOWN_LEASE_TTL)).collect();
        let last = FollowRequest { finished: true, granted, ..<_>::default() };
        let serves = OutOfBand { differs_at: Some(0), ..<_>::default() };
        let header = local::propose_out_of_band(&self.member, serves, last).await?.header;
        tracing::warn!(
            target: USER_LOG,
            "this cluster now accepts writes, after revision {}; nothing fences cluster \
             {cluster:x}",
            header.revision
        );
        Ok(FinishResponse { header, cluster, is_unfenced: true, comparison: String::new() })
    }

    /// Withdraws the intent if the followed cluster has no fence of this replica, as after `alarm
    /// disarm`.
    pub(super) async fn notice_if_undone(&self) -> Result<()> {
        let state = self.member.state();
        // A cutover that runs at this member may be about to raise its fence.
        let Ok(_no_cutover) = self.running.try_lock() else { return Ok(()) };
        if state.is_finishing && !self.fences().await?.contains(&state.cluster) {
            self.log_intent(false).await?;
        }
        Ok(())
    }

    async fn log_intent(&self, is_finishing: bool) -> Result<()> {
        let intent = OutOfBand { is_finishing: Some(is_finishing), ..<_>::default() };
        local::propose_out_of_band(&self.member, intent, <_>::default()).await?;
        self.status.update(|_| {});
        Ok(())
    }

    /// The ids under which the followed cluster has the alarm CORRUPT.
    async fn fences(&self) -> Result<Vec<u64>> {
        let all = self.source.call::<AlarmResponse>(AlarmRequest::default()).await?.alarms;
        let fences = all.iter().filter(|alarm| alarm.alarm() == AlarmType::Corrupt);
        Ok(fences.map(|alarm| alarm.member_id).collect())
    }

    fn check_no_other_fence(&self, cluster: u64, fences: &[u64]) -> Result<()> {
        let own = self.member.state().cluster;
        match fences.iter().find(|id| **id != own) {
            None => Ok(()),
            Some(id) => Err(refused(format!(
                "{}. Two clusters must not continue the same history. If no other replica accepts \
                 writes, run `etcdctl alarm disarm` there, and try again",
                fenced_by_another(cluster, *id)
            ))),
        }
    }

    /// Raises or clears this replica's fence.
    async fn alarm(&self, action: AlarmAction) -> Result<()> {
        let (member_id, alarm) = (self.member.state().cluster, AlarmType::Corrupt.into());
        let request = AlarmRequest { action: action.into(), member_id, alarm };
        self.source.call::<AlarmResponse>(request).await.map(drop)
    }
}

/// Fails unless the status is that of the followed cluster, and that cluster orders its own writes.
fn check_source(cluster: u64, status: &StatusResponse) -> Result<()> {
    let id = status.header.cluster_id;
    if id != cluster {
        return Err(refused(format!("this cluster follows cluster {cluster:x}, not {id:x}")));
    }
    match status.replica().is_some() {
        true => Err(refused(format!(
            "cluster {cluster:x} is a replica itself, so a fence there would stop no write. Run \
             `follow finish` there first, and then here"
        ))),
        false => Ok(()),
    }
}

fn no_fence(cluster: u64) -> Error {
    refused(format!(
        "cluster {cluster:x} accepts writes although it has the alarm CORRUPT, so it cannot be \
         fenced. If --follow names a proxy or a replica, name the members behind it. Or stop the \
         cluster's clients, wait until this replica is current, stop the cluster, and use \
         `follow finish --force`"
    ))
}

fn refused(text: String) -> Error {
    Error::Other(Code::FailedPrecondition, format!("kvorum: {text}"))
}
