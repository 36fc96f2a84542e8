//! Random simulations of a member that catches up behind a slow line, while a client writes to the
//! others. Sizes and timeouts are those of the real hosts.
//!
//! The member must catch up within 1.5 times the time that the line needs, and with 1.2 times the
//! bytes. No host may take its link for dead, and the others must not suffer.

mod incidents;
mod line;

use api::cluster::{Invitation, MemberAddRequest};
use api::kv::PutRequest;
use api::limits::{LINK_IDLE_MS, RELAY_CHECK_MS, WHOLE_PIECE_BYTES};
use api::report::Role;
use api::session::{Call, ClientMessage, Request, ServerMessage};
use node::{MembershipConfig, Node, StorageLimits};
use storage::Crash;

use self::incidents::Incident;
pub(crate) use self::line::Line;
use crate::cluster::{Cluster, Links, Settings};
use crate::net::{Filter, FrameFault};
use crate::random::Random;
use crate::trace::Kind;
use crate::vopr::{Failure, Outcome, Stats, catch_crash};

const SLOW: &str = "slow";
const INVITATION_KEY: u128 = 7;

/// The pause between two light writes.
const WRITE_INTERVAL_MS: u64 = 500;
const WRITE_BYTES: u64 = 100;

/// The time for which fragments are lost at first, on a line that also breaks.
const LOSS_MS: u64 = 4000;

/// The time after which a transfer is well under way.
const STAGE_MS: u64 = 8000;

/// The most bytes of the log that may be queued for the line, and half of those of a snapshot.
const QUEUE_BYTES: u64 = 16 * 1024 * 1024;

/// The member behind the line.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Who {
    /// Joins two voters.
    Guest,
    /// Joins one voter, and gets a vote.
    NewVoter,
    /// Returns to two voters.
    Voter,
    /// Returns to two voters, one of which then stops.
    NeededVoter,
}

/// What a seed simulates. Of each 32 seeds, the first 16 have all members, rates and ways to catch
/// up, and the next ones have the incidents.
#[derive(Clone, Copy, Debug)]
struct Plan {
    who: Who,
    /// Bytes per millisecond: 400 kbit/s or 1.6 Mbit/s.
    rate: u64,
    by_snapshot: bool,
    links: Links,
    value_bytes: u64,
    values: u64,
    /// The time after which the member's links break once.
    breaks_after: Option<u64>,
    incident: Option<Incident>,
}

impl Plan {
    fn of(seed: u64) -> Self {
        let mut random = Random::new(seed ^ 0x510e);
        let who = [Who::Guest, Who::NewVoter, Who::Voter, Who::NeededVoter][seed as usize % 4];
        let rate = if seed & 4 == 0 { 50 } else { 200 };
        let bytes = if rate > 50 && random.in_1000(250) { 24_000_000 } else { 3_000_000 };
        let largest = random.pick(&[bytes / 500, 100_000, 1_500_000]).unwrap_or(bytes);
        let value_bytes = random.between(largest / 3, largest);
        let is_direct = who != Who::Guest && random.in_1000(500);
        let breaks = who != Who::NeededVoter && random.in_1000(250);
        Self {
            who,
            rate,
            by_snapshot: seed & 8 != 0,
            links: if is_direct { Links::Direct } else { Links::Hub },
            value_bytes,
            values: bytes.div_ceil(value_bytes),
            breaks_after: breaks.then(|| random.between(0, bytes / rate)),
            incident: None,
        }
        .with_incident(seed)
    }
}

/// Runs the simulation of a seed. The trace records the kinds of lines in `show`.
#[must_use]
pub fn simulate(seed: u64, show: &[Kind]) -> Outcome {
    let (plan, mut limits) = (Plan::of(seed), StorageLimits::NATIVE);
    if plan.by_snapshot {
        (limits.flush_bytes, limits.keep_bytes) = (1024 * 1024, 512 * 1024);
    }
    let mut cluster = Cluster::new(Settings { seed, links: plan.links, limits, ..<_>::default() });
    cluster.trace.show(show.iter().copied());
    let mut run = Run { cluster, plan, leader: String::new(), last_id: 0 };
    let result = catch_crash(|| {
        let result = run.prepare().and_then(|()| run.play());
        result.map_err(|text| Failure::Liveness(format!("{text}, with {plan:?}")))
    });
    let stats = Stats { runs: 1, virtual_ms: run.cluster.now(), ..Stats::default() };
    Outcome { stats, hash: run.cluster.trace.hash(), result, trace: run.cluster.trace.take() }
}

struct Run {
    cluster: Cluster,
    plan: Plan,
    leader: String,
    last_id: u64,
}

impl Run {
    /// Forms the cluster, and writes what the slow member is to lack.
    fn prepare(&mut self) -> Result<(), String> {
        let Self { cluster, plan, .. } = self;
        let names: &[&str] = match plan.who {
            Who::NewVoter => &["1"],
            Who::Guest => &["1", "2"],
            Who::Voter | Who::NeededVoter => &["1", "2", SLOW],
        };
        let initial = Vec::from_iter(names.iter().map(ToString::to_string));
        for name in names {
            cluster.add(name, name, "default", "token", &initial);
            cluster.start(name)?;
        }
        cluster.run_until(3000);
        if names.contains(&SLOW) {
            cluster.crash(SLOW, Crash::Keep);
        } else {
            cluster.add(SLOW, SLOW, "default", "token", &[SLOW.into()]);
            let (invitation, is_permanent) = (Some(INVITATION_KEY), plan.who != Who::Guest);
            let is_ephemeral = plan.incident == Some(Incident::Leave);
            let joins = MembershipConfig {
                joins: true,
                invitation,
                is_permanent,
                is_ephemeral,
                ..<_>::default()
            };
            cluster.set_membership(SLOW, joins);
        }
        cluster.run_until(9000);
        self.leader = cluster.report("1").and_then(|it| it.leader.clone()).ok_or("no leader")?;
        let key = INVITATION_KEY.to_be_bytes().to_vec().into();
        let invitation = Some(Invitation { key, uses: 1, ..<_>::default() });
        self.send(MemberAddRequest { invitation, ..<_>::default() }.into());
        for _ in 0..self.plan.values {
            self.await_answer()?;
            self.put(self.plan.value_bytes);
        }
        self.await_answer()
    }

    fn catch_up(&mut self) -> Result<(), String> {
        let Plan { who, rate, value_bytes, values, mut breaks_after, .. } = self.plan;
        // A break loses the message that is on its way.
        let needed = value_bytes * values + breaks_after.map_or(0, |_| WHOLE_PIECE_BYTES as u64);
        if breaks_after.is_some() {
            let fragments = Filter { kinds: vec!["fragment".into()], ..Filter::default() };
            self.cluster.net.rule(fragments, FrameFault::Drop);
        }
        let (began, mut target) = (self.cluster.now(), self.applied(&self.leader));
        let term = self.cluster.report(&self.leader).map(|report| report.term);
        let (mut elapsed, mut bytes) = (0, 0);
        // The member has caught up once it lacks only the writes that are on their way.
        while self.applied(SLOW) < target {
            target = target.max(self.applied(&self.leader).saturating_sub(2));
            self.put(WRITE_BYTES);
            if who != Who::NeededVoter {
                self.await_answer()?;
            } else if elapsed == 10 * WRITE_INTERVAL_MS {
                self.cluster.crash(if self.leader == "1" { "2" } else { "1" }, Crash::Keep);
            }
            elapsed += WRITE_INTERVAL_MS;
            self.cluster.run_until(began + elapsed);
            if self.plan.incident == Some(Incident::Compactions) && elapsed % STAGE_MS == 0 {
                self.compact();
            }
            if elapsed == LOSS_MS {
                self.cluster.net.clear();
            }
            if breaks_after.take_if(|after| *after < elapsed).is_some() {
                self.break_links();
            }
            bytes = self.check_line(elapsed)?;
            let leader = self.cluster.report(&self.leader).filter(|it| it.role == Role::Leader);
            let campaigns = self.cluster.report(SLOW).is_some_and(|it| it.role == Role::Candidate);
            demand(leader.map(|it| it.term) == term, "the leader has lost its term")?;
            let is_settled = elapsed > 10 * WRITE_INTERVAL_MS && self.plan.breaks_after.is_none();
            demand(!(campaigns && is_settled), "the member campaigns against a busy leader")?;
            demand(bytes * 10 <= needed * 12, "too many bytes were sent")?;
            demand(elapsed * rate * 10 <= needed * 15, "the member has not caught up in time")?;
        }
        let (time, bytes) = (100 * elapsed * rate / needed, 100 * bytes / needed);
        let text = format!("{time}% of the time, {bytes}% of the bytes, with {:?}", self.plan);
        self.cluster.trace.remark(self.cluster.now(), &text);
        Ok(())
    }

    /// Applies the hosts' timeouts. Returns the bytes that were sent to the member.
    fn check_line(&mut self, elapsed: u64) -> Result<u64, String> {
        let connections = self.cluster.hub.ends.len();
        if elapsed % RELAY_CHECK_MS < WRITE_INTERVAL_MS {
            self.cluster.hub_input(relay::Input::CheckLiveness);
        }
        demand(self.cluster.hub.ends.len() == connections, "the relay has closed a busy link")?;
        let line = self.cluster.line.as_ref().ok_or("no line")?;
        demand(line.silence_ms < LINK_IDLE_MS, "a frame outlasts the idle timeout")?;
        let limit = QUEUE_BYTES << u8::from(self.plan.by_snapshot);
        demand(line.queued_bytes(self.cluster.now()) <= limit, "too much is queued")?;
        Ok(line.bytes)
    }

    /// Replaces the member's links. What was queued for them is never sent.
    fn break_links(&mut self) {
        self.cluster.unlink(SLOW);
        let now = self.cluster.now();
        if let Some(line) = &mut self.cluster.line {
            line.bytes -= line.queued_bytes(now);
            line.busy_until = [0; 2];
        }
        self.cluster.link(SLOW);
    }

    fn applied(&self, machine: &str) -> u64 {
        self.cluster.node(machine).and_then(Node::raft_view).map_or(0, |view| view.applied)
    }

    fn put(&mut self, bytes: u64) {
        let (key, value) = (self.last_id.to_string().into(), vec![7; bytes as usize].into());
        self.send(PutRequest { key, value, ..<_>::default() }.into());
    }

    fn send(&mut self, request: Request) {
        self.send_from(&self.leader.clone(), request);
    }

    fn send_from(&mut self, client: &str, request: Request) {
        self.last_id += 1;
        self.cluster.replies.clear();
        let message = ClientMessage::Request(Call::new(self.last_id, request));
        self.cluster.send_message(client, &message);
    }

    fn await_answer(&mut self) -> Result<(), String> {
        let until = self.cluster.now() + 6 * WRITE_INTERVAL_MS;
        self.cluster.run_to(until, |cluster| !cluster.replies.is_empty());
        match self.cluster.replies.pop() {
            Some((_, ServerMessage::Response(answer))) if answer.result.is_ok() => Ok(()),
            other => Err(format!("a write of the others has failed: {other:?}")),
        }
    }
}

fn demand(holds: bool, otherwise: &str) -> Result<(), String> {
    if holds { Ok(()) } else { Err(otherwise.into()) }
}
