//! The steps of each fault.

use std::time::Duration;

use api::kv::{CompactionRequest, DeleteRangeRequest, PutRequest};
use api::lease::{
    LeaseLeasesRequest, LeaseLeasesResponse, LeaseRevokeRequest, LeaseTimeToLiveRequest,
    LeaseTimeToLiveResponse,
};
use api::maintenance::{AlarmAction, AlarmRequest, AlarmResponse, AlarmType};
use api::session::Response;

use crate::accesses::Keys;
use crate::error::{Result, ensure};
use crate::members::{awake, names};
use crate::run::Cluster;
use crate::{Error, Fault, Lease, Network, Order, User, WatchStep, member_name};

/// The keys of an expired lease that the timeline names.
const SHOWN_KEYS: usize = 3;
/// The longest delay of a link or of events. A longer one is as good as a cut.
const DELAY_MAX: Duration = Duration::from_secs(60);
/// The key that `compact` puts and deletes. etcd cancels only a watch that has missed a revision
/// before the compaction, so two revisions must follow the last one that a client may know.
const COMPACT_KEY: &str = "kvorum/testing/compact";
/// The clients that have a name. Each may have a port for each member.
const NAMED_CLIENTS: usize = 100;
/// The length of the name of a client.
const NAME_BYTES: usize = 100;

impl Cluster {
    pub(crate) async fn start(&mut self, users: &[User]) -> Result<()> {
        self.start_members(self.those(|_| true)).await?;
        self.settle().await?;
        self.add_users(users).await?;
        self.save().await
    }

    /// Causes a fault, and waits until it has taken effect. Returns the members that it has hit.
    pub(crate) async fn inject(&mut self, fault: &Fault) -> Result<Vec<String>> {
        self.reap().await?;
        if let Fault::Client(name) = fault {
            return self.endpoints_for(name).await;
        }
        self.faults.lock().calls.leadership.record_fault(true);
        let result = self.carry_out(fault).await;
        self.faults.lock().calls.leadership.record_fault(false);
        self.end_failover().await?;
        if let Err(error) = &result {
            self.record_failure(format!("{} has failed: {error}", fault.name()));
        }
        result.map(names)
    }

    async fn carry_out(&mut self, fault: &Fault) -> Result<Vec<usize>> {
        let mut members = self.find(fault.members()).await?;
        self.check(fault, &members)?;
        self.faults.lock().schedule.hits.record_fault(fault);
        if !matches!(fault, Fault::Find(_) | Fault::ExpireLease(_) | Fault::CutClient(_)) {
            self.record(fault, &members, None);
        }
        let leader = self.faults.leader(&self.views);
        match fault {
            Fault::Find(_) | Fault::Client(_) => return Ok(members),
            Fault::Crash(_) => self.crash(members[0]).await?,
            Fault::Restart(_) => self.restart(members[0]).await?,
            Fault::Freeze(_) => self.each(&members, Order::Freeze).await?,
            Fault::Thaw(_) => self.each(&members, Order::Thaw).await?,
            Fault::Isolate(_) | Fault::Split(_) => self.split(&members).await?,
            Fault::Slow(delay, _) => {
                let member = members.first().copied().map(member_name);
                self.change_links(|network| network.slow(member, milliseconds(*delay))).await?;
            }
            Fault::Heal => self.heal().await?,
            Fault::LoseMajority => members = self.lose_majority().await?,
            Fault::Recover | Fault::EndChaos => self.recover().await?,
            Fault::ExpireLease(choice) => {
                let Some(id) = self.find_lease(choice).await? else {
                    self.record_failure("expire-lease has found no lease".into());
                    return Ok(members);
                };
                let description = self.describe_lease(id).await?;
                self.record(fault, &[], Some(description));
                self.revoke(id).await?;
            }
            Fault::Compact(held) => self.compact(*held).await?,
            Fault::EndTokens => self.faults.lock().calls.end_tokens(),
            Fault::DropConnections(Some(_)) => self.each(&members, Order::DropConnections).await?,
            Fault::DropConnections(None) => {
                self.each(&self.those(|at| !self.is_down(at)), Order::DropConnections).await?;
            }
            Fault::NoSpace => self.raise_no_space().await?,
            Fault::LoseAnswer(key) => {
                let state = &mut *self.faults.lock();
                state.calls.lose_answer(key.clone(), state.schedule.hits.is_chaos)?;
            }
            Fault::CutClient(name) => {
                let turn = self.next_turn();
                let client = self.order(Order::CutClient { name: name.clone(), turn }).await?.pop();
                self.record(fault, &[], client);
            }
            Fault::Save => self.save().await?,
            Fault::Rewind => self.rewind().await?,
        }
        self.faults.lock().schedule.record_effect();
        let majority = self.majority();
        if let Some(lost) = leader.filter(|leader| !majority.contains(leader)) {
            match fault {
                // A frozen leader that nobody can replace still leads when it is thawed.
                Fault::Freeze(_) if self.is_frozen(lost) && majority.is_empty() => {}
                Fault::Crash(_) | Fault::Freeze(_) | Fault::Isolate(_) | Fault::Split(_) => {
                    self.begin_failover(lost, false);
                }
                _ => {}
            }
        }
        // These faults change nothing for the members, so no read has to show their effect.
        let is_quiet = matches!(
            fault,
            Fault::EndTokens | Fault::LoseAnswer(_) | Fault::CutClient(_) | Fault::Save
        );
        if !(is_quiet && self.is_settled()) {
            self.settle().await?;
        }
        Ok(members)
    }

    /// Fails if the fault is not possible.
    fn check(&self, fault: &Fault, members: &[usize]) -> Result<()> {
        let index = members.first().copied().unwrap_or_default();
        let (name, invalid) = (member_name(index), |text: &str| Err(Error::Invalid(text.into())));
        let is_relayed = self.faults.lock().settings.is_relayed;
        match fault {
            Fault::Crash(_) if self.is_down(index) => Err(Error::IsDownAlready(name)),
            Fault::Restart(_) if self.is_removed(index) => Err(Error::WasRemoved(name)),
            Fault::Freeze(_) | Fault::Thaw(_) | Fault::DropConnections(Some(_))
                if self.is_down(index) =>
            {
                Err(Error::IsDown(name))
            }
            Fault::Freeze(_) if self.is_frozen(index) => Err(Error::IsFrozen(name)),
            Fault::Thaw(_) if !self.is_frozen(index) => Err(Error::NotFrozen(name)),
            Fault::Isolate(_) | Fault::Split(_) | Fault::Slow(..) if is_relayed => {
                invalid("members behind a relay have no links of their own")
            }
            Fault::Isolate(_) | Fault::Split(_) => {
                ensure(members.len() < self.views.len(), Error::NoLinkToCut)
            }
            Fault::Slow(..) if self.views.len() == 1 => Err(Error::NoLinkToSlow),
            Fault::Slow(delay, _) if *delay > DELAY_MAX => {
                invalid(&format!("a delay may be {DELAY_MAX:?} at most; `isolate` cuts links"))
            }
            Fault::Compact(held) if *held > DELAY_MAX => {
                invalid(&format!("events wait {DELAY_MAX:?} at most"))
            }
            Fault::LoseAnswer(Some(key)) if key.is_empty() => invalid("a key cannot be empty"),
            Fault::CutClient(Some(client)) => {
                let is_known = self.faults.lock().participants.clients.contains(client);
                ensure(is_known, Error::NoClient(client.clone()))
            }
            _ => Ok(()),
        }
    }

    fn record(&self, fault: &Fault, members: &[usize], detail: Option<String>) {
        let argument = match fault {
            Fault::Slow(delay, _) => Some(format!("{delay:?}")),
            Fault::Compact(held) if !held.is_zero() => Some(format!("{held:?}")),
            Fault::LoseAnswer(Some(key)) => Some(key.escape_ascii().to_string()),
            _ => detail,
        };
        let mut words = vec![fault.name().to_owned()];
        words.extend(argument.into_iter().chain(names(members.iter().copied())));
        if let [role] = fault.members()
            && words.last() != Some(role)
        {
            words.push(format!("({role})"));
        }
        self.add_to_timeline(words.join(" "));
    }

    fn record_failure(&self, line: String) {
        let state = &mut *self.faults.lock();
        state.schedule.hits.record_failure(&line);
        state.timeline.fault(self.now, line);
    }

    async fn each(&mut self, members: &[usize], order: impl Fn(usize) -> Order) -> Result<()> {
        for &index in members {
            self.order(order(index)).await?;
        }
        Ok(())
    }

    async fn endpoints_for(&mut self, client: &str) -> Result<Vec<String>> {
        let is_word = client.split_whitespace().eq([client]) && client.len() <= NAME_BYTES;
        let advice = format!("the name of a client is one word of up to {NAME_BYTES} bytes");
        ensure(is_word, Error::Invalid(advice))?;
        {
            let names = &mut self.faults.lock().participants.clients;
            let fits = names.len() < NAMED_CLIENTS || names.contains(client);
            ensure(fits, Error::TooManyClients(NAMED_CLIENTS))?;
            names.insert(client.into());
        }
        self.order(Order::Endpoints(client.into())).await
    }

    /// Lets the calls for this leader meet etcd's errors. Returns whether they will: not if
    /// failovers are quick, or if the fault returns without an election.
    fn begin_failover(&self, lost: usize, has_crashed: bool) -> bool {
        let rest = names(self.majority().into_iter().filter(|index| *index != lost));
        let can_elect = self.can_elect();
        let mut state = self.faults.lock();
        let begins = can_elect && state.settings.failover_timeout().is_some();
        if begins {
            state.calls.leadership.begin_failover(member_name(lost), has_crashed, rest);
        }
        begins
    }

    async fn end_failover(&mut self) -> Result<()> {
        self.faults.lock().calls.leadership.end_failover();
        if self.faults.lock().network.silent.is_none() {
            return Ok(());
        }
        self.change_links(|network| network.silent = None).await
    }

    async fn change_links(&mut self, change: impl FnOnce(&mut Network)) -> Result<()> {
        change(&mut self.faults.lock().network);
        self.order(Order::Links).await.map(drop)
    }

    /// Crashes a member. The followers of a leader notice that only by their election timeout.
    async fn crash(&mut self, index: usize) -> Result<()> {
        if self.faults.leader(&self.views) == Some(index) && self.begin_failover(index, true) {
            self.change_links(|network| network.silent = Some(member_name(index))).await?;
        }
        self.order(Order::Crash(index)).await.map(drop)
    }

    async fn restart(&mut self, index: usize) -> Result<()> {
        self.crash(index).await?;
        if self.faults.lock().network.silent.is_some() {
            self.settle().await?;
            self.end_failover().await?;
        }
        self.start_members(vec![index]).await?;
        ensure(!self.is_removed(index), Error::WasRemoved(member_name(index)))
    }

    async fn split(&mut self, side: &[usize]) -> Result<()> {
        let rest = names(self.those(|index| !side.contains(&index)));
        let cut = |network: &mut Network| {
            for name in names(side.iter().copied()) {
                rest.iter().for_each(|other| network.cut(&name, other));
            }
        };
        self.change_links(cut).await
    }

    async fn heal(&mut self) -> Result<()> {
        self.change_links(|network| *network = Network::default()).await?;
        self.order(Order::HealClients).await.map(drop)
    }

    /// Crashes the leader first, and returns the crashed members.
    async fn lose_majority(&mut self) -> Result<Vec<usize>> {
        let (leader, mut crashed) = (self.leader().await?, Vec::new());
        while let Some(index) = self.majority().into_iter().min_by_key(|&index| index != leader) {
            self.record(&Fault::Crash(member_name(index)), &[index], None);
            self.crash(index).await?;
            crashed.push(index);
        }
        Ok(crashed)
    }

    async fn recover(&mut self) -> Result<()> {
        self.faults.lock().calls.disarm();
        self.heal().await?;
        self.each(&self.those(|at| self.is_frozen(at)), Order::Thaw).await?;
        self.start_members(self.those(|at| self.is_down(at) && !self.is_removed(at))).await?;
        self.settle().await?;
        let leader = self.leader().await?;
        let raised: AlarmResponse = self.call(leader, no_space(AlarmAction::Get, 0)).await?;
        for alarm in raised.alarms {
            let disarm = no_space(AlarmAction::Deactivate, alarm.member_id);
            self.call::<Response>(leader, disarm).await?;
        }
        Ok(())
    }

    /// Copies the files of all members. They are frozen meanwhile, so that no copy has a message
    /// which its sender's copy has not sent.
    async fn save(&mut self) -> Result<()> {
        let awake = awake(&self.views);
        self.each(&awake, Order::Freeze).await?;
        self.order(Order::Save).await?;
        for member in &mut self.faults.lock().participants.members {
            member.was_removed = member.is_removed;
        }
        self.each(&awake, Order::Thaw).await
    }

    async fn rewind(&mut self) -> Result<()> {
        self.each(&self.those(|_| true), Order::Crash).await?;
        self.order(Order::Restore).await?;
        for member in &mut self.faults.lock().participants.members {
            (member.is_removed, member.was_listed) = (member.was_removed, false);
        }
        self.faults.lock().traffic.record_rewind();
        self.start_members(self.those(|at| !self.is_removed(at))).await
    }

    async fn find_lease(&mut self, choice: &Lease) -> Result<Option<i64>> {
        let leader = self.leader().await?;
        let list: LeaseLeasesResponse = self.call(leader, LeaseLeasesRequest {}).await?;
        let mut leases: Vec<i64> = list.leases.iter().map(|lease| lease.id).collect();
        if matches!(choice, Lease::Any | Lease::Holder) {
            let (traffic, revision) = (&mut self.faults.lock().traffic, list.header.revision);
            leases = traffic.leases_to_expire(*choice == Lease::Holder, leases, revision);
        }
        let turn = self.next_turn();
        choice.choose(leases, turn)
    }

    fn next_turn(&self) -> usize {
        let state = &mut *self.faults.lock();
        state.schedule.turn(state.participants.next_turn())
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
        self.faults.lock().traffic.record_expiry(self.now, id, answer.header().revision);
        Ok(())
    }

    /// The watches of members without a majority are left alone: these do not learn of the
    /// compaction now.
    async fn compact(&mut self, held: Duration) -> Result<()> {
        let (leader, majority) = (self.leader().await?, self.majority());
        self.each(&majority, |index| Order::Watches(index, WatchStep::Hold)).await?;
        if !held.is_zero() {
            self.hold_events(milliseconds(held)).await?;
        }
        let compacted = self.compact_history(leader).await;
        if compacted.is_ok() {
            // A client may end as soon as its watch does.
            self.faults.lock().schedule.record_effect();
        }
        let release = WatchStep::Release(compacted.as_ref().ok().copied());
        self.each(&majority, |index| Order::Watches(index, release)).await?;
        compacted.map(|revision| self.record_compaction(revision))
    }

    /// Waits for the compaction's turn. Under chaos, the schedule ties that to a call.
    async fn hold_events(&mut self, ms: u64) -> Result<()> {
        if !self.faults.lock().schedule.hits.is_chaos {
            return self.order(Order::Sleep(ms)).await.map(drop);
        }
        self.faults.lock().schedule.hold_events(self.now, ms);
        loop {
            let Some(until) = self.faults.lock().schedule.wake_at() else { return Ok(()) };
            self.order(Order::Pause { until }).await?;
            if self.faults.lock().schedule.take_due(self.now).is_some() {
                return Ok(());
            }
        }
    }

    /// Returns the revision of the compaction, once the majority has applied it.
    async fn compact_history(&mut self, leader: usize) -> Result<i64> {
        let put = PutRequest { key: COMPACT_KEY.into(), ..<_>::default() };
        let delete = DeleteRangeRequest { key: COMPACT_KEY.into(), ..<_>::default() };
        // Under NOSPACE there is no new revision, and the newest one may be compacted already.
        ignore(&api::Error::NoSpace, self.call(leader, put).await)?;
        let revision = self.call::<Response>(leader, delete).await?.header().revision;
        let compaction = CompactionRequest { revision, physical: false };
        ignore(&api::Error::Compacted, self.call(leader, compaction).await)?;
        self.settle().await?;
        Ok(revision)
    }

    async fn raise_no_space(&mut self) -> Result<()> {
        let leader = self.leader().await?;
        let id = self.faults.lock().participants.members[leader].id;
        self.call::<Response>(leader, no_space(AlarmAction::Activate, id)).await.map(drop)
    }
}

/// Rounds up, so that no delay vanishes.
fn milliseconds(time: Duration) -> u64 {
    u64::try_from(time.as_nanos().div_ceil(1_000_000)).unwrap_or(u64::MAX)
}

fn ignore(expected: &api::Error, result: Result<Response>) -> Result<()> {
    match result {
        Err(Error::Call { reason, .. }) if reason == *expected => Ok(()),
        result => result.map(drop),
    }
}

fn no_space(action: AlarmAction, member_id: u64) -> AlarmRequest {
    AlarmRequest { action: action.into(), member_id, alarm: AlarmType::NoSpace.into() }
}
