//! Carries out the faults.

use std::time::Duration;

use anyhow::{Result, ensure};
use api::Error;
use api::kv::{CompactionRequest, DeleteRangeRequest, PutRequest};
use api::lease::{LeaseLeasesRequest, LeaseLeasesResponse, LeaseRevokeRequest};
use api::maintenance::{AlarmAction, AlarmRequest, AlarmResponse, AlarmType};
use api::session::Response;

use super::fault::{Fault, Lease};
use super::member::Member;
use super::members::Members;
use crate::server::faults::filter::WatchStep;

/// The longest delay of a link. A longer one is as good as a cut.
const DELAY_MAX: Duration = Duration::from_secs(60);
/// The key that `compact` puts and deletes. etcd cancels only a watch that has missed a revision
/// before the compaction, so two revisions must follow the last one that a client may know.
const COMPACT_KEY: &str = "kvorum/testing/compact";

impl Members {
    /// Causes a fault, and waits until it has taken effect. Returns the members that it has hit.
    pub(super) async fn inject(&mut self, fault: Fault) -> Result<Vec<String>> {
        self.reap().await;
        let result = self.carry_out(&fault).await;
        if let Err(error) = &result {
            self.faults.timeline().fault(format!("{} has failed: {error:#}", fault.name()));
        }
        result.map(|members| self.names(members))
    }

    async fn carry_out(&mut self, fault: &Fault) -> Result<Vec<usize>> {
        let mut members = self.find(fault.members()).await?;
        let mut lease = None;
        match fault {
            Fault::Find(_) => return Ok(members),
            Fault::Crash(_) => {
                let member = &self.all[members[0]];
                ensure!(!member.is_down(), "{} is down already", member.name);
            }
            Fault::Restart(_) => {
                let Member { name, is_removed, .. } = &self.all[members[0]];
                ensure!(!is_removed, "{name} was removed from the cluster, and cannot start again");
            }
            Fault::Isolate(_) | Fault::Split(_) | Fault::Slow(..) => {
                ensure!(!self.is_relayed, "members behind a relay have no links of their own");
            }
            Fault::ExpireLease(choice) => match self.find_lease(choice).await? {
                None => return Ok(members),
                found => lease = found,
            },
            _ => {}
        }
        self.record(fault, &members, lease);
        match fault {
            Fault::Crash(_) => self.all[members[0]].crash().await,
            Fault::Restart(_) => self.restart(members[0]).await?,
            Fault::Freeze(_) => self.all[members[0]].freeze().await?,
            Fault::Thaw(_) => self.all[members[0]].thaw()?,
            Fault::Isolate(_) | Fault::Split(_) => self.split(&members)?,
            Fault::Slow(delay, _) => self.slow(*delay, &members)?,
            Fault::Heal => self.heal(),
            Fault::LoseMajority => members = self.lose_majority().await?,
            Fault::Recover => self.recover().await?,
            Fault::ExpireLease(_) => self.revoke(lease.unwrap_or_default()).await?,
            Fault::Compact => self.compact().await?,
            Fault::EndTokens => self.faults.calls().end_tokens(),
            Fault::DropConnections(_) => self.drop_connections(&members).await?,
            Fault::NoSpace => self.raise_no_space().await?,
            Fault::LoseAnswer(key) => {
                ensure!(key.as_ref().is_none_or(|key| !key.is_empty()), "a key cannot be empty");
                self.faults.calls().lose_answer(key.clone())?;
            }
            Fault::Find(_) => {}
        }
        self.settle().await?;
        Ok(members)
    }

    fn record(&self, fault: &Fault, members: &[usize], lease: Option<i64>) {
        let argument = match fault {
            Fault::Slow(delay, _) => Some(format!("{delay:?}")),
            Fault::LoseAnswer(Some(key)) => Some(key.escape_ascii().to_string()),
            Fault::LoseAnswer(None) => Some("of the next write".into()),
            _ => lease.map(|id| format!("{id:016x}")),
        };
        let mut words = vec![fault.name().to_owned()];
        words.extend(argument.into_iter().chain(self.names(members.iter().copied())));
        if let [role] = fault.members()
            && words.last() != Some(role)
        {
            words.push(format!("({role})"));
        }
        self.faults.timeline().fault(words.join(" "));
    }

    async fn restart(&mut self, index: usize) -> Result<()> {
        self.all[index].crash().await;
        self.start_members(&[index]).await
    }

    fn split(&self, side: &[usize]) -> Result<()> {
        let rest = self.names((0..self.all.len()).filter(|index| !side.contains(index)));
        ensure!(!rest.is_empty(), "there is no link to cut: no member is left for the other side");
        self.faults.network.send_modify(|network| {
            for name in self.names(side.iter().copied()) {
                rest.iter().for_each(|other| network.cut(&name, other));
            }
        });
        Ok(())
    }

    fn slow(&self, delay: Duration, member: &[usize]) -> Result<()> {
        ensure!(self.all.len() > 1, "there is no link to slow down: the cluster has one member");
        ensure!(delay <= DELAY_MAX, "a delay may be {DELAY_MAX:?} at most; `isolate` cuts links");
        let member = self.names(member.iter().copied()).pop();
        self.faults.network.send_modify(|network| network.slow(member, delay));
        Ok(())
    }

    fn heal(&self) {
        self.faults.network.send_replace(<_>::default());
    }

    /// Crashes the leader first, so that the others learn at once that they have none. Returns the
    /// crashed members.
    async fn lose_majority(&mut self) -> Result<Vec<usize>> {
        let (leader, mut crashed) = (self.leader().await?, Vec::new());
        while let Some(index) = self.majority().into_iter().min_by_key(|&index| index != leader) {
            self.record(&Fault::Crash(self.all[index].name.clone()), &[index], None);
            self.all[index].crash().await;
            crashed.push(index);
        }
        Ok(crashed)
    }

    async fn recover(&mut self) -> Result<()> {
        self.faults.calls().disarm();
        self.heal();
        for member in self.all.iter_mut().filter(|member| member.is_frozen()) {
            member.thaw()?;
        }
        let starts = |member: &Member| member.is_down() && !member.is_removed;
        let down: Vec<_> = (0..self.all.len()).filter(|&at| starts(&self.all[at])).collect();
        self.start_members(&down).await?;
        self.settle().await?;
        let leader = self.leader().await?;
        let raised: AlarmResponse = self.call(leader, no_space(AlarmAction::Get, 0)).await?;
        for alarm in raised.alarms {
            let disarm = no_space(AlarmAction::Deactivate, alarm.member_id);
            self.call::<Response>(leader, disarm).await?;
        }
        Ok(())
    }

    async fn find_lease(&mut self, choice: &Lease) -> Result<Option<i64>> {
        let leader = self.leader().await?;
        let list: LeaseLeasesResponse = self.call(leader, LeaseLeasesRequest {}).await?;
        choice.choose(list.leases.iter().map(|lease| lease.id).collect())
    }

    /// Revokes a lease, which is what a leader does when its time is over.
    async fn revoke(&mut self, id: i64) -> Result<()> {
        let leader = self.leader().await?;
        self.call::<Response>(leader, LeaseRevokeRequest { id }).await.map(drop)
    }

    /// The watches of members without a majority are left alone: these do not learn of the
    /// compaction now.
    async fn compact(&mut self) -> Result<()> {
        let leader = self.leader().await?;
        let majority = self.majority();
        self.step_watches(&majority, WatchStep::Hold).await;
        let compacted = self.compact_history(leader).await;
        self.step_watches(&majority, WatchStep::Release(compacted.as_ref().ok().copied())).await;
        compacted.map(drop)
    }

    /// Returns the revision of the compaction, once the majority has applied it.
    async fn compact_history(&mut self, leader: usize) -> Result<i64> {
        let put = PutRequest { key: COMPACT_KEY.into(), ..<_>::default() };
        let delete = DeleteRangeRequest { key: COMPACT_KEY.into(), ..<_>::default() };
        // Under NOSPACE there is no new revision, and the newest one may be compacted already.
        ignore(&Error::NoSpace, self.call(leader, put).await)?;
        let revision = self.call::<Response>(leader, delete).await?.header().revision;
        let compaction = CompactionRequest { revision, physical: false };
        ignore(&Error::Compacted, self.call(leader, compaction).await)?;
        self.settle().await?;
        Ok(revision)
    }

    async fn step_watches(&self, members: &[usize], step: WatchStep) {
        for node in members.iter().filter_map(|&index| self.all[index].node()) {
            node.step_watches(step).await;
        }
    }

    /// Without a member, drops the connections of all that run.
    async fn drop_connections(&mut self, only: &[usize]) -> Result<()> {
        for (index, member) in self.all.iter_mut().enumerate() {
            if only.contains(&index) || (only.is_empty() && !member.is_down()) {
                member.drop_connections().await?;
            }
        }
        Ok(())
    }

    async fn raise_no_space(&mut self) -> Result<()> {
        let leader = self.leader().await?;
        let id = self.all[leader].report().and_then(|report| report.raft).map_or(0, |id| id.0);
        self.call::<Response>(leader, no_space(AlarmAction::Activate, id)).await.map(drop)
    }
}

fn ignore(expected: &Error, result: Result<Response>) -> Result<()> {
    match result {
        Err(error) if error.downcast_ref() != Some(expected) => Err(error),
        _ => Ok(()),
    }
}

fn no_space(action: AlarmAction, member_id: u64) -> AlarmRequest {
    AlarmRequest { action: action.into(), member_id, alarm: AlarmType::NoSpace.into() }
}
