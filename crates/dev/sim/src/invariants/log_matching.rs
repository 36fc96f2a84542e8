//! Log matching: if two logs contain an entry with the same index and term, then the logs are
//! identical in all entries up through the given index (raft, 5.3).
//!
//! A sole voter begins to lead a term before it has synced that term, because no other member
//! relies on it. If a crash loses the term, the voter may lead the same term again with other
//! entries. That is not a violation, so when it restarts, the check forgets the uncommitted entries
//! that only this voter had.
//!
//! Each entry has a *chain*: a hash of all entries up to it. Comparing two chains compares both
//! prefixes of the logs.

use std::collections::BTreeMap;

use super::{Check, NodeState, ensure};
use crate::random::Digest;
use crate::truth::CommittedLog;

/// The logs of all machines, and all entries so far.
#[derive(Debug, Default)]
pub struct Logs {
    /// By machine: the process id and the log.
    logs: BTreeMap<String, (u64, Log)>,
    /// The chain of each entry, by index and term.
    seen: BTreeMap<(u64, u64), u64>,
}

/// The term and chain of each entry of a log, from index `first` on. The first element is the
/// *anchor*: the last entry that was compacted into the store.
#[derive(Debug, Default)]
struct Log {
    first: u64,
    chains: Vec<(u64, u64)>,
    is_of_only_voter: bool,
}

impl Log {
    fn at(&self, index: u64) -> Option<(u64, u64)> {
        self.chains.get(usize::try_from(index.checked_sub(self.first)?).ok()?).copied()
    }
}

const NAME: &str = "log_matching";

impl Logs {
    /// Checks that the node's new entries match all known entries with the same index and term.
    pub fn check(&mut self, state: &NodeState<'_>, truth: &CommittedLog) -> Check {
        let machine = state.machine;
        // After a restart, the member may have to replay the entries that left it alone.
        let known = self.logs.get(machine);
        let was_only_voter = known.is_some_and(|(_, log)| log.is_of_only_voter);
        if (state.view.is_only_voter || was_only_voter)
            && known.is_none_or(|(process, _)| *process != state.process_id)
        {
            self.logs.remove(machine);
            self.forget_lost_entries(truth);
        }
        let (anchor, anchor_term) = state.view.anchor;
        let (process, log) = self.logs.entry(machine.to_string()).or_default();
        let is_continuation = *process == state.process_id
            && log.at(anchor).is_some_and(|(term, _)| term == anchor_term);
        if !is_continuation {
            let chain = match anchor {
                0 => Some(0),
                _ => self.seen.get(&(anchor, anchor_term)).copied(),
            };
            ensure(chain.is_some(), NAME, || {
                format!("the log of {machine} starts at unknown entry {anchor}, term {anchor_term}")
            })?;
            (log.first, log.chains) = (anchor, vec![(anchor_term, chain.unwrap_or_default())]);
        }
        (*process, log.is_of_only_voter) = (state.process_id, state.view.is_only_voter);
        // Recompute the chains from the first entry that may have changed.
        let kept = state.node.take_changed_index().max(anchor + 1) - log.first;
        log.chains.truncate(usize::try_from(kept).unwrap_or(usize::MAX));
        for index in log.first + log.chains.len() as u64..=state.view.last {
            let Some((term, data)) = state.node.entry(index) else { break };
            let mut digest = Digest::default();
            digest.number(log.chains.last().map_or(0, |(_, chain)| *chain));
            digest.number(term);
            digest.bytes(data);
            let chain = *self.seen.entry((index, term)).or_insert(digest.value());
            ensure(chain == digest.value(), NAME, || {
                format!("the log of {machine} diverges at or before entry {index} of term {term}")
            })?;
            log.chains.push((term, chain));
        }
        Ok(())
    }

    /// The chain of an entry in the log of a machine.
    #[must_use]
    pub fn chain(&self, machine: &str, index: u64) -> Option<u64> {
        let (_, log) = self.logs.get(machine)?;
        log.at(index).map(|(_, chain)| chain)
    }

    /// Forgets all entries except for committed ones and those in a log.
    fn forget_lost_entries(&mut self, truth: &CommittedLog) {
        let committed = |index, chain| truth.at(index).is_some_and(|entry| entry.chain == chain);
        self.seen.retain(|(index, _), chain| committed(*index, *chain));
        let logs = self.logs.values().flat_map(|(_, log)| (log.first..).zip(&log.chains));
        self.seen.extend(logs.map(|(index, (term, chain))| ((index, *term), *chain)));
    }
}
