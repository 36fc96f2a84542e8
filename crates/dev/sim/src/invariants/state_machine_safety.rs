//! State machine safety: if a server has applied a log entry at a given index to its state
//! machine, no other server will ever apply a different log entry for the same index (raft, 5.4.3).
//!
//! An entry is checked as soon as a member knows that it is committed. The first such member
//! defines the correct entry for its index. The entry must contain a client's request, and no
//! request may be committed twice.

use std::collections::BTreeMap;

use super::log_matching::Logs;
use super::strict_serializability::History;
use super::{Check, NodeState, ensure};
use crate::truth::CommittedLog;

const NAME: &str = "state_machine_safety";

/// By machine: the process id, and the last commit index that was checked.
#[derive(Debug, Default)]
pub struct Commits(BTreeMap<String, (u64, u64)>);

impl Commits {
    /// Checks the entries by which the node's commit index has advanced.
    pub fn check(
        &mut self,
        state: &NodeState<'_>,
        logs: &Logs,
        truth: &mut CommittedLog,
        history: &History,
    ) -> Check {
        let (machine, view) = (state.machine, state.view);
        let seen = self.0.entry(machine.into()).or_default();
        let from = if seen.0 == state.process_id { seen.1 } else { 0 };
        *seen = (state.process_id, view.commit);
        ensure(view.applied <= view.commit, NAME, || {
            format!("{machine} has applied {} but committed only {}", view.applied, view.commit)
        })?;
        ensure(from <= view.commit, NAME, || {
            format!("{machine} went back from commit {from} to {}", view.commit)
        })?;
        // Skip the entries below the anchor (the last compacted entry): they exist only in the
        // store, which other properties check.
        let first = (from.min(truth.last()) + 1).max(view.anchor.0);
        for index in first.max(1)..=view.commit {
            let chain = logs.chain(machine, index);
            if index <= truth.last() {
                let known = truth.at(index).map(|entry| entry.chain);
                ensure(chain == known, NAME, || {
                    format!("{machine} commits a conflicting entry at index {index}")
                })?;
            } else {
                commit(state, index, chain, truth, history)?;
            }
        }
        Ok(())
    }
}

/// Adds an entry that no member has committed before to the ground truth, and checks its request.
/// `chain` is the hash of the log up to the entry.
fn commit(
    state: &NodeState<'_>,
    index: u64,
    chain: Option<u64>,
    truth: &mut CommittedLog,
    history: &History,
) -> Check {
    let machine = state.machine;
    let (Some((_, data)), Some(chain)) = (state.node.entry(index), chain) else {
        return ensure(false, NAME, || format!("{machine} commits {index} but lacks that entry"));
    };
    let is_new = truth.commit(chain, state.view.term, data);
    ensure(is_new, NAME, || {
        format!("the request in entry {index} of {machine} was committed twice")
    })?;
    match truth.at(index) {
        Some(entry) => history.committed(index, entry),
        None => Ok(()),
    }
}
