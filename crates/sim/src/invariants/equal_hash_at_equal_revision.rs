//! Equal hash at equal revision: if two members have the same revision and the same compact
//! revision, their stores have the same content.
//!
//! A hash reads the whole store. So it is computed at every [`EVERY`]th revision, and once more for
//! all members at the end of a run. `revisions_only_grow` checks separately that a store has the
//! revision to which its entries lead.

use std::collections::BTreeMap;

use super::{Check, NodeState, ensure};

/// The number of revisions between two hashes.
pub const EVERY: i64 = 16;

/// All hashes so far.
#[derive(Debug, Default)]
pub struct Hashes {
    /// The hash for each revision and compact revision, and the first machine that had it.
    known: BTreeMap<(i64, i64), (u32, String)>,
    /// By machine: the run, and the last revision that was hashed.
    seen: BTreeMap<String, (u64, i64)>,
}

impl Hashes {
    /// Checks one node.
    ///
    /// # Errors
    /// If its store differs from another's of the same revision.
    pub fn check(&mut self, state: &NodeState<'_>) -> Check {
        let revision = state.view.revision / EVERY * EVERY;
        let seen = self.seen.entry(state.machine.into()).or_default();
        if revision == 0 || *seen == (state.process_id, revision) {
            return Ok(());
        }
        *seen = (state.process_id, revision);
        let Some(hash) = state.node.store_hash(revision) else { return Ok(()) };
        let (machine, at, hash) = (state.machine, hash.compact_revision, hash.hash);
        let known = self.known.entry((revision, at));
        let (known, who) = known.or_insert_with(|| (hash, machine.into()));
        ensure(*known == hash, "equal_hash_at_equal_revision", || {
            format!("at revision {revision} {machine} has hash {hash:08x}, {who} had {known:08x}")
        })
    }
}
