//! Restores backups into the directories of machines, and damages the data of their members.

use api::history::HistoryPartResponse;
use api::identity::Incarnation;
use api::kv::PutRequest;
use node::restored;
use storage::{Log, LogOptions, MemDirectory, Restore, RestoreError};

use crate::cluster::Cluster;
use crate::disk::LOG;

const CACHE_BYTES: usize = 256 * 1024;

impl Cluster {
    /// Replaces the directory of a machine that does not run by one that is restored from a backup.
    /// A `bump` above 0 raises the revision, and marks it as compacted.
    pub fn restore_backup(&mut self, name: &str, backup: &HistoryPartResponse, bump: i64) {
        let (incarnation, log_id) =
            (Incarnation(self.random.next_u64().into()), self.random.next_u64());
        let Some(machine) = self.machines.get(name) else { return };
        let (config, directory) =
            (machine.config(&self.settings, incarnation, 1), MemDirectory::new());
        let write = || -> Result<(), RestoreError> {
            let mut store = Restore::begin(&directory, CACHE_BYTES)?;
            store.add(backup.rows.iter().map(|row| (row.key.clone(), row.value.clone())))?;
            let compacted =
                if bump > 0 { backup.header.revision + bump } else { backup.compact_revision };
            let leases = backup.leases.iter().map(|lease| (lease.id, lease.ttl)).collect();
            let state = restored::applied_state(backup.auth.clone().unwrap_or_default());
            let digest = store.finish(compacted, leases, state)?;
            let log = Log::open(directory.clone(), LogOptions { log_id, ..LOG })?;
            storage::begin_log(log, restored::records(&config, digest))
        };
        write().expect("a directory in memory does not fail");
        self.set_disk(name, directory.image());
    }

    /// Puts a key into the store of one member, without a log entry.
    pub fn corrupt(&mut self, name: &str, value: &str) {
        let put =
            PutRequest { key: "corrupt".into(), value: value.to_owned().into(), ..<_>::default() };
        self.with_machine(name, |machine| {
            machine.running.iter_mut().for_each(|running| running.driver.node.corrupt(&put));
        });
    }
}
