//! Carries out the faults.

use std::time::Duration;

use anyhow::{Result, ensure};
use api::Error;
use api::kv::{CompactionRequest, DeleteRangeRequest, PutRequest};
use api::lease::{
    LeaseLeasesRequest, LeaseLeasesResponse, LeaseRevokeRequest, LeaseTimeToLiveRequest,
    LeaseTimeToLiveResponse,
};
use api::maintenance::{AlarmAction, AlarmRequest, AlarmResponse, AlarmType};
use api::session::Response;
use tokio::time::sleep;

use super::fault::{Fault, Lease};
use super::member::Member;
use super::members::Members;
use crate::server::faults::accesses::Keys;
use crate::server::faults::watches::WatchStep;

/// The keys of an expired lease that the timeline names.
const SHOWN_KEYS: usize = 3;
/// The longest delay of a link or of events. A longer one is as good as a cut.
const DELAY_MAX: Duration = Duration::from_secs(60);
/// The key that `compact` puts and deletes. etcd cancels only a watch that has missed a revision
/// before the compaction, so two revisions must follow the last one that a client may know.
const COMPACT_KEY: &str = "kvorum/testing/compact";

impl Members {
    /// Causes a fault, and waits until it has taken effect. Returns the members that it has hit.
    pub(super) async fn inject(&mut self, fault: Fault) -> Result<Vec<String>> {
        self.reap().await;
        if let Fault::Client(name) = &fault {
            return self.endpoints_for(name);
        }
        let result = self.carry_out(&fault).await;
        self.end_failover();
        if let Err(error) = &result {
            self.faults.timeline().miss(format!("{} has failed: {error:#}", fault.name()));
        }
        result.map(|members| self.names(members))
    }

    async fn carry_out(&mut self, fault: &Fault) -> Result<Vec<usize>> {
        let mut members = self.find(fault.members()).await?;
        let (mut lease, mut client) = (0, None);
        let mut detail = None;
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
                None => {
                    self.faults.timeline().miss("expire-lease has found no lease".into());
                    return Ok(members);
                }
                Some(id) => (lease, detail) = (id, Some(self.describe_lease(id).await?)),
            },
            Fault::Compact(held) => {
                ensure!(*held <= DELAY_MAX, "events wait {DELAY_MAX:?} at most");
            }
            Fault::CutClient(name) => {
                self.turn += 1;
                let chosen = self.clients.choose(name.as_deref(), self.turn)?;
                (detail, client) = (Some(chosen.to_string()), Some(chosen));
            }
            _ => {}
        }
        self.record(fault, &members, detail);
        let leader = self.followed_leader(&self.majority());
        match fault {
            Fault::Crash(_) => self.crash(members[0]).await,
            Fault::Restart(_) => self.restart(members[0]).await?,
            Fault::Freeze(_) => self.all[members[0]].freeze().await?,
            Fault::Thaw(_) => self.all[members[0]].thaw()?,
            Fault::Isolate(_) | Fault::Split(_) => self.split(&members)?,
            Fault::Slow(delay, _) => self.slow(*delay, &members)?,
            Fault::Heal => self.heal(),
            Fault::LoseMajority => members = self.lose_majority().await?,
            Fault::Recover | Fault::EndChaos => self.recover().await?,
            Fault::ExpireLease(_) => self.revoke(lease).await?,
            Fault::Compact(held) => self.compact(*held).await?,
            Fault::EndTokens => self.faults.calls().end_tokens(),
            Fault::DropConnections(_) => self.drop_connections(&members).await?,
            Fault::NoSpace => self.raise_no_space().await?,
            Fault::LoseAnswer(key) => {
                ensure!(key.as_ref().is_none_or(|key| !key.is_empty()), "a key cannot be empty");
                self.faults.calls().lose_answer(key.clone())?;
            }
            Fault::CutClient(_) => client.into_iter().for_each(|client| self.clients.cut(client)),
            Fault::Save => self.save().await?,
            Fault::Rewind => self.rewind().await?,
            Fault::Find(_) | Fault::Client(_) => {}
        }
        let may_depose = matches!(
            fault,
            Fault::Crash(_) | Fault::Freeze(_) | Fault::Isolate(_) | Fault::Split(_)
        );
        if let Some(lost) = leader.filter(|leader| may_depose && !self.majority().contains(leader))
        {
            self.begin_failover(lost);
        }
        self.settle().await?;
        Ok(members)
    }

    fn record(&self, fault: &Fault, members: &[usize], detail: Option<String>) {
        let argument = match fault {
            Fault::Slow(delay, _) => Some(format!("{delay:?}")),
            Fault::Compact(held) if !held.is_zero() => Some(format!("{held:?}")),
            Fault::LoseAnswer(Some(key)) => Some(key.escape_ascii().to_string()),
            _ => detail,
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

    /// Lets the calls for this leader meet etcd's errors, unless failovers are quick.
    fn begin_failover(&self, lost: usize) {
        let Some(timeout) = self.failover_timeout else { return };
        let majority = self.names(self.majority().into_iter().filter(|index| *index != lost));
        let (name, failover) = (&self.all[lost].name, &mut self.faults.calls().failover);
        if !failover.has_lost(Some(name)) {
            failover.begin(name.clone(), majority, timeout);
        }
    }

    fn end_failover(&self) {
        self.faults.calls().failover.end();
        self.faults.network.send_if_modified(|network| network.silent.take().is_some());
    }

    /// Crashes a member. The followers of a leader notice that only by their election timeout.
    async fn crash(&mut self, index: usize) {
        let is_leader = self.followed_leader(&self.majority()) == Some(index);
        if is_leader && self.failover_timeout.is_some() {
            let name = self.all[index].name.clone();
            self.faults.network.send_modify(|network| network.silent = Some(name));
            self.begin_failover(index);
        }
        self.all[index].crash().await;
    }

    async fn restart(&mut self, index: usize) -> Result<()> {
        self.crash(index).await;
        if self.faults.network.borrow().silent.is_some() {
            self.settle().await?;
            self.end_failover();
        }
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
        self.clients.heal();
    }

    /// Crashes the leader first, and returns the crashed members.
    async fn lose_majority(&mut self) -> Result<Vec<usize>> {
        let (leader, mut crashed) = (self.leader().await?, Vec::new());
        while let Some(index) = self.majority().into_iter().min_by_key(|&index| index != leader) {
            self.record(&Fault::Crash(self.all[index].name.clone()), &[index], None);
            self.crash(index).await;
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
        let mut leases: Vec<i64> = list.leases.iter().map(|lease| lease.id).collect();
        let holders = self.faults.traffic().holders(&leases, list.header.revision);
        if *choice == Lease::Holder && holders.iter().any(|id| leases.contains(id)) {
            leases.retain(|id| holders.contains(id));
        }
        self.turn += 1;
        choice.choose(leases, self.turn)
    }

    /// The id of a lease and its first keys, for the timeline.
    async fn describe_lease(&mut self, id: i64) -> Result<String> {
        let (leader, request) = (self.leader().await?, LeaseTimeToLiveRequest { id, keys: true });
        let LeaseTimeToLiveResponse { keys, .. } = self.call(leader, request).await?;
        let shown = keys.iter().take(SHOWN_KEYS).map(|key| Keys::new(key, b"").to_string());
        let more = keys.len().saturating_sub(SHOWN_KEYS);
        let shown: Vec<_> = shown.chain((more > 0).then(|| format!("{more} more"))).collect();
        Ok(match shown.is_empty() {
            true => format!("{id:016x}, without keys"),
            false => format!("{id:016x}, with {}", shown.join(", ")),
        })
    }

    /// Revokes a lease, which is what a leader does when its time is over.
    async fn revoke(&mut self, id: i64) -> Result<()> {
        let leader = self.leader().await?;
        let answer: Response = self.call(leader, LeaseRevokeRequest { id }).await?;
        self.faults.traffic().note_expiry(id, answer.header().revision);
        Ok(())
    }

    /// The watches of members without a majority are left alone: these do not learn of the
    /// compaction now.
    async fn compact(&mut self, held: Duration) -> Result<()> {
        let leader = self.leader().await?;
        let majority = self.majority();
        self.step_watches(&majority, WatchStep::Hold).await;
        sleep(held).await;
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
