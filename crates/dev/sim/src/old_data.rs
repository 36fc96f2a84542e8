//! Writes directories as earlier releases have left them. Only the current program runs on them.

use api::identity::{Formation, Incarnation, InitialMember};
use node::testing::old_data;
use storage::{Log, LogOptions, MemDirectory};
use wal::{Record, Recovered};

use crate::cluster::Cluster;
use crate::disk::LOG;

impl Cluster {
    /// Gives all machines, which must be empty, the directories of a cluster that has formed below
    /// level 8, and so without keys. The level rises once all of them run.
    pub fn form_at_level(&mut self, level: u32) {
        let mut configs = Vec::new();
        for (name, machine) in &self.machines {
            let incarnation = Incarnation(self.random.next_u64().into());
            configs.push((name.clone(), machine.config(&self.settings, incarnation, 1)));
        }
        let mut list = Formation { level, ..Formation::default() };
        for (_, config) in &configs {
            let (name, incarnation) = (config.name.clone(), config.incarnation);
            list.token.clone_from(&config.token);
            list.members.push(InitialMember { name, incarnation, ..<_>::default() });
        }
        for (name, config) in configs {
            self.append_record(&name, |_| old_data::formed(&config, list.clone()));
        }
    }

    /// Lets the directory of a machine that does not run forget which boots its peers have seen.
    pub(crate) fn untrack_boots(&mut self, name: &str) {
        self.append_record(name, old_data::untracked_boots);
    }

    fn append_record(&mut self, name: &str, record: impl FnOnce(&Recovered) -> Record) {
        let directory = MemDirectory::with_files(self.image(name));
        let options = LogOptions { log_id: self.random.next_u64(), ..LOG };
        let log = Log::open(directory.clone(), options).expect("the log is intact");
        let records = vec![record(&log.1)];
        storage::begin_log(log, records).expect("a directory in memory does not fail");
        self.set_disk(name, directory.image());
    }
}
