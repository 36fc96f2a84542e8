//! The script commands `state`, `comparisons` and `timeouts`, which print a line for each machine.

use api::report::Role;

use super::Runner;

impl Runner {
    pub(super) fn state(&self) -> String {
        let mut lines = Vec::new();
        for machine in self.cluster.machines() {
            let Some(node) = self.cluster.node(&machine) else {
                lines.push(format!("      {machine} off"));
                continue;
            };
            let Some(report) = self.cluster.report(&machine) else { continue };
            let role = match &report.role {
                Role::Waiting { .. } => "waiting",
                Role::Leader => "leader",
                Role::Follower => "follower",
                Role::Candidate => "candidate",
                Role::Refused(_) => "refused",
                Role::Halted(_) => "halted",
            };
            let peers = report.peers.iter().map(|peer| format!("{} {:?}", peer.name, peer.link));
            let store = node.store_hash(0);
            let (revision, hash) = store.map_or((0, 0), |store| (store.revision, store.hash));
            // Read the log indexes from raft: the node's status report may be stale, because
            // appends alone rarely trigger a new one.
            let raft = node.raft_view();
            let (anchor, last) = raft.map_or((0, 0), |raft| (raft.anchor.0, raft.last));
            let commit = raft.map_or(report.commit, |raft| raft.commit);
            let log = if anchor > 0 { format!(" log ({anchor}, {last}]") } else { String::new() };
            let level = match report.level {
                0..=node::LEVEL => String::new(),
                level => format!(" level {level}"),
            };
            lines.push(format!(
                "      {machine} {role} t{} commit {commit}{log}{level} rev {revision} hash \
                {hash:08x} peers {}",
                report.term,
                peers.collect::<Vec<_>>().join(", ").to_lowercase(),
            ));
        }
        lines.join("\n")
    }

    pub(super) fn comparisons(&self) -> String {
        let machines = self.cluster.machines();
        let line = |machine: &String| {
            let outcome = self.cluster.node(machine)?.comparison()?;
            Some(format!("      {machine} {:?}: {outcome}", outcome.verdict))
        };
        machines.iter().filter_map(line).collect::<Vec<_>>().join("\n")
    }

    pub(super) fn timeouts(&self) -> String {
        let machines = self.cluster.machines();
        let timeout = |machine: &String| {
            let ticks = self.cluster.node(machine)?.election_timeout()?;
            Some(format!("      {machine} stands after {ticks} ticks"))
        };
        machines.iter().filter_map(timeout).collect::<Vec<_>>().join("\n")
    }
}
