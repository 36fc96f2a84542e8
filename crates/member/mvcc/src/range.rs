//! Reads of ranges: the keys of a range at one revision, sorted, up to a limit.
//!
//! ```text
//!  ascending by key    scan the index, and fetch rows up to the limit; count the rest
//!  descending by key   rank and fetch one bucket of keys at a time, from the last; count the rest
//!  any other order     rank all keys of the range, then fetch the rows of the first
//! ```
//!
//! Filters and ranks need only the index. So only a sort by value reads rows that are not in the
//! answer.

use api::Bytes;
use api::kv::{KeyValue, RangeRequest, RangeResponse, SortOrder, SortTarget};
use api::{Error, Result, limits};

use crate::budget::Budget;
use crate::encode;
use crate::key_range::KeyRange;
use crate::key_version::KeyVersion;
use crate::ranking::Ranking;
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
    /// The keys that are being scanned or counted; `None` once there are none.
    range: Option<KeyRange>,
    /// In descending order of keys: the keys before `range`, which are read after it.
    earlier: Option<KeyRange>,
    /// The most pairs in the answer.
    limit: usize,
    /// The scanned keys that may be in the answer, if that is not in the order of the index.
    ranking: Option<Ranking>,
    kvs: Vec<KeyValue>,
    /// The position in `kvs` from which the pairs are in reverse order, as a ranking returns them.
    reversed_from: usize,
    count: i64,
    /// Whether a pair beyond the limit was found. Further keys are only counted.
    more: bool,
    /// The size of `kvs`, estimated; `usize::MAX` if the ranking has found the answer too large.
    bytes: usize,
    max_bytes: usize,
    /// For a partial response: the bytes of pairs that it can still take.
    part_room: Option<usize>,
    /// The key at which the next part begins.
    next: Bytes,
}

/// Bytes that a pair takes in an answer besides key and value, estimated.
pub(crate) const PAIR_BYTES: usize = 32;

/// The fewest pairs that are worth reading on several threads.
const PARALLEL_PAIRS_MIN: usize = 64;

impl RangeCursor {
    /// Begins to read the whole range.
    pub fn new(store: &Store, request: RangeRequest) -> Result<Self> {
        Self::at(store, request, store.revision)
    }

    /// Begins to read the first part of a range, of about a megabyte.
    /// [`take_next`](Self::take_next) returns the key at which the next part begins.
    pub fn part(store: &Store, request: RangeRequest) -> Result<Self> {
        Ok(Self { part_room: Some(limits::PIECE_BYTES), ..Self::new(store, request)? })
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
        let range = KeyRange::new(&request.key, &request.range_end);
        let limit = usize::try_from(request.limit).ok().filter(|limit| *limit > 0);
        let limit = limit.unwrap_or(usize::MAX);
        let mut cursor = Self {
            ranking: Ranking::new(&request, limit),
            request,
            at,
            current,
            range: None,
            earlier: None,
            limit,
            kvs: Vec::new(),
            reversed_from: 0,
            count: 0,
            more: false,
            bytes: 0,
            max_bytes: usize::MAX,
            part_room: None,
            next: Bytes::new(),
        };
        cursor.enter(store, range);
        Ok(cursor)
    }

    /// Limits the keys and values of the answer, and with them the memory of the read.
    #[must_use]
    pub fn with_answer_limit(self, max_bytes: usize) -> Self {
        Self { max_bytes, ..self }
    }

    /// Continues as far as the budget allows. Returns the answer once there are no more keys.
    ///
    /// # Errors
    /// [`Error::Compacted`] if the requested revision was compacted meanwhile. A request without a
    /// revision restarts at the current revision instead. [`Error::Invalid`] if the answer exceeds
    /// its [limit](Self::with_answer_limit).
    pub fn step(&mut self, store: &Store, budget: &mut Budget) -> Result<Option<RangeResponse>> {
        if self.is_compacted(store) {
            let begin = if self.part_room.is_some() { Self::part } else { Self::new };
            *self = begin(store, self.request.clone())?.with_answer_limit(self.max_bytes);
        }
        let is_done = self.read_more(store, budget)?;
        check_answer(self.bytes, self.max_bytes)?;
        Ok(is_done.then(|| self.finish()))
    }

    /// The request that this cursor answers.
    pub fn request(&self) -> &RangeRequest {
        &self.request
    }

    /// The least size that the answer will have, estimated.
    pub(crate) fn bytes(&self) -> usize {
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

    /// Continues as far as the budget allows. Returns true once there are no more keys. A read
    /// whose [size](Self::bytes) exceeds its limit may never get there: the caller must end it.
    pub(crate) fn read_more(&mut self, store: &Store, budget: &mut Budget) -> Result<bool> {
        loop {
            if !self.only_counts() && self.settle(store, budget)? {
                self.scan(store, budget)?;
            }
            if self.only_counts()
                && let Some(range) = self.range.take()
            {
                let (count, rest) = store.count(range, self.at, budget)?;
                (self.count, self.range) = (self.count + count, rest);
            }
            if self.range.is_some() || !self.fetch_ranked(store, budget)? {
                return Ok(false);
            }
            let Some(earlier) = self.earlier.take() else { return Ok(true) };
            self.enter(store, earlier);
            // Charge for the bucket itself, in case it is empty.
            budget.spend(0);
            if budget.is_spent() {
                return Ok(false);
            }
        }
    }

    pub(crate) fn finish(&mut self) -> RangeResponse {
        let kvs = std::mem::take(&mut self.kvs);
        RangeResponse { header: header(self.current), kvs, more: self.more, count: self.count }
    }

    fn only_counts(&self) -> bool {
        self.more || self.request.count_only
    }

    /// The size that the answer can still take.
    fn room(&self) -> usize {
        self.max_bytes.saturating_sub(self.bytes)
    }

    /// Sets the keys to read next. The index is read only forwards, so a descending read takes the
    /// last bucket of the key counts, which has a few hundred keys.
    fn enter(&mut self, store: &Store, range: KeyRange) {
        let goes_backwards = self.request.sort_target() == SortTarget::Key
            && self.request.sort_order() == SortOrder::Descend
            && !self.only_counts();
        let split = goes_backwards.then(|| store.counts.split_off_last(&range)).flatten();
        (self.earlier, self.range) = match split {
            Some((earlier, last)) => (Some(earlier), Some(last)),
            None => (None, Some(range)),
        };
    }

    /// Visits the keys of `range`, until the budget is spent or the rest only has to be counted.
    fn scan(&mut self, store: &Store, budget: &mut Budget) -> Result<()> {
        let Some(range) = self.range.take() else { return Ok(()) };
        let mut keys = store.keys(&range, self.at);
        let (count, bytes) = self.parallel_share(store, budget);
        let ahead = keys.by_ref().take(count).collect::<Result<Vec<_>>>()?;
        let live = ahead.iter().filter_map(|(_, version)| Some((version.as_ref()?.at, None)));
        let mut rows: Vec<_> = live.collect();
        store.base.iter().for_each(|base| base.rows_in_parallel(&mut rows, bytes));
        let mut rows = rows.into_iter().peekable();
        for item in ahead.into_iter().map(Ok).chain(keys) {
            let (key, version) = item?;
            let row = version.and_then(|version| rows.next_if(|(at, _)| *at == version.at)?.1);
            if !self.settle(store, budget)? || budget.is_spent() || self.more {
                self.range = Some(range.starting_at(key));
                return Ok(());
            }
            // End a part once it is full, unless the limit is reached too: the last part has to go
            // on and count the keys beyond the limit.
            if version.is_some() && self.part_room == Some(0) && self.kvs.len() < self.limit {
                self.next = key;
                return Ok(());
            }
            self.count += i64::from(version.is_some());
            match version.filter(|version| matches_revision_filters(&self.request, *version)) {
                None => budget.spend(0),
                Some(version) if self.ranking.is_some() => {
                    self.rank(key, version, store, budget)?;
                }
                Some(version) if self.kvs.len() < self.limit => {
                    let bytes = self.fetch((key, version, row), store, budget)?;
                    self.fill_part(bytes);
                }
                Some(_) => {
                    self.more = true;
                    budget.spend(0);
                }
            }
        }
        Ok(())
    }

    /// The next keys whose rows are read on several threads, and the bytes of these rows. There are
    /// none in a read's first turn, which shows the size of its pairs.
    fn parallel_share(&self, store: &Store, budget: &Budget) -> (usize, usize) {
        let fetches_all = self.ranking.is_none() && !has_revision_filters(&self.request);
        let is_parallel = store.base().is_some_and(|base| base.reads_in_parallel());
        if self.kvs.is_empty() || !fetches_all || self.request.keys_only || !is_parallel {
            return (0, 0);
        }
        let (pairs, bytes) = budget.remaining(self.bytes / self.kvs.len());
        let pairs = pairs.min(self.limit - self.kvs.len());
        (if pairs < PARALLEL_PAIRS_MIN { 0 } else { pairs }, bytes)
    }

    fn fill_part(&mut self, bytes: usize) {
        self.part_room = self.part_room.map(|room| room.saturating_sub(bytes));
    }

    /// Offers a key to the ranking.
    fn rank(
        &mut self,
        key: Bytes,
        version: KeyVersion,
        store: &Store,
        budget: &mut Budget,
    ) -> Result<()> {
        // Each part is sorted by itself, and ends by the size of the pairs that it has scanned.
        let needs_value = self.request.sort_target() == SortTarget::Value
            || self.part_room.is_some() && !self.request.keys_only;
        let value = if needs_value { store.row(version)?.value } else { Bytes::new() };
        budget.spend(key.len() + value.len());
        self.fill_part(key.len() + value.len() + PAIR_BYTES);
        let room = self.room();
        let Some(ranking) = &mut self.ranking else { return Ok(()) };
        ranking.offer((key, version, value), room, store, budget)
    }

    /// Settles the ranking, if there is one. Returns false if the budget was spent first, or if the
    /// answer is too large.
    fn settle(&mut self, store: &Store, budget: &mut Budget) -> Result<bool> {
        let room = self.room();
        let Some(ranking) = &mut self.ranking else { return Ok(true) };
        let is_settled = ranking.settle(room, store, budget)?;
        // Later keys can displace large ones, but that helps only if `limit` small pairs fit.
        if ranking.overflows() && self.limit.saturating_mul(PAIR_BYTES) > self.max_bytes {
            self.bytes = usize::MAX;
            return Ok(false);
        }
        Ok(is_settled)
    }

    /// Moves the keys of the ranking into the answer. Returns true once all are there.
    fn fetch_ranked(&mut self, store: &Store, budget: &mut Budget) -> Result<bool> {
        while self.settle(store, budget)? {
            let Some(ranking) = &mut self.ranking else { return Ok(true) };
            if ranking.overflows() {
                self.bytes = usize::MAX;
                break;
            }
            if budget.is_spent() && !ranking.is_empty() {
                break;
            }
            let Some((key, version)) = ranking.take_last() else {
                self.more = ranking.has_more();
                self.kvs[self.reversed_from..].reverse();
                self.reversed_from = self.kvs.len();
                return Ok(true);
            };
            self.fetch((key, version, None), store, budget)?;
        }
        Ok(false)
    }

    /// Adds a pair to the answer, and reads its row unless that is given. Returns its size.
    fn fetch(
        &mut self,
        (key, version, row): (Bytes, KeyVersion, Option<Bytes>),
        store: &Store,
        budget: &mut Budget,
    ) -> Result<usize> {
        // `keys_only` reads the row, too, because the index does not have the lease.
        let mut kv = match row {
            Some(row) => encode::read_row(version.at, row)?,
            None => store.row_zero_copy(version)?,
        };
        budget.spend(kv.key.len() + kv.value.len());
        if self.request.keys_only {
            // Take the key from the index: the row's own would keep its value in memory.
            (kv.key, kv.value) = (key, Bytes::new());
        }
        let bytes = kv.key.len() + kv.value.len() + PAIR_BYTES;
        self.bytes = self.bytes.saturating_add(bytes);
        self.kvs.push(kv);
        Ok(bytes)
    }
}

/// Refuses an answer of more than `max_bytes`.
pub(crate) fn check_answer(bytes: usize, max_bytes: usize) -> Result<()> {
    if bytes <= max_bytes {
        return Ok(());
    }
    Err(Error::Invalid(format!(
        "kvorum: this member has no memory to read more than {max_bytes} bytes at once; read in \
         parts, with a limit or list()"
    )))
}

pub(crate) fn has_revision_filters(request: &RangeRequest) -> bool {
    request.min_mod_revision != 0
        || request.max_mod_revision != 0
        || request.min_create_revision != 0
        || request.max_create_revision != 0
}

fn matches_revision_filters(request: &RangeRequest, version: KeyVersion) -> bool {
    let within =
        |revision, min, max| (min == 0 || revision >= min) && (max == 0 || revision <= max);
    within(version.at.main, request.min_mod_revision, request.max_mod_revision)
        && within(version.create, request.min_create_revision, request.max_create_revision)
}
