//! All members of a test cluster: who reaches whom, who leads, and when a fault has taken effect.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context, Result, anyhow, bail};
use api::kv::RangeRequest;
use api::report::{LinkState, MemberReport, Role};
use api::session::{Request, Response};
use futures_util::future::join_all;
use tokio::time::{Instant, sleep, timeout};

use super::clients::Clients;
use super::member::{Member, Ports};
use super::ports::ReservedPort;
use super::rewind::Saved;
use super::settings::Settings;
use crate::calls::task::CallOptions;
use crate::server::faults::{Faults, MemberFaults};

/// The time in which members must agree on a leader: this, and [`SETTLE_ELECTIONS`] election
/// timeouts.
const SETTLE_TIMEOUT: Duration = Duration::from_secs(20);
const SETTLE_ELECTIONS: u32 = 10;
/// With links that take longer than this part of an election timeout, no election may succeed.
const STABLE_DELAY_DIVISOR: u32 = 4;
/// etcd's timeout for a write is this and two election timeouts.
const WRITE_TIMEOUT: Duration = Duration::from_secs(5);
/// The clients that have a name. Each has a port for each member.
const NAMED_CLIENTS: usize = 100;
const POLL_INTERVAL: Duration = Duration::from_millis(2);

pub(super) struct Members {
    pub(super) all: Vec<Member>,
    pub(super) faults: Arc<Faults>,
    /// Whether the members reach each other through a relay, and so have no links of their own.
    pub(super) is_relayed: bool,
    pub(super) clients: Arc<Clients>,
    /// The time after which a write for a lost leader fails; `None` for quick failovers.
    pub(super) failover_timeout: Option<Duration>,
    /// The state of each member for the fault `rewind`.
    pub(super) saved: Vec<Saved>,
    /// The number of choices among leases and clients so far.
    pub(super) turn: usize,
    election_timeout: Duration,
}

impl Members {
    /// Starts a new cluster, and waits until each member can serve writes.
    pub(super) async fn start(cluster: &Settings, faults: Arc<Faults>) -> Result<Self> {
        let (count, settings, clients) = (cluster.members, cluster.server.clone(), Arc::default());
        let mut free = ReservedPort::several(3 * count)?;
        let mut port = || free.pop().expect("there are three ports for each member");
        let ports = (1..=count)
            .map(|n| (format!("m{n}"), Ports { client: port(), server: port(), peer: port() }));
        let ports: Vec<_> = ports.collect();
        let is_relayed = settings.has_flag("relay");
        let peer_url = |ports: &Ports| if is_relayed { "relay".into() } else { ports.peer.url() };
        let settings =
            settings.initial_cluster(ports.iter().map(|(name, at)| (name, peer_url(at))));
        let member = |(name, ports)| {
            let faults = MemberFaults { name, cluster: faults.clone() };
            Member::new(settings.clone(), ports, faults, Arc::clone(&clients))
        };
        let all: Vec<Member> = ports.into_iter().map(member).collect();
        let election_timeout = Duration::from_millis(all[0].args()?.settings()?.timing.election_ms);
        let timeout = cluster.failover_timeout.unwrap_or(WRITE_TIMEOUT + 2 * election_timeout);
        let failover_timeout = (!cluster.has_quick_failover && !is_relayed).then_some(timeout);
        let (saved, turn) = <_>::default();
        let mut members = Self {
            all,
            faults,
            is_relayed,
            clients,
            failover_timeout,
            saved,
            turn,
            election_timeout,
        };
        members.start_members(&Vec::from_iter(0..count)).await?;
        members.settle().await?;
        members.add_users(&cluster.users).await?;
        members.save().await?;
        Ok(members)
    }

    /// The URLs for the client with this name. The first call opens their ports.
    pub(super) fn endpoints_for(&mut self, client: &str) -> Result<Vec<String>> {
        self.clients.add_name(client, NAMED_CLIENTS)?;
        self.all.iter_mut().map(|member| member.url_for(client)).collect()
    }

    /// Starts members that are down, given in ascending order. Clients can connect once a member
    /// knows its cluster.
    pub(super) async fn start_members(&mut self, indexes: &[usize]) -> Result<()> {
        let chosen = self.all.iter_mut().enumerate().filter(|(index, _)| indexes.contains(index));
        let started = join_all(chosen.map(|(_, member)| member.start())).await;
        let deadline = self.deadline();
        for (&index, _) in indexes.iter().zip(&started).filter(|(_, result)| result.is_ok()) {
            let is_waiting = |report: MemberReport| matches!(report.role, Role::Waiting { .. });
            while self.all[index].report().is_none_or(is_waiting) {
                self.all[index].check().await?;
                self.pause(deadline).await?;
            }
            self.all[index].open()?;
        }
        started.into_iter().collect()
    }

    /// Finds the members that these words name. Each `follower` is another one.
    pub(super) async fn find(&mut self, words: &[String]) -> Result<Vec<usize>> {
        let mut found = BTreeMap::new();
        // Followers are chosen last, among the members that no other word names.
        let mut words: Vec<_> = words.iter().enumerate().collect();
        words.sort_by_key(|(_, word)| *word == "follower");
        for (position, word) in words {
            let index = match word.as_str() {
                "leader" => self.leader().await?,
                "follower" => {
                    let leader = self.leader().await?;
                    let mut majority = self.majority().into_iter();
                    let free =
                        majority.find(|index| *index != leader && !found.contains_key(index));
                    free.with_context(|| format!("no follower is left: {}", self.describe()))?
                }
                name => self.all.iter().position(|m| m.name == name).with_context(|| {
                    let names = self.names(0..self.all.len()).join(", ");
                    format!("there is no member {name:?}; use {names}, leader or follower")
                })?,
            };
            found.entry(index).or_insert(position);
        }
        let mut indexes: Vec<usize> = found.keys().copied().collect();
        indexes.sort_by_key(|index| found[index]);
        Ok(indexes)
    }

    pub(super) fn names(&self, indexes: impl IntoIterator<Item = usize>) -> Vec<String> {
        indexes.into_iter().map(|index| self.all[index].name.clone()).collect()
    }

    /// Waits for a leader that a majority follows. Fails at once if there can be none.
    pub(super) async fn leader(&mut self) -> Result<usize> {
        let deadline = self.deadline();
        loop {
            self.reap().await;
            let majority = self.majority();
            if majority.is_empty() && self.awake().all(|index| self.all[index].report().is_some()) {
                bail!(
                    "there is no leader, because the majority is lost: {}. Name a member, or use \
                     `recover` first",
                    self.describe()
                );
            }
            if let Some(leader) = self.followed_leader(&majority) {
                return Ok(leader);
            }
            self.pause(deadline).await?;
        }
    }

    /// Waits until the members have noticed all faults. Those of the majority then have one leader
    /// and have applied all that is committed, and the others know that they have no leader.
    pub(super) async fn settle(&mut self) -> Result<()> {
        let delay = self.faults.network.borrow().longest_delay();
        if delay > self.election_timeout / STABLE_DELAY_DIVISOR {
            return Ok(());
        }
        let deadline = self.deadline();
        loop {
            self.reap().await;
            // The report of a member that was frozen may be old, but a read cannot be.
            if self.is_settled() && self.has_caught_up().await && self.is_settled() {
                return Ok(());
            }
            self.pause(deadline).await?;
        }
    }

    /// Makes a call at a member, with the rights of root.
    pub(super) async fn call<A: TryFrom<Response>>(
        &self,
        index: usize,
        request: impl Into<Request>,
    ) -> Result<A> {
        let (member, request) = (&self.all[index], request.into());
        let failed = format!("{} has failed at {}", request.name(), member.name);
        let node = member.node().with_context(|| failed.clone())?;
        let answer = node.task.call(request, CallOptions::internal()).await;
        let answer = answer.with_context(|| failed.clone())?;
        answer.try_into().map_err(|_| anyhow!("{failed}: the answer has another type"))
    }

    /// The members that are part of a majority of voters which run and reach each other.
    pub(super) fn majority(&self) -> Vec<usize> {
        let has_majority = |index: &usize| {
            let Some(report) = self.all[*index].report() else { return false };
            let names = report.peers.iter().map(|peer| &peer.name).chain([&report.name]);
            let voters: Vec<_> = names.filter(|name| !report.observers.contains(name)).collect();
            let reached =
                self.reached_by(*index).filter(|&at| voters.contains(&&self.all[at].name));
            reached.count() > voters.len() / 2
        };
        self.awake().filter(has_majority).collect()
    }

    /// Notices members that were removed, or have stopped by themselves.
    pub(super) async fn reap(&mut self) {
        let reports = self.all.iter().filter_map(Member::report);
        let leader = reports.filter(|r| r.role == Role::Leader).max_by_key(|report| report.term);
        // A leader that still replays its log may lack a member that has joined late.
        let is_current = leader.as_ref().is_some_and(|leader| leader.applied == leader.last);
        for member in &mut self.all {
            let is_listed = leader.as_ref().map(|leader| {
                leader.name == member.name || leader.peers.iter().any(|p| p.name == member.name)
            });
            // A member that has missed the forming of the cluster is not listed yet.
            member.was_listed |= is_listed == Some(true);
            if is_current && member.was_listed && is_listed == Some(false) && !member.is_removed {
                member.is_removed = true;
                member.crash().await;
                self.faults.timeline().fault(format!("{} was removed", member.name));
            } else if let Err(error) = member.check().await {
                tracing::error!("{error:#}");
                self.faults.timeline().fault(format!("{error:#}"));
            }
        }
    }

    /// The members that are neither down nor frozen.
    pub(super) fn awake(&self) -> impl Iterator<Item = usize> {
        (0..self.all.len()).filter(|&index| self.all[index].node().is_some())
    }

    /// The members that are awake on the same side of all cuts as this one, itself included.
    fn reached_by(&self, index: usize) -> impl Iterator<Item = usize> {
        self.awake().filter(move |&other| {
            let network = self.faults.network.borrow();
            network.delay(&self.all[index].name, &self.all[other].name).is_some()
        })
    }

    /// The one of these members that leads, and that most of them follow.
    pub(super) fn followed_leader(&self, members: &[usize]) -> Option<usize> {
        members.iter().copied().find(|&index| {
            let followers = members.iter().filter(|&&other| self.follows(other, index)).count();
            self.follows(index, index) && followers > members.len() / 2
        })
    }

    fn follows(&self, index: usize, leader: usize) -> bool {
        let known = self.all[index].report().and_then(|report| report.leader);
        known.is_some_and(|name| name == self.all[leader].name)
    }

    fn is_settled(&self) -> bool {
        let majority = self.majority();
        let leader = self.followed_leader(&majority);
        self.awake().all(|index| {
            let Some(report) = self.all[index].report() else { return false };
            let reached = self.names(self.reached_by(index));
            let mut peers = report.peers.iter().filter(|peer| reached.contains(&peer.name));
            peers.all(|peer| peer.link == LinkState::Up)
                && match majority.contains(&index) {
                    true => leader.is_some_and(|leader| self.follows(index, leader)),
                    false => report.leader.is_none(),
                }
        })
    }

    /// Whether a linearizable read succeeds at each member of the majority.
    async fn has_caught_up(&self) -> bool {
        let read = || RangeRequest { key: "health".into(), count_only: true, ..<_>::default() };
        let reads = self.majority().into_iter().map(|index| self.call::<Response>(index, read()));
        let answers = timeout(2 * self.election_timeout, join_all(reads)).await;
        answers.is_ok_and(|answers| answers.iter().all(Result::is_ok))
    }

    fn deadline(&self) -> Instant {
        Instant::now() + self.settle_timeout()
    }

    fn settle_timeout(&self) -> Duration {
        SETTLE_TIMEOUT + SETTLE_ELECTIONS * self.election_timeout
    }

    /// Waits before the next look at the members. Fails after the deadline.
    async fn pause(&self, deadline: Instant) -> Result<()> {
        if Instant::now() >= deadline {
            let (waited, state) = (self.settle_timeout(), self.describe());
            bail!("the members have not agreed on a leader within {waited:?}: {state}");
        }
        sleep(POLL_INTERVAL).await;
        Ok(())
    }

    /// The state of each member, for an error.
    fn describe(&self) -> String {
        let state = |(index, member): (usize, &Member)| {
            let is_cut_off = self.reached_by(index).count() < self.awake().count();
            let state = match member.report() {
                None if member.is_removed => "was removed".into(),
                None if member.is_down() => "is down".into(),
                None if member.is_frozen() => "is frozen".into(),
                None => "is starting".into(),
                Some(MemberReport { role: Role::Refused(why) | Role::Halted(why), .. }) => {
                    format!("has failed ({why})")
                }
                Some(MemberReport { role: Role::Leader, .. }) => "leads".into(),
                Some(MemberReport { leader: Some(leader), .. }) => format!("follows {leader}"),
                Some(_) if is_cut_off => "has no leader, and cut links".into(),
                Some(_) => "has no leader".into(),
            };
            format!("{} {state}", member.name)
        };
        self.all.iter().enumerate().map(state).collect::<Vec<_>>().join("; ")
    }
}
