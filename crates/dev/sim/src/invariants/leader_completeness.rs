//! Leader completeness: if a log entry is committed in a given term, then that entry will be
//! present in the logs of the leaders for all higher-numbered terms (raft, 5.4).

use std::collections::BTreeSet;

use super::log_matching::Logs;
use super::{Check, NodeState, ensure};
use crate::truth::CommittedLog;

/// The leaders whose logs were checked: machine and term.
#[derive(Debug, Default)]
pub struct CheckedLeaders(BTreeSet<(String, u64)>);

impl CheckedLeaders {
    /// Checks that a new leader's log has all entries that were committed before its term.
    pub fn check(&mut self, state: &NodeState<'_>, logs: &Logs, truth: &CommittedLog) -> Check {
        let (machine, term) = (state.machine, state.view.term);
        if !state.view.leads || !self.0.insert((machine.into(), term)) {
            return Ok(());
        }
        // Equal chains (hashes of a log up to an index) imply equal entries, so compare one index.
        // It must not be below the anchor, the last entry that was compacted from the log.
        let last = truth.last_before(term).max(state.view.anchor.0);
        let Some(committed) = truth.at(last) else { return Ok(()) };
        ensure(logs.chain(machine, last) == Some(committed.chain), "leader_completeness", || {
            format!("{machine} leads term {term} without the committed entries up to {last}")
        })
    }
}
