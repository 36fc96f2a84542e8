//! History fills the disk of one server of three, and the others go on. It cannot reach their
//! compaction in the log, but must return if its disk has room for what that leaves.

use api::kv::CompactionRequest;

use super::plan::MB;
use super::{NAME, Run};

const FULL: &str = "3";
const KEYS: u64 = 3;

/// The entries by which the full member falls behind.
const LAG: u64 = 10;

/// A new file for so few keys takes no more.
const SNAPSHOT_BYTES: u64 = 20 * MB;

const RETURN_MS: u64 = 20_000;

impl Run {
    pub(super) fn strand_and_compact(&mut self) -> Result<(), String> {
        for name in ["2", FULL] {
            self.cluster.start(name)?;
            let running = self.cluster.machines.get_mut(name).and_then(|it| it.running.as_mut());
            if let Some(running) = running {
                running.driver.store_worker.grow_in_steps(storage::STEP_BYTES);
            }
        }
        self.pass(2000);
        let applied = |run: &Self, name| run.cluster.node(name).map_or(0, |it| it.counts().applied);
        while applied(self, NAME) < applied(self, FULL) + LAG {
            self.write(|id| id % KEYS)?;
            self.pass(100);
        }
        self.remark("one member is behind");
        self.pass(500);
        let revision = self.cluster.report(NAME).map_or(0, |report| report.revision);
        let compacted = self.ask(CompactionRequest { revision, physical: true }.into())?;
        compacted.map_err(|error| format!("a compaction fails: {error}"))?;
        self.pass(RETURN_MS);
        let free = self.cluster.machines[FULL].disk.free_bytes().unwrap_or(0);
        if applied(self, FULL) < applied(self, NAME) && free >= SNAPSHOT_BYTES {
            return Err(format!("the full member stays behind, with {free} free bytes"));
        }
        self.check_values()
    }
}
