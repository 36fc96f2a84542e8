//! The operator of a run whose members change: it adds, invites, promotes and removes members while
//! the faults go on, and runs copies of their data beside the cluster. Demotions, and the
//! promotions of members that have caught up, are the leader's own work.
//!
//! ```text
//!  add or invite ──answered──► its machine starts ──► … ──► remove ──► it halts by itself, or is
//!                                                             │        switched off at the answer
//!                                                             └──► its name may be added again
//! ```
//!
//! A request whose answer is lost is not repeated, so the list may have members that never start.

use std::collections::BTreeMap;

use api::cluster::{Invitation, MemberAddRequest, MemberPromoteRequest, MemberRemoveRequest};
use api::maintenance::MoveLeaderRequest;
use api::report::Role;
use api::session::Request;
use node::MembershipConfig;
use node::testing::MemberView;
use storage::Crash;

use super::Failure;
use super::plan::Churn;
use super::simulation::{LEADER_TIMEOUT_MS, NAME, Simulation};
use crate::cluster::Links;
use crate::invariants::Check;
use crate::random::Random;

#[derive(Clone, Copy, Debug)]
enum Act {
    AddVoter,
    AddLearner,
    InviteServer,
    InviteGuest,
    Promote,
    Remove,
    /// The machine of a permanent voter fails for good, and its member is removed.
    Lose,
    MoveLeader,
    ForceCopy,
    RestoreElsewhere,
    /// All faults are repaired, so that the cluster is healthy enough for a change.
    Repair,
}

/// Each act with its usual weight.
const ACTS: [(Act, u64); 11] = [
    (Act::AddVoter, 12),
    (Act::AddLearner, 3),
    (Act::InviteServer, 4),
    (Act::InviteGuest, 16),
    (Act::Promote, 5),
    (Act::Remove, 3),
    (Act::Lose, 8),
    (Act::MoveLeader, 4),
    (Act::ForceCopy, 1),
    (Act::RestoreElsewhere, 1),
    (Act::Repair, 10),
];

/// The factors of which each run draws one for each act's weight.
const FACTORS: [u64; 4] = [0, 1, 1, 4];

/// The number of guests at which the operator invites no more.
const MAX_GUESTS: usize = 2;

/// The time after which a lost machine comes back, if its member could not be removed.
const LOST_MS: u64 = 4000;

/// The members are final once no change has been committed for this time.
const FINAL_AFTER_MS: u64 = 4000;

/// The maximum number of such periods that may have changes, after the faults.
const CHANGING_PERIODS: u64 = 10;

/// The operator's state.
#[derive(Default)]
pub(super) struct Operator {
    next_act_at: u64,
    /// What to do once the request with this id has succeeded.
    awaited: BTreeMap<u64, FollowUp>,
    due: Vec<FollowUp>,
    /// A machine that is down until this time.
    lost: Option<(String, u64)>,
    /// The machines of removed members, whose names are free.
    retired: Vec<String>,
    stray: Option<String>,
}

enum FollowUp {
    /// Start this machine on an empty directory.
    Start(String, MembershipConfig),
    /// Switch off the machine of the member with this raft id.
    SwitchOff(String, u64),
}

impl Operator {
    pub(super) fn is_lost(&self, machine: &str) -> bool {
        self.lost.as_ref().is_some_and(|(lost, _)| lost == machine)
    }

    pub(super) fn answered(&mut self, id: u64, is_ok: bool) {
        self.due.extend(self.awaited.remove(&id).filter(|_| is_ok));
    }
}

impl Simulation {
    /// Follows up on answers, and carries out the next act if it is due.
    pub(super) fn operate(&mut self) -> Check {
        let (Some(churn), now) = (self.plan.churn, self.cluster.now()) else { return Ok(()) };
        self.retire_halted();
        for follow_up in std::mem::take(&mut self.operator.due) {
            match follow_up {
                FollowUp::Start(machine, membership) => {
                    self.start_newcomer(&machine, membership)?;
                }
                FollowUp::SwitchOff(machine, id) if self.cluster.raft_id(&machine) == Some(id) => {
                    self.retire(&machine);
                }
                FollowUp::SwitchOff(..) => {}
            }
        }
        self.operator.lost.take_if(|(_, until)| *until <= now);
        if now < self.operator.next_act_at || self.highest_leader_term == 0 {
            return Ok(());
        }
        self.operator.next_act_at = now + self.random.between(0, churn.pause_ms);
        let mut factors = Random::new(churn.acts_seed);
        let acts = ACTS.map(|(act, weight)| (act, weight * factors.pick(&FACTORS).unwrap_or(1)));
        let act = self.random.pick_weighted(&acts).unwrap_or(Act::Repair);
        self.act(act, churn)?;
        self.check_step()
    }

    fn act(&mut self, act: Act, churn: Churn) -> Check {
        let mut reachable = self.members.clone();
        reachable.retain(|machine| self.accepts_requests(machine));
        let Some(at) = self.random.pick(&reachable) else { return self.repair_and_start() };
        let list = self.listed_at(&self.leader().unwrap_or_else(|| at.clone()));
        let guests = list.iter().filter(|member| member.is_guest).count();
        let lost = list.iter().find(|m| m.name.as_ref().is_some_and(|n| self.operator.is_lost(n)));
        let Some(member) = self.random.pick(&list) else { return self.repair_and_start() };
        match act {
            Act::Repair => return self.repair_and_start(),
            _ if lost.is_some() => self.remove(&at, lost.unwrap_or(&member), &list),
            Act::InviteGuest if guests < MAX_GUESTS => self.add(&at, act, churn),
            Act::AddVoter | Act::AddLearner | Act::InviteServer
                if list.len() - guests < churn.max_servers =>
            {
                self.add(&at, act, churn);
            }
            Act::AddVoter
            | Act::AddLearner
            | Act::InviteServer
            | Act::InviteGuest
            | Act::Promote => {
                for learner in list.iter().filter(|member| member.is_learner) {
                    self.ask(&at, "promotion", MemberPromoteRequest { id: learner.id }.into());
                }
                if let Some(unstarted) = list.iter().find(|member| member.name.is_none()) {
                    self.remove(&at, unstarted, &list);
                }
            }
            Act::Remove => self.remove(&at, &member, &list),
            Act::Lose => {
                let voters = list.iter().filter(|member| member.votes && !member.is_guest);
                let voters: Vec<_> = voters.filter_map(|member| member.name.clone()).collect();
                if let Some(machine) = self.random.pick(&voters).filter(|_| voters.len() > 1) {
                    self.record_fault("machine lost", &machine);
                    self.cluster.crash(&machine, Crash::Lose);
                    self.operator.lost = Some((machine, self.cluster.now() + LOST_MS));
                }
            }
            Act::MoveLeader => {
                let leader = self.leader().filter(|leader| self.accepts_requests(leader));
                let transfer = MoveLeaderRequest { target_id: member.id };
                self.ask(&leader.unwrap_or(at), "leader moved", transfer.into());
            }
            Act::ForceCopy | Act::RestoreElsewhere => self.start_stray(&at, act),
        }
        Ok(())
    }

    fn repair_and_start(&mut self) -> Check {
        self.repair_all();
        self.members.clone().iter().try_for_each(|machine| self.start(machine))
    }

    /// The members in the list of the node on a machine.
    fn listed_at(&self, machine: &str) -> Vec<MemberView> {
        self.cluster.node(machine).map(node::Node::members_view).unwrap_or_default()
    }

    /// Sends a request, and counts it among the faults. Returns its id.
    fn ask(&mut self, at: &str, name: &'static str, request: Request) -> u64 {
        self.record_fault(name, &format!("asked at {at}"));
        self.request(at, request)
    }

    /// Adds or invites a member. A server may get the name of a removed member.
    fn add(&mut self, at: &str, act: Act, churn: Churn) {
        let (number, is_guest) = (self.history.next(), matches!(act, Act::InviteGuest));
        let reuses_name = !is_guest && self.random.in_1000(300);
        let machine = self.operator.retired.pop_if(|_| reuses_name);
        let machine = machine.unwrap_or(format!("{}{number}", if is_guest { "g" } else { "s" }));
        let key = matches!(act, Act::InviteServer | Act::InviteGuest).then_some(u128::from(number));
        let add = MemberAddRequest {
            peer_urls: vec![format!("http://{machine}.relay:2380")],
            is_learner: matches!(act, Act::AddLearner),
            invitation: key.map(|key| Invitation {
                key: key.to_be_bytes().to_vec().into(),
                votes: self.random.in_1000(800),
                ..Invitation::default()
            }),
            max_learners: 0,
        };
        let membership = MembershipConfig {
            joins: true,
            invitation: key,
            is_permanent: !is_guest,
            is_ephemeral: is_guest && self.random.in_1000(300),
            strict: churn.is_strict,
            ..MembershipConfig::default()
        };
        let id = self.ask(at, if is_guest { "guest invited" } else { "server added" }, add.into());
        self.operator.awaited.insert(id, FollowUp::Start(machine, membership));
    }

    fn start_newcomer(&mut self, machine: &str, membership: MembershipConfig) -> Check {
        let initial: Vec<_> =
            self.members.iter().take(4).cloned().chain([machine.into()]).collect();
        self.members.push(machine.into());
        self.oldest_logs.remove(machine);
        self.cluster.add(machine, machine, NAME, "token", &initial);
        self.cluster.set_membership(machine, membership);
        self.repair(machine);
        self.start(machine)
    }

    /// Removes a member. Half of the time, its machine is switched off as soon as that is answered.
    fn remove(&mut self, at: &str, member: &MemberView, list: &[MemberView]) {
        let id = self.ask(at, "member removed", MemberRemoveRequest { id: member.id }.into());
        // The answer of a member without a vote does not show that a voter knows of the removal.
        let asks_voter = list.iter().any(|other| other.votes && other.name.as_deref() == Some(at));
        if let Some(machine) =
            member.name.clone().filter(|_| asks_voter && self.random.in_1000(500))
        {
            self.operator.awaited.insert(id, FollowUp::SwitchOff(machine, member.id));
        }
    }

    /// Runs a forced copy of a member's directory, or its backup with the flags of the cluster.
    fn start_stray(&mut self, original: &str, act: Act) {
        let Some(node) = self.cluster.node(original).filter(|node| node.raft_view().is_some())
        else {
            return;
        };
        let backup = matches!(act, Act::RestoreElsewhere).then(|| node.backup());
        self.stop_stray();
        let stray = format!("{original}.{}", self.cluster.now());
        let initial = self.cluster.machines[original].initial.clone();
        self.cluster.add(&stray, original, NAME, "token", &initial);
        // A forced server stays away from relays. `crate::operator` has strays at a hub.
        self.cluster.with_machine(&stray, |stray| (stray.is_stray, stray.uses_hub) = (true, false));
        if let Some(backup) = backup {
            self.record_fault("backup restored elsewhere", original);
            self.cluster.restore_backup(&stray, &backup, 0);
        } else {
            self.record_fault("copy forced elsewhere", original);
            self.cluster.set_disk(&stray, self.cluster.image(original));
            let forced = MembershipConfig { force_new_cluster: true, ..<_>::default() };
            self.cluster.set_membership(&stray, forced);
        }
        // A copy of a running member's directory may be refused as torn.
        self.operator.stray = self.cluster.start(&stray).is_ok().then_some(stray);
    }

    fn stop_stray(&mut self) {
        if let Some(stray) = self.operator.stray.take() {
            self.cluster.crash(&stray, Crash::Keep);
        }
    }

    /// Retires the machines whose members have halted. Only removed members may do that.
    fn retire_halted(&mut self) {
        for machine in self.members.clone() {
            if self.cluster.report(&machine).is_some_and(|r| matches!(r.role, Role::Halted(_))) {
                self.retire(&machine);
            }
        }
    }

    /// Switches a machine off, and does not start it again.
    fn retire(&mut self, machine: &str) {
        let Some(index) = self.members.iter().position(|member| member == machine) else { return };
        self.cluster.trace.remark(self.cluster.now(), &format!("retire {machine}"));
        self.cluster.crash(machine, Crash::Keep);
        self.cluster.touched.remove(machine);
        self.client_lost(machine);
        self.operator.retired.push(self.members.remove(index));
        self.operator.lost.take_if(|(lost, _)| lost == machine);
        self.flapping.take_if(|flapping| flapping == machine);
        self.impostor.take_if(|impostor| impostor.machine == machine);
    }

    /// Ends the operator's work. A lost machine comes back.
    pub(super) fn end_churn(&mut self) {
        self.stop_stray();
        self.retire_halted();
        self.operator.lost = None;
    }

    /// Waits until the changes in progress have ended. Then just the machines of the members run,
    /// and each permanent member that is no learner must have its vote.
    pub(super) fn wait_for_final_members(&mut self) -> Result<(), Failure> {
        let mut last = None;
        for _ in 0..CHANGING_PERIODS {
            let list = self.wait_for_leaders_list()?;
            let listed: Vec<String> = list.iter().filter_map(|m| m.name.clone()).collect();
            for machine in self.members.clone().iter().filter(|name| !listed.contains(name)) {
                self.retire(machine);
            }
            // A newcomer may have been admitted just before it was retired.
            self.members = listed;
            // A deposed leader that has missed an invitation refuses its holder, who tries again.
            for machine in self.members.clone() {
                let report = self.cluster.report(&machine).filter(|report| report.raft.is_none());
                if report.is_some_and(|report| matches!(report.role, Role::Refused(_))) {
                    self.cluster.crash(&machine, Crash::Keep);
                }
            }
            self.repair_and_start()?;
            let changes = self.invariants.changes.count_until(u64::MAX);
            let awaits_vote =
                |m: &MemberView| m.name.is_some() && !m.votes && !m.is_learner && !m.is_guest;
            if last.replace(changes) == Some(changes) && !list.iter().any(awaits_vote) {
                return Ok(());
            }
            self.run(self.scaled_timeout(FINAL_AFTER_MS))?;
        }
        let list = self.wait_for_leaders_list()?;
        Err(Failure::Liveness(format!("the members do not become final: {list:?}")))
    }

    /// Whether all others that a member behind a relay knows were removed before they could tell
    /// it of the newcomers. It must not trust those, and so the cluster need not recover.
    pub(super) fn has_stranded_member(&self) -> bool {
        let id = |machine: &String| Some(self.cluster.node(machine)?.raft_view()?.id);
        let running: Vec<u64> = self.members.iter().filter_map(id).collect();
        let is_stranded = |machine: &String| {
            let known = self.cluster.node(machine).map(node::Node::roster_view).unwrap_or_default();
            let others = || known.iter().filter(|other| Some(**other) != id(machine));
            let is_removed = |other: &u64| self.invariants.changes.is_removed(*other);
            others().count() > 0
                && others().all(|other| is_removed(other) && !running.contains(other))
                && running.len() > 1
        };
        self.plan.links == Links::Hub && self.members.iter().any(is_stranded)
    }

    /// Waits for a leader that has applied all committed entries, and returns its members.
    fn wait_for_leaders_list(&mut self) -> Result<Vec<MemberView>, Failure> {
        let until = self.cluster.now() + self.scaled_timeout(2 * LEADER_TIMEOUT_MS);
        while self.cluster.now() < until {
            self.run(10)?;
            self.retire_halted();
            let is_current = |machine: &&String| {
                let view = self.cluster.node(machine).and_then(node::Node::raft_view);
                view.is_some_and(|view| view.leads && view.applied == view.last)
            };
            if let Some(leader) = self.members.iter().find(is_current) {
                return Ok(self.listed_at(leader));
            }
        }
        let lists = self.members.iter().map(|machine| {
            let voters = self.listed_at(machine).into_iter().filter(|member| member.votes);
            let voters: Vec<String> = voters.filter_map(|member| member.name).collect();
            format!("{machine} has the voters {}", voters.join(" "))
        });
        let (retired, lists) = (&self.operator.retired, lists.collect::<Vec<_>>().join(", "));
        Err(Failure::Liveness(format!("no leader after {retired:?} were removed: {lists}")))
    }
}
