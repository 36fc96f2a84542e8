//! Equal hash at equal revision: if two members have the same revision and the same compact
//! revision, their stores have the same content.
//!
//! Hashing reads the whole store, so it is done only every [`HASH_INTERVAL`] revisions, and for all
//! members at the end of a run. `revisions_only_grow` checks that a store's revision matches its
//! applied entries.

use std::collections::BTreeMap;

use super::{Check, NodeState, ensure};

/// The number of revisions between two hashes.
pub const HASH_INTERVAL: i64 = 16;

/// All hashes so far.
#[derive(Debug, Default)]
pub struct Hashes {
    /// By revision and compact revision: the hash, and the machine that first computed it.
    known: BTreeMap<(i64, i64), (u32, String)>,
    /// By machine: the process id, and the last revision that was hashed.
    seen: BTreeMap<String, (u64, i64)>,
}

impl Hashes {
    /// Fails if the node's store differs from another store at the same revision.
    pub fn check(&mut self, state: &NodeState<'_>) -> Check {
        let revision = state.view.revision / HASH_INTERVAL * HASH_INTERVAL;
        let seen = self.seen.entry(state.machine.into()).or_default();
        if revision == 0 || *seen == (state.process_id, revision) {
            return Ok(());
        }
        *seen = (state.process_id, revision);
        let Some(hash) = state.node.store_hash(revision) else { return Ok(()) };
        let (machine, compact_rev, hash) = (state.machine, hash.compact_revision, hash.hash);
        let known = self.known.entry((revision, compact_rev));
        let (known, other) = known.or_insert_with(|| (hash, machine.into()));
        ensure(*known == hash, "equal_hash_at_equal_revision", || {
            format!("revision {revision}: {machine} has {hash:08x}, {other} had {known:08x}")
        })
    }
}
