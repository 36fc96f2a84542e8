//! Reads of ranges: the keys of a range at one revision, sorted, up to a limit.

use std::cmp::Ordering;

use api::Bytes;
use api::kv::{KeyValue, RangeRequest, RangeResponse, SortOrder, SortTarget};
use api::{Error, Result, limits};

use crate::budget::Budget;
use crate::key_range::KeyRange;
use crate::store::{Store, header};

impl Store {
    /// Reads keys, at the current revision or an older one.
    pub fn range(&self, request: &RangeRequest) -> Result<RangeResponse> {
        let mut cursor = RangeCursor::new(self, request.clone())?;
        cursor.read_more(self, &mut Budget::unlimited())?;
        Ok(cursor.finish())
    }
}

/// A range request that is executed in several steps. It sees the state at one revision, whatever
/// is written meanwhile.
#[derive(Clone, Debug)]
pub struct RangeCursor {
    request: RangeRequest,
    /// The revision to read at.
    at: i64,
    /// The store's revision when the read began.
    current: i64,
    /// The keys that are still to be read or counted; `None` once there are none.
    range: Option<KeyRange>,
    /// The number of pairs to fetch. Later keys are only counted.
    fetch_limit: usize,
    kvs: Vec<KeyValue>,
    count: i64,
    /// The size of the pairs so far, estimated.
    bytes: usize,
    /// A partial response ends once its pairs have this many bytes.
    part_bytes: usize,
    /// The key at which the next part begins.
    next: Bytes,
}

/// Bytes that a pair takes in an answer besides key and value, estimated.
const PAIR_BYTES: usize = 32;

impl RangeCursor {
    /// Begins to read the whole range.
    pub fn new(store: &Store, request: RangeRequest) -> Result<Self> {
        Self::at(store, request, store.revision)
    }

    /// Begins to read the first part of a range, of about a megabyte.
    /// [`take_next`](Self::take_next) returns the key at which the next part begins.
    pub fn part(store: &Store, request: RangeRequest) -> Result<Self> {
        Ok(Self { part_bytes: limits::PIECE_BYTES, ..Self::new(store, request)? })
    }

    /// Begins to read with `current` as the newest revision. In a transaction that has already
    /// written, `current` is one above the store's revision.
    pub(crate) fn at(store: &Store, request: RangeRequest, current: i64) -> Result<Self> {
        let at = match request.revision {
            ..=0 => current,
            future if future > current => return Err(Error::FutureRev),
            past if past < store.compact_revision => return Err(Error::Compacted),
            past => past,
        };
        let range = Some(KeyRange::new(&request.key, &request.range_end));
        let fetch_limit = if request.count_only { 0 } else { rows_to_fetch(&request) };
        Ok(Self {
            request,
            at,
            current,
            range,
            fetch_limit,
            kvs: Vec::new(),
            count: 0,
            bytes: 0,
            part_bytes: usize::MAX,
            next: Bytes::new(),
        })
    }

    /// Continues as far as the budget allows. Returns the answer once there are no more keys.
    ///
    /// # Errors
    /// [`Error::Compacted`] if the requested revision was compacted meanwhile. A request without a
    /// revision restarts at the current revision instead.
    pub fn step(&mut self, store: &Store, budget: &mut Budget) -> Result<Option<RangeResponse>> {
        if self.is_compacted(store) {
            let part_bytes = self.part_bytes;
            *self = Self { part_bytes, ..Self::new(store, self.request.clone())? };
        }
        Ok(self.read_more(store, budget)?.then(|| self.finish()))
    }

    /// The estimated size of the pairs that were read so far.
    pub fn bytes(&self) -> usize {
        self.bytes
    }

    /// The key at which the next part begins; empty if there is none.
    pub fn take_next(&mut self) -> Bytes {
        std::mem::take(&mut self.next)
    }

    /// Whether the revision to read at was compacted since the read began.
    pub(crate) fn is_compacted(&self, store: &Store) -> bool {
        self.at < store.compact_revision
    }

    /// Continues as far as the budget allows. Returns true once there are no more keys.
    pub(crate) fn read_more(&mut self, store: &Store, budget: &mut Budget) -> Result<bool> {
        self.fetch_more(store, budget)?;
        if self.kvs.len() >= self.fetch_limit
            && let Some(range) = self.range.take()
        {
            let (count, rest) = store.count(range, self.at, budget)?;
            (self.count, self.range) = (self.count + count, rest);
        }
        Ok(self.range.is_none())
    }

    fn fetch_more(&mut self, store: &Store, budget: &mut Budget) -> Result<()> {
        let Some(range) = self.range.take_if(|_| self.kvs.len() < self.fetch_limit) else {
            return Ok(());
        };
        for item in store.keys(&range, self.at) {
            let (key, version) = item?;
            if budget.is_spent() || self.kvs.len() >= self.fetch_limit {
                self.range = Some(range.starting_at(key));
                return Ok(());
            }
            let mut bytes = 0;
            if let Some(version) = version {
                // End the part once it is full, unless the limit is reached too: the last part has
                // to go on and count the keys beyond the limit.
                if self.bytes >= self.part_bytes && self.kvs.len() + 1 < self.fetch_limit {
                    self.next = key;
                    return Ok(());
                }
                self.count += 1;
                // `keys_only` reads the row, too, because the index does not have the lease.
                let mut kv = store.row_zero_copy(version)?;
                bytes = kv.key.len() + kv.value.len();
                if !self.needs_values() {
                    // Take the key from the index: the row's own would keep its value in memory.
                    (kv.key, kv.value) = (key, Bytes::new());
                }
                self.bytes += kv.key.len() + kv.value.len() + PAIR_BYTES;
                self.kvs.push(kv);
            }
            budget.spend(bytes);
        }
        Ok(())
    }

    /// Whether values are needed for the answer, or to sort it.
    fn needs_values(&self) -> bool {
        !self.request.keys_only || self.request.sort_target() == SortTarget::Value
    }

    pub(crate) fn finish(&mut self) -> RangeResponse {
        let request = &self.request;
        let mut kvs = std::mem::take(&mut self.kvs);
        kvs.retain(|kv| matches_revision_filters(request, kv));
        sort(request, &mut kvs);
        let more = truncate_to_limit(request.limit, &mut kvs);
        if request.keys_only {
            kvs.iter_mut().for_each(|kv| kv.value.clear());
        }
        RangeResponse { header: header(self.current), kvs, more, count: self.count }
    }
}

/// The number of pairs to fetch: `limit + 1`, which shows whether there are more. With filters, or
/// in another order than that of the keys, all pairs are needed: the limit applies afterwards.
fn rows_to_fetch(request: &RangeRequest) -> usize {
    let by_key =
        request.sort_target() == SortTarget::Key && request.sort_order() != SortOrder::Descend;
    if request.limit <= 0 || !by_key || has_revision_filters(request) {
        return usize::MAX;
    }
    usize::try_from(request.limit).unwrap_or(usize::MAX).saturating_add(1)
}

pub(crate) fn has_revision_filters(request: &RangeRequest) -> bool {
    request.min_mod_revision != 0
        || request.max_mod_revision != 0
        || request.min_create_revision != 0
        || request.max_create_revision != 0
}

fn matches_revision_filters(request: &RangeRequest, kv: &KeyValue) -> bool {
    let within =
        |revision, min, max| (min == 0 || revision >= min) && (max == 0 || revision <= max);
    within(kv.mod_revision, request.min_mod_revision, request.max_mod_revision)
        && within(kv.create_revision, request.min_create_revision, request.max_create_revision)
}

/// Sorts pairs, which come in the order of keys. The sort is stable in both directions: ties keep
/// that order.
fn sort(request: &RangeRequest, kvs: &mut [KeyValue]) {
    let descend = request.sort_order() == SortOrder::Descend;
    let compare: fn(&KeyValue, &KeyValue) -> Ordering = match request.sort_target() {
        SortTarget::Key if descend => return kvs.reverse(),
        SortTarget::Key => return,
        SortTarget::Version => |a, b| a.version.cmp(&b.version),
        SortTarget::Create => |a, b| a.create_revision.cmp(&b.create_revision),
        SortTarget::Mod => |a, b| a.mod_revision.cmp(&b.mod_revision),
        SortTarget::Value => |a, b| a.value.cmp(&b.value),
    };
    kvs.sort_by(|a, b| if descend { compare(b, a) } else { compare(a, b) });
}

/// Truncates the pairs to the limit. Returns whether there were more.
fn truncate_to_limit(limit: i64, kvs: &mut Vec<KeyValue>) -> bool {
    let limit = match usize::try_from(limit) {
        Ok(limit) if limit > 0 => limit,
        _ => return false,
    };
    let more = kvs.len() > limit;
    kvs.truncate(limit);
    more
}
