//! What else may happen to a member behind a slow line, while it catches up or afterwards.

use api::kv::{CompactionRequest, PutRequest, RangeRequest};
use api::lease::LeaseKeepAliveRequest;
use api::maintenance::{AlarmAction, AlarmRequest, AlarmType, MoveLeaderRequest};
use api::session::ServerMessage;

use super::{Line, Plan, Run, SLOW, STAGE_MS, WRITE_INTERVAL_MS, Who, demand};
use crate::cluster::{Cluster, Links};

const CONSOLE: &str = "console";
const LARGE_BYTES: usize = 1_500_000;
const RENEWALS: usize = 500;

/// The time in which a large put crosses the line four times.
const LARGE_MS: u64 = 120_000;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Incident {
    /// The member's responses arrive in bursts.
    Bursts,
    /// The member leaves in the middle of its join.
    Leave,
    /// Physical compactions follow each other during its snapshot.
    Compactions,
    /// Another member runs out of space during its snapshot.
    Alarm,
    /// The member's own client makes a large put.
    OwnPut,
    /// A console sends the member a large put through the relay.
    RelayedPut,
    /// The member's client renews leases in batches that outlast the time of a retry.
    Renewals,
}

impl Plan {
    pub(super) fn with_incident(self, seed: u64) -> Self {
        let (incident, who, by_snapshot) = match seed % 32 {
            16 => (Incident::Bursts, Who::Guest, false),
            17 => (Incident::Leave, Who::Guest, false),
            18 => (Incident::Compactions, Who::Voter, true),
            19 => (Incident::Alarm, Who::Voter, true),
            20 => (Incident::OwnPut, Who::Guest, false),
            21 => (Incident::RelayedPut, Who::Voter, false),
            22 => (Incident::Renewals, Who::Guest, false),
            _ => return self,
        };
        let (value_bytes, incident) = (self.value_bytes.min(100_000), Some(incident));
        let (values, links, breaks_after) = (3_000_000 / value_bytes, Links::Hub, None);
        Self { who, rate: 50, by_snapshot, links, value_bytes, values, breaks_after, incident }
    }
}

impl Run {
    /// Starts the member behind its line, and runs the plan.
    pub(super) fn play(&mut self) -> Result<(), String> {
        let (rate, has_bursts) = (self.plan.rate, self.plan.incident == Some(Incident::Bursts));
        self.cluster.line = Some(Line { machine: SLOW.into(), rate, has_bursts, ..<_>::default() });
        self.cluster.start(SLOW)?;
        match self.plan.incident {
            Some(Incident::Leave) => self.leave(),
            Some(Incident::Alarm) => self.raise_alarm(),
            Some(Incident::OwnPut) => self.catch_up().and_then(|()| self.put_at_member()),
            Some(Incident::RelayedPut) => self.catch_up().and_then(|()| self.put_at_console()),
            Some(Incident::Renewals) => self.catch_up().and_then(|()| self.renew()),
            _ => self.catch_up(),
        }
    }

    pub(super) fn compact(&mut self) {
        let revision = self.cluster.report(&self.leader).map_or(0, |report| report.revision);
        self.send(CompactionRequest { revision, physical: true }.into());
    }

    fn leave(&mut self) -> Result<(), String> {
        let has_guest = |it: &Cluster| it.report("1").is_some_and(|it| !it.guests.is_empty());
        self.wait(STAGE_MS, "the guest has not begun", |it| has_guest(it) && received(it) > 0)?;
        self.cluster.leave(SLOW);
        self.wait(STAGE_MS, "the guest is still a member", |it| !has_guest(it))
    }

    fn raise_alarm(&mut self) -> Result<(), String> {
        self.wait(STAGE_MS, "the snapshot has not begun", |it| received(it) > 0)?;
        let other = if self.leader == "1" { "2" } else { "1" };
        let member_id = self.cluster.raft_id(other).ok_or("no other member")?;
        let (action, alarm) = (AlarmAction::Activate.into(), AlarmType::NoSpace.into());
        self.send(AlarmRequest { action, member_id, alarm }.into());
        self.await_answer()?;
        self.compact();
        self.wait(STAGE_MS, "the snapshot has not given way", |it| successes(it) == 1)?;
        self.wait(LARGE_MS, "the snapshot has stalled", |it| received(it) > 1_000_000)?;
        let has_restarted = |it: &Cluster| (1..1_000_000).contains(&received(it));
        self.wait(LARGE_MS, "the count has not started over", has_restarted)
    }

    fn put_at_member(&mut self) -> Result<(), String> {
        self.send_large(SLOW);
        self.wait(LARGE_MS, "a large put has failed", |it| successes(it) == 3)?;
        self.send_large(SLOW);
        self.cluster.run_until(self.cluster.now() + STAGE_MS);
        self.cluster.unlink(SLOW);
        self.wait(node::REPEAT_MS, "a stalled put has not timed out", |it| it.replies.len() == 3)
    }

    fn put_at_console(&mut self) -> Result<(), String> {
        // The relay chooses the leader for a new session. The line is too slow for a transfer.
        let line = self.cluster.line.take();
        self.cluster.run_until(self.cluster.now() + STAGE_MS);
        let target_id = self.cluster.raft_id(SLOW).ok_or("no slow member")?;
        self.send(MoveLeaderRequest { target_id }.into());
        self.await_answer()?;
        self.cluster.open_console(CONSOLE, "default");
        self.cluster.run_until(self.cluster.now() + WRITE_INTERVAL_MS);
        self.cluster.line = line;
        self.send_large(CONSOLE);
        self.wait(STAGE_MS, "the console sees no progress", |it| !it.hub.pieces.is_empty())?;
        self.wait(LARGE_MS, "a large put has failed", |it| successes(it) == 3)
    }

    fn renew(&mut self) -> Result<(), String> {
        (1..=8).try_for_each(|id| {
            (0..RENEWALS).for_each(|_| self.send_from(SLOW, LeaseKeepAliveRequest { id }.into()));
            self.wait(STAGE_MS, "a renewal has failed", |it| successes(it) == RENEWALS)
        })
    }

    /// Sends a large put, and behind it a small one and a read.
    fn send_large(&mut self, client: &str) {
        for bytes in [LARGE_BYTES, 1] {
            let put =
                PutRequest { key: "k".into(), value: vec![7; bytes].into(), ..<_>::default() };
            self.send_from(client, put.into());
        }
        self.send_from(client, RangeRequest { key: "none".into(), ..<_>::default() }.into());
    }

    /// Runs under the hosts' timeouts until a condition holds.
    fn wait(
        &mut self,
        ms: u64,
        otherwise: &str,
        holds: impl Fn(&Cluster) -> bool,
    ) -> Result<(), String> {
        let mut elapsed = 0;
        while !self.cluster.run_to(self.cluster.now() + WRITE_INTERVAL_MS, &holds) {
            elapsed += WRITE_INTERVAL_MS;
            self.check_line(elapsed)?;
            demand(elapsed < ms, otherwise)?;
        }
        Ok(())
    }
}

fn received(cluster: &Cluster) -> u64 {
    cluster.report(SLOW).and_then(|report| report.download).map_or(0, |it| it.received)
}

fn successes(cluster: &Cluster) -> usize {
    let replies = cluster.replies.iter();
    replies.filter(|(_, it)| matches!(it, ServerMessage::Response(it) if it.result.is_ok())).count()
}
