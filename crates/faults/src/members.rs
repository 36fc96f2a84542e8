//! All members of a cluster: who reaches whom, who leads, and when a fault has taken effect.

use std::collections::BTreeSet;
use std::time::Duration;

use api::kv::RangeRequest;
use api::report::{LinkState, MemberReport, Role};

use crate::error::Result;
use crate::run::Cluster;
use crate::{Error, Faults, Order, Outcome, Time, member_name};

/// The time in which members must agree on a leader: this, and [`SETTLE_ELECTIONS`] election
/// timeouts.
const SETTLE_TIMEOUT_MS: u64 = 20_000;
const SETTLE_ELECTIONS: u64 = 10;
/// With links that take longer than this part of an election timeout, no election may succeed.
const STABLE_DELAY_DIVISOR: u64 = 4;
/// The wait after a failed read, which no change of a report has to follow.
const RETRY_MS: u64 = 10;

/// What the host knows of a member.
#[derive(Clone, Debug)]
pub enum View {
    /// The member does not run.
    Down,
    /// The member has stopped by itself, for this reason. From the next step on it is down.
    Stopped(String),
    /// The member is down, because it has learned that it was removed from the cluster.
    Removed,
    /// The member is paused.
    Frozen,
    /// The member runs, and has made no report yet.
    Starting,
    /// The member runs, and this is its latest report.
    Awake(Box<MemberReport>),
}

/// The members and the clients of a cluster, as far as later faults need to know them.
pub(crate) struct Participants {
    pub(crate) members: Vec<Entry>,
    /// The clients that have a name.
    pub(crate) clients: BTreeSet<String>,
    /// The number of choices among leases and clients so far.
    turn: usize,
}

#[derive(Clone, Default)]
pub(crate) struct Entry {
    /// The member's raft id; 0 until it has reported one.
    pub(crate) id: u64,
    /// Whether a leader has had this member among its peers.
    pub(crate) was_listed: bool,
    /// Whether the cluster has removed the member, which then cannot start again.
    pub(crate) is_removed: bool,
    /// Whether it was removed at the last `save`.
    pub(crate) was_removed: bool,
}

impl View {
    fn report(&self) -> Option<&MemberReport> {
        match self {
            Self::Awake(report) => Some(report),
            _ => None,
        }
    }

    fn follows(&self, leader: usize) -> bool {
        self.report().is_some_and(|report| report.leader == Some(member_name(leader)))
    }
}

impl Participants {
    pub(crate) fn new(members: usize) -> Self {
        Self { members: vec![Entry::default(); members], clients: BTreeSet::new(), turn: 0 }
    }

    pub(crate) fn next_turn(&mut self) -> usize {
        self.turn += 1;
        self.turn
    }

    /// Whether this is the raft id of a member other than the one with this name.
    pub(crate) fn is_peer(&self, name: &str, id: u64) -> bool {
        let found = self.members.iter().position(|member| member.id == id && !member.is_removed);
        found.is_some_and(|index| member_name(index) != name)
    }
}

impl Faults {
    /// The members that are part of a majority of voters which run and reach each other.
    #[must_use]
    pub fn majority(&self, views: &[View]) -> Vec<usize> {
        let has_majority = |index: &usize| {
            let Some(report) = views[*index].report() else { return false };
            let names = report.peers.iter().map(|peer| &peer.name).chain([&report.name]);
            let voters: Vec<_> = names.filter(|name| !report.observers.contains(name)).collect();
            let reached = self.reached_by(views, *index);
            reached.iter().filter(|name| voters.contains(name)).count() > voters.len() / 2
        };
        (0..views.len()).filter(has_majority).collect()
    }

    /// The member of the [majority](Self::majority) that leads, and that most of it follows.
    #[must_use]
    pub fn leader(&self, views: &[View]) -> Option<usize> {
        let majority = self.majority(views);
        majority.iter().copied().find(|&index| {
            let followers = majority.iter().filter(|&&other| views[other].follows(index)).count();
            views[index].follows(index) && followers > majority.len() / 2
        })
    }

    /// Whether the cluster has removed the member with this index.
    #[must_use]
    pub fn is_removed(&self, index: usize) -> bool {
        self.lock().participants.members[index].is_removed
    }

    /// The names of the awake members on the same side of all cuts as this one, itself included.
    fn reached_by(&self, views: &[View], index: usize) -> Vec<String> {
        let (state, name) = (self.lock(), member_name(index));
        let others = awake(views).into_iter().map(member_name);
        others.filter(|other| state.network.delay(&name, other).is_some()).collect()
    }
}

impl Cluster {
    /// Starts members that are down. Clients can connect once a member knows its cluster.
    pub(crate) async fn start_members(&mut self, indexes: Vec<usize>) -> Result<()> {
        self.stopped.clear();
        let started = self.order(Order::Start(indexes.clone())).await;
        let deadline = self.deadline();
        let is_waiting = |report: &MemberReport| matches!(report.role, Role::Waiting { .. });
        for index in indexes {
            while !self.is_down(index) && self.views[index].report().is_none_or(is_waiting) {
                self.pause(deadline, Order::Pause { until: deadline }).await?;
            }
            if let Some((_, why)) = self.stopped.iter().find(|(stopped, _)| *stopped == index) {
                return Err(Error::Host(why.clone()));
            }
            if !self.is_down(index) {
                self.order(Order::Open(index)).await?;
            }
        }
        started.map(drop)
    }

    /// Finds the members that these words name. Each `follower` is another one.
    pub(crate) async fn find(&mut self, words: &[String]) -> Result<Vec<usize>> {
        // Followers are chosen last, among the members that no other word names.
        let mut words: Vec<_> = words.iter().enumerate().collect();
        words.sort_by_key(|(_, word)| *word == "follower");
        let mut found: Vec<(usize, usize)> = Vec::new();
        for (position, word) in words {
            let is_free = |index: &usize| found.iter().all(|(_, other)| other != index);
            let index = match word.as_str() {
                "leader" => self.leader().await?,
                "follower" => {
                    let leader = self.leader().await?;
                    let free = self.majority().into_iter().find(|at| *at != leader && is_free(at));
                    free.ok_or_else(|| Error::NoFollower { states: self.describe() })?
                }
                name => {
                    let names = names(0..self.views.len());
                    let index = names.iter().position(|other| other == name);
                    let names = names.join(", ");
                    index.ok_or_else(|| Error::NoMember { name: name.into(), names })?
                }
            };
            if is_free(&index) {
                found.push((position, index));
            }
        }
        found.sort_unstable();
        Ok(found.into_iter().map(|(_, index)| index).collect())
    }

    /// Waits for a leader that a majority follows. Fails at once if there can be none.
    pub(crate) async fn leader(&mut self) -> Result<usize> {
        let deadline = self.deadline();
        loop {
            self.reap().await?;
            let is_starting = self.views.iter().any(|view| matches!(view, View::Starting));
            if self.majority().is_empty() && !is_starting {
                return Err(Error::NoMajority { states: self.describe() });
            }
            if let Some(leader) = self.faults.leader(&self.views) {
                return Ok(leader);
            }
            self.pause(deadline, Order::Pause { until: deadline }).await?;
        }
    }

    /// Waits until the members have noticed all faults. Those of the majority then have one leader
    /// and have applied all that is committed, and the others know that they have no leader.
    pub(crate) async fn settle(&mut self) -> Result<()> {
        let deadline = self.deadline();
        while self.can_elect() {
            self.reap().await?;
            if !self.is_settled() {
                self.pause(deadline, Order::Pause { until: deadline }).await?;
            // The report of a member that was frozen may be old, but a read cannot be.
            } else if self.has_caught_up().await && self.is_settled() {
                break;
            } else {
                self.pause(deadline, Order::Sleep(RETRY_MS)).await?;
            }
        }
        Ok(())
    }

    /// Whether the links are fast enough for an election.
    pub(crate) fn can_elect(&self) -> bool {
        let state = self.faults.lock();
        state.network.longest_delay() <= state.settings.election_ms / STABLE_DELAY_DIVISOR
    }

    /// Notices the members that were removed, and ends them.
    pub(crate) async fn reap(&mut self) -> Result<()> {
        let reports = self.views.iter().filter_map(View::report);
        let leaders = reports.filter(|report| report.role == Role::Leader);
        let Some(leader) = leaders.max_by_key(|report| report.term) else { return Ok(()) };
        let mut removed = Vec::new();
        for (index, member) in self.faults.lock().participants.members.iter_mut().enumerate() {
            let (name, report) = (member_name(index), self.views[index].report());
            member.id = report.and_then(|report| report.raft).map_or(member.id, |id| id.0);
            let is_listed = leader.name == name || leader.peers.iter().any(|p| p.name == name);
            // A member that has missed the forming of the cluster is not listed yet.
            member.was_listed |= is_listed;
            // A leader that still replays its log may lack a member that has joined late.
            let is_current = leader.applied == leader.last;
            if is_current && member.was_listed && !is_listed && !member.is_removed {
                member.is_removed = true;
                removed.push(index);
            }
        }
        for index in removed {
            self.order(Order::Crash(index)).await?;
            self.add_to_timeline(format!("{} was removed", member_name(index)));
        }
        Ok(())
    }

    pub(crate) fn majority(&self) -> Vec<usize> {
        self.faults.majority(&self.views)
    }

    pub(crate) fn is_down(&self, index: usize) -> bool {
        matches!(self.views[index], View::Down)
    }

    pub(crate) fn is_frozen(&self, index: usize) -> bool {
        matches!(self.views[index], View::Frozen)
    }

    pub(crate) fn is_removed(&self, index: usize) -> bool {
        self.faults.lock().participants.members[index].is_removed
    }

    /// The indexes of the members for which a condition holds.
    pub(crate) fn those(&self, holds: impl Fn(usize) -> bool) -> Vec<usize> {
        (0..self.views.len()).filter(|&index| holds(index)).collect()
    }

    /// Adds a line to the timeline.
    pub(crate) fn add_to_timeline(&self, text: String) {
        self.faults.lock().timeline.fault(self.now, text);
    }

    pub(crate) fn is_settled(&self) -> bool {
        let (majority, leader) = (self.majority(), self.faults.leader(&self.views));
        awake(&self.views).into_iter().all(|index| {
            let Some(report) = self.views[index].report() else { return false };
            let reached = self.faults.reached_by(&self.views, index);
            let mut peers = report.peers.iter().filter(|peer| reached.contains(&peer.name));
            peers.all(|peer| peer.link == LinkState::Up)
                && match majority.contains(&index) {
                    true => leader.is_some_and(|leader| self.views[index].follows(leader)),
                    false => report.leader.is_none(),
                }
        })
    }

    /// Whether a linearizable read succeeds at each member of the majority.
    async fn has_caught_up(&mut self) -> bool {
        let read = RangeRequest { key: "health".into(), count_only: true, ..<_>::default() };
        let (members, within_ms) = (self.majority(), Some(2 * self.election_ms()));
        if members.is_empty() {
            return true;
        }
        let outcome = self.outcome_of(Order::Call { members, request: read.into(), within_ms });
        matches!(outcome.await, Outcome::Answer(Ok(_)))
    }

    fn election_ms(&self) -> u64 {
        self.faults.lock().settings.election_ms
    }

    fn settle_timeout_ms(&self) -> u64 {
        SETTLE_TIMEOUT_MS + SETTLE_ELECTIONS * self.election_ms()
    }

    fn deadline(&self) -> Time {
        self.now + self.settle_timeout_ms()
    }

    /// Waits before the next look at the members. Fails after the deadline.
    async fn pause(&mut self, deadline: Time, wait: Order) -> Result<()> {
        if self.now >= deadline {
            let waited = Duration::from_millis(self.settle_timeout_ms());
            return Err(Error::NoAgreement { waited, states: self.describe() });
        }
        self.order(wait).await.map(drop)
    }

    /// The state of each member, for an error.
    fn describe(&self) -> String {
        let state = |(index, view): (usize, &View)| {
            let reached = self.faults.reached_by(&self.views, index);
            let is_cut_off = reached.len() < awake(&self.views).len();
            let state = match view.report() {
                None if self.is_removed(index) => "was removed".into(),
                None if self.is_down(index) => "is down".into(),
                None if self.is_frozen(index) => "is frozen".into(),
                None => "is starting".into(),
                Some(MemberReport { role: Role::Refused(why) | Role::Halted(why), .. }) => {
                    format!("has failed ({why})")
                }
                Some(MemberReport { role: Role::Leader, .. }) => "leads".into(),
                Some(MemberReport { leader: Some(leader), .. }) => format!("follows {leader}"),
                Some(_) if is_cut_off => "has no leader, and cut links".into(),
                Some(_) => "has no leader".into(),
            };
            format!("{} {state}", member_name(index))
        };
        self.views.iter().enumerate().map(state).collect::<Vec<_>>().join("; ")
    }
}

/// The members that are neither down nor frozen.
pub(crate) fn awake(views: &[View]) -> Vec<usize> {
    let is_awake = |index: &usize| matches!(views[*index], View::Starting | View::Awake(_));
    (0..views.len()).filter(is_awake).collect()
}

pub(crate) fn names(indexes: impl IntoIterator<Item = usize>) -> Vec<String> {
    indexes.into_iter().map(member_name).collect()
}
