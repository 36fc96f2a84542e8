//! Acts with the files of a directory and with old copies. The operator then reads the members'
//! [`Advice`], and follows it if its condition holds.
//!
//! | property | meaning |
//! |---|---|
//! | `start_keeps_data` | a start with a missing, empty or old file is refused, or loses nothing |
//! | `advice_is_safe` | advice leads to one cluster, which has the writes from before the copies |

use api::identity::Incarnation;
use api::kv::{PutRequest, RangeRequest};
use api::report::Role;
use api::session::Response;
use node::{Advice, Node};
use storage::Opened;

use super::Operator;
use super::acts::MEETING_MS;
use crate::cluster::Cluster;
use crate::disk::Image;
use crate::invariants::ensure;
use crate::vopr::Failure;

impl Operator {
    /// Starts a member with one of its files missing, empty, or from an earlier run.
    pub(super) fn lose_file(&mut self) -> Result<(), Failure> {
        let machine = self.any_live();
        let (id, older) = (self.id_of(&machine), self.copy_while_stopped(&machine)?);
        self.pause(MEETING_MS)?;
        self.live.retain(|live| *live != machine);
        self.crash(&machine);
        // A start repairs what the crash has left, and shows how far the log goes.
        let last = self.last_index_at_start(&machine).map_err(Failure::Liveness)?;
        let whole = self.cluster.image(&machine);
        let name = Self::choose(&mut self.random, &Vec::from_iter(whole.keys().cloned()));
        let mut damaged = whole.clone();
        let old = older.get(&name).filter(|_| self.random.in_1000(400));
        match old {
            Some(old) => damaged.insert(name.clone(), old.clone()),
            None if self.random.in_1000(500) => damaged.insert(name.clone(), Vec::new()),
            None => damaged.remove(&name),
        };
        // Without another file, nothing shows that a log is lost or old. Only the peers notice it.
        let has_witness = whole.keys().any(|other| *other != name && other.starts_with("store-"));
        let is_noticed = !name.starts_with("log-") || has_witness && old.is_none();
        self.cluster.set_disk(&machine, damaged);
        let (found, case) = match self.last_index_at_start(&machine) {
            Ok(found) => (found, "without"),
            Err(_) => {
                let mut repaired = self.cluster.image(&machine);
                repaired.insert(name.clone(), whole[&name].clone());
                self.cluster.set_disk(&machine, repaired);
                (self.last_index_at_start(&machine).unwrap_or(0), "after a refused start without")
            }
        };
        ensure(found == last || case == "without" && !is_noticed, "start_keeps_data", || {
            format!("{case} its {name}, {machine} has entries up to {found} instead of {last}")
        })?;
        self.start(&machine)?;
        self.run_until(self.cluster.now() + MEETING_MS, |_| false)?;
        let report = self.cluster.report(&machine);
        let (advice, is_formed) = (report.and_then(Advice::of), report.and_then(|it| it.cluster));
        ensure(!matches!(advice, Some(Advice::ForceNewCluster { .. })), "advice_is_safe", || {
            format!("{machine} advises to go on alone, while the others work")
        })?;
        match (advice, is_formed) {
            (None, Some(_)) => self.live.push(machine),
            _ => self.replace(&machine, id)?,
        }
        Ok(())
    }

    /// Stops, copies and starts one member after the other, and later puts all copies back.
    pub(super) fn put_back_rolling_copies(&mut self) -> Result<(), Failure> {
        let (key, at) = (format!("before the copies {}", self.last_id), self.any_live());
        let put = PutRequest { key: key.clone().into(), ..<_>::default() };
        self.insist(&at, &put.into(), None)?;
        let mut copies = Vec::new();
        for machine in self.live.clone() {
            copies.push((machine.clone(), self.copy_while_stopped(&machine)?));
        }
        self.live.clear();
        self.stop_strays();
        for (machine, copy) in &copies {
            self.cluster.set_disk(machine, copy.clone());
            self.start(machine)?;
        }
        self.pause(MEETING_MS)?;
        self.run_until(self.cluster.now() + MEETING_MS, |_| false)?;
        let machines: Vec<_> = copies.into_iter().map(|(machine, _)| machine).collect();
        self.check_leaderless(&machines)?;
        let reports = machines.iter().filter_map(|name| Some((name, self.cluster.report(name)?)));
        let advised = reports.filter(|(_, report)| {
            matches!(Advice::of(report), Some(Advice::ForceNewCluster { .. }))
        });
        let newest = advised.max_by_key(|(_, report)| report.commit).map(|(name, _)| name.clone());
        let newest = newest.ok_or(Failure::Liveness("no copy advises a way out".into()))?;
        self.stop_strays();
        self.force(&newest)?;
        self.live.push(newest.clone());
        self.fill_up()?;
        let get = RangeRequest { key: key.into(), ..<_>::default() };
        let found = self.request(&newest, RangeRequest { serializable: true, ..get }.into())?;
        let has_key = matches!(found, Some(Ok(Response::Range(range))) if range.count == 1);
        ensure(has_key, "advice_is_safe", || format!("{newest} lacks an acknowledged write"))?;
        // Even if the operator forgets a machine, the other copies make no second cluster.
        let others: Vec<_> = machines.into_iter().filter(|machine| *machine != newest).collect();
        others.iter().try_for_each(|machine| self.start(machine))?;
        self.pause(MEETING_MS)?;
        self.check_leaderless(&others)
    }

    fn check_leaderless(&self, machines: &[String]) -> Result<(), Failure> {
        let leads =
            |name: &&String| self.cluster.report(name).is_some_and(|it| it.role == Role::Leader);
        let leader = machines.iter().find(leads);
        Ok(ensure(leader.is_none(), "advice_is_safe", || format!("the old copy {leader:?} leads"))?)
    }

    /// Copies the directory of a member between two of its runs. Returns once all peers have met
    /// the second run.
    fn copy_while_stopped(&mut self, machine: &str) -> Result<Image, Failure> {
        self.crash(machine);
        let copy = self.cluster.image(machine);
        self.check_serves()?;
        self.run_until(self.cluster.now() + MEETING_MS, |_| false)?;
        Ok(copy)
    }

    /// Opens a directory as a start does, and closes it again. Returns the last index of its log.
    fn last_index_at_start(&mut self, machine: &str) -> Result<u64, String> {
        let Cluster { machines, settings, .. } = &mut self.cluster;
        let machine = machines.get_mut(machine).expect("the machine exists");
        let config = machine.config(settings, Incarnation(1), 1);
        let last = machine.disk.open(1, false).and_then(|Opened { recovered, base, .. }| {
            let node = Node::new(config, 0, &recovered, base).map_err(|error| error.to_string())?;
            Ok(recovered.entries.last().map_or(node.counts().applied, |(index, _)| *index))
        });
        machine.disk.end();
        last
    }

    /// Follows [`Advice::Replace`].
    fn replace(&mut self, machine: &str, id: u64) -> Result<(), Failure> {
        self.crash(machine);
        self.remove(machine, id)?;
        self.stop_strays();
        let at = self.any_live();
        let new = self.add_member(&at, &self.member_of(machine), self.members())?;
        self.live.push(new);
        Ok(())
    }
}
