//! A server's disk is filled by another program or by its store, and then gets room from outside.
//! All that the lack of space has caused must end without an operator, and not before.

use api::kv::DeleteRangeRequest;
use api::maintenance::{AlarmAction, AlarmRequest};
use api::session::Response;

use super::plan::MB;
use super::{FULL_REFUSALS, NAME, Run};

/// The time for which the disk stays full, and the disarmings that may happen in it.
const FULL_MS: u64 = 50_000;
const MAX_DISARMINGS: usize = 1;

/// The time in which a member has to notice that it has room.
const RECOVERY_MS: u64 = 10_000;

impl Run {
    pub(super) fn crowd_and_release(&mut self) -> Result<(), String> {
        for _ in 0..self.random.between(1, 20) {
            self.write(|id| id)?;
        }
        if self.random.in_1000(600) {
            let free = self.random.between(0, 3 * MB);
            self.cluster.fill_disk(NAME, free);
        }
        while self.write_within(FULL_REFUSALS)? {}
        self.remark("full");
        self.check_steady()?;
        self.perhaps_crash()?;
        if self.random.in_1000(500) {
            let end = self.stored.keys().nth(self.stored.len() / 2).cloned();
            end.map_or(Ok(()), |end| self.delete_in_steps(&end, usize::MAX))?;
            self.pass(5000);
        }
        self.cluster.fill_disk(NAME, 1000 * MB);
        self.remark("room");
        self.perhaps_crash()?;
        self.pass(RECOVERY_MS);
        if self.has_alarm()? || !self.write(|id| id)? {
            return Err("the store stays full after its disk has got room".into());
        }
        if self.cluster.node(NAME).is_some_and(node::Node::is_short_of_space) {
            return Err("the member stays short of space".into());
        }
        let all = DeleteRangeRequest { key: "k".into(), range_end: "l".into(), prev_kv: false };
        self.check_values()?;
        self.ask(all.into())?.map(drop).map_err(|error| format!("a deletion fails: {error}"))
    }

    /// Clients go on writing to the full disk, and the alarm must not come and go.
    fn check_steady(&mut self) -> Result<(), String> {
        let end = self.cluster.now() + FULL_MS;
        let mut was_raised = self.has_alarm()?;
        let mut disarmings = 0;
        while self.cluster.now() < end {
            let is_raised = self.has_alarm()?;
            disarmings += usize::from(was_raised && !is_raised);
            was_raised = is_raised;
            self.write(|id| id)?;
            self.pass(200);
        }
        if disarmings > MAX_DISARMINGS { Err("the alarm flaps".into()) } else { Ok(()) }
    }

    fn has_alarm(&mut self) -> Result<bool, String> {
        let get = AlarmRequest { action: AlarmAction::Get.into(), ..AlarmRequest::default() };
        Ok(!matches!(self.ask(get.into())?, Ok(Response::Alarm(it)) if it.alarms.is_empty()))
    }
}
