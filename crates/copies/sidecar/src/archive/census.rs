//! Finds out during a restore whether the result has keys, and which leases they need. The keys of
//! locks and elections do not count as keys: clients create them just by reconnecting.

use std::collections::{BTreeMap, BTreeSet};

use anyhow::Result;
use api::Message as _;
use api::history::{GrantedLease, HistoryRow};
use api::kv::KeyValue;
use async_trait::async_trait;
use units::progress::Amount;

use super::compare::hash_of;
use super::rebuild::Sink;

/// The number of keys that a collection tracks, which take about a megabyte.
const SAMPLE_KEYS: usize = 50_000;
/// The time to live of a lease that the archive lacks, in seconds.
const MISSING_TTL: i64 = 10;

/// Passes rows on to a sink, and counts them on the way.
pub(super) struct Census<'a> {
    sink: &'a mut dyn Sink,
    pub(super) count: Count,
}

#[derive(Default)]
pub(super) struct Count {
    /// The smallest hashes of the keys that exist.
    sample: BTreeSet<u64>,
    /// Whether some keys did not fit in the sample.
    is_partial: bool,
    /// The number of revisions that have changed locks and elections, before any other change.
    lock_revisions: i64,
    has_put: bool,
    /// The lease of each key that exists and has one, by the hash of the key.
    leases: BTreeMap<u64, i64>,
    /// The leases of the keys that did not fit in `leases`. Some may have no key any more.
    other_leases: BTreeSet<i64>,
}

impl Count {
    /// Whether the history up to `revision` is known to have no put. Compaction may hide one.
    pub(super) fn is_blank(&self, revision: i64) -> bool {
        !self.has_put && revision <= 1 + self.lock_revisions
    }

    /// Describes a result that is not known to have a key.
    pub(super) fn lack(&self) -> Option<&'static str> {
        let lack = if self.is_partial { "has lost all or nearly all keys" } else { "has no keys" };
        self.sample.is_empty().then_some(lack)
    }

    /// Adds the missing leases of keys, which would never expire without them. The archive lacks a
    /// lease that began and ended between two uploads, so its deadline is in the past.
    pub(super) fn complete_leases(&self, leases: &mut Vec<GrantedLease>) {
        let mut missing: BTreeSet<i64> = self.leases.values().copied().collect();
        missing.extend(&self.other_leases);
        for lease in &*leases {
            missing.remove(&lease.id);
        }
        let ended = |id| GrantedLease { id, ttl: MISSING_TTL, deadline_ms: 1 };
        leases.extend(missing.into_iter().map(ended));
    }

    fn add(&mut self, row: &HistoryRow) {
        let pair = KeyValue::decode(row.value.clone()).unwrap_or_default();
        let revision = mvcc::history::decode_row_key(&row.key).map_or(0, |at| at.main);
        let key = hash_of(&pair.key);
        self.leases.remove(&key);
        if pair.lease != 0 && self.leases.len() < SAMPLE_KEYS {
            self.leases.insert(key, pair.lease);
        } else if pair.lease != 0 {
            self.other_leases.insert(pair.lease);
        }
        // Version 0 marks a deletion.
        if pair.version == 0 {
            self.sample.remove(&key);
        } else if pair.lease == 0 || !pair.key.ends_with(format!("/{:x}", pair.lease).as_bytes()) {
            self.has_put = true;
            self.sample.insert(key);
        }
        if self.sample.len() > SAMPLE_KEYS {
            self.sample.pop_last();
            self.is_partial = true;
        }
        // The first change has the revision 2.
        if !self.has_put && revision == 2 + self.lock_revisions {
            self.lock_revisions += 1;
        }
    }
}

impl<'a> Census<'a> {
    pub(super) fn new(sink: &'a mut dyn Sink) -> Self {
        Self { sink, count: Count::default() }
    }
}

#[async_trait]
impl Sink for Census<'_> {
    fn restart(&mut self) -> Result<()> {
        self.count = Count::default();
        self.sink.restart()
    }

    fn add(&mut self, rows: Vec<HistoryRow>) -> Result<()> {
        for row in &rows {
            self.count.add(row);
        }
        self.sink.add(rows)
    }

    async fn drain(&mut self) -> Result<()> {
        self.sink.drain().await
    }

    fn progress(&mut self, amount: Amount) {
        self.sink.progress(amount);
    }
}
