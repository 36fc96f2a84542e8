//! Selects the first keys of a range in a sort order (top-k), in memory that is bounded by the
//! limit of the request and by the limit of answers, whatever the size of the range.
//!
//! ```text
//!   in the order of the answer:   heap  heap  heap │ cutoff │ never kept …
//!                                  within both limits
//! ```
//!
//! The heap is not the standard library's, because a comparison may have to read two values from
//! the store: it can fail, and it spends the budget.

use std::cmp::Ordering;

use api::kv::{RangeRequest, SortOrder, SortTarget};
use api::{Bytes, Result};

use crate::budget::Budget;
use crate::key_version::KeyVersion;
use crate::range::PAIR_BYTES;
use crate::store::Store;

/// The beginning of a value that is kept if there is no room for all of it. It decides most
/// comparisons.
const HEAD_BYTES: usize = 64;

/// A key that may be in the answer.
#[derive(Clone, Debug)]
struct Candidate {
    key: Bytes,
    version: KeyVersion,
    /// The value in a sort by value, and otherwise empty.
    value: Bytes,
    /// Whether `value` is only the first [`HEAD_BYTES`].
    is_cut: bool,
}

impl Candidate {
    fn whole_value(&self, store: &Store, budget: &mut Budget) -> Result<Bytes> {
        if !self.is_cut {
            return Ok(self.value.clone());
        }
        let value = store.row_zero_copy(self.version)?.value;
        budget.spend(value.len());
        Ok(value)
    }

    fn compare_values(&self, other: &Self, store: &Store, budget: &mut Budget) -> Result<Ordering> {
        let shared = self.value.len().min(other.value.len());
        match self.value[..shared].cmp(&other.value[..shared]) {
            Ordering::Equal if self.is_cut || other.is_cut => {
                Ok(self.whole_value(store, budget)?.cmp(&other.whole_value(store, budget)?))
            }
            order => Ok(order.then(self.value.len().cmp(&other.value.len()))),
        }
    }
}

/// The position of a candidate that is on its way to its place in the heap.
#[derive(Clone, Copy, Debug)]
enum Sift {
    Up(usize),
    Down(usize),
}

/// The first of the keys that were offered. [`Self::settle`] must return true between any two calls
/// of [`Self::offer`] and [`Self::take_last`].
#[derive(Clone, Debug)]
pub(crate) struct Ranking {
    target: SortTarget,
    descends: bool,
    keys_only: bool,
    /// The number of keys that the answer can still take.
    limit: usize,
    /// A binary heap whose root is last in the answer.
    heap: Vec<Candidate>,
    sift: Option<Sift>,
    /// The first key that was dropped. Invariant: all of `heap` precedes it.
    cutoff: Option<Candidate>,
    /// The size of the pairs in `heap` without their values.
    key_bytes: usize,
    /// The size of the values in `heap`.
    value_bytes: usize,
}

impl Ranking {
    /// The ranking for a request; `None` if its answer is in the order of the index.
    pub(crate) fn new(request: &RangeRequest, limit: usize) -> Option<Self> {
        let target = request.sort_target();
        let descends = request.sort_order() == SortOrder::Descend;
        (descends || target != SortTarget::Key).then(|| Self {
            target,
            descends,
            keys_only: request.keys_only,
            limit,
            heap: Vec::new(),
            sift: None,
            cutoff: None,
            key_bytes: 0,
            value_bytes: 0,
        })
    }

    /// Adds a key, unless it is known not to be among the first. `value` counts only in a sort by
    /// value. `room` is the size that the answer can still take.
    pub(crate) fn offer(
        &mut self,
        (key, version, value): (Bytes, KeyVersion, Bytes),
        room: usize,
        store: &Store,
        budget: &mut Budget,
    ) -> Result<()> {
        debug_assert!(self.sift.is_none(), "the heap is not settled");
        let value = if self.target == SortTarget::Value { value } else { Bytes::new() };
        let mut new = Candidate { key, version, value, is_cut: false };
        if let Some(cutoff) = &self.cutoff
            && self.precedes(cutoff, &new, store, budget)?
        {
            return Ok(());
        }
        // Values that are not part of the answer must not make it too large, so they are cut.
        let has_room = self.value_bytes.saturating_add(new.value.len()) <= room;
        if self.keys_only && !has_room && new.value.len() > HEAD_BYTES {
            (new.value, new.is_cut) = (Bytes::copy_from_slice(&new.value[..HEAD_BYTES]), true);
        }
        self.key_bytes += new.key.len() + PAIR_BYTES;
        self.value_bytes += new.value.len();
        self.sift = Some(Sift::Up(self.heap.len()));
        self.heap.push(new);
        Ok(())
    }

    /// Orders the heap, and drops the last keys while there are too many or they exceed `room`.
    /// Returns false if the budget was spent first.
    pub(crate) fn settle(
        &mut self,
        room: usize,
        store: &Store,
        budget: &mut Budget,
    ) -> Result<bool> {
        loop {
            while let Some(sift) = self.sift {
                if budget.is_spent() {
                    return Ok(false);
                }
                self.sift = self.sift_once(sift, store, budget)?;
            }
            debug_assert!(self.precedes_cutoff(store));
            let bytes = self.key_bytes + if self.keys_only { 0 } else { self.value_bytes };
            if self.heap.len() <= self.limit && bytes <= room {
                return Ok(true);
            }
            self.cutoff = self.pop();
        }
    }

    /// Whether a key was dropped for its size that the limit would let into the answer. Smaller
    /// keys that are offered later can still displace it.
    pub(crate) fn overflows(&self) -> bool {
        self.cutoff.is_some() && self.heap.len() < self.limit
    }

    /// Whether any key was dropped.
    pub(crate) fn has_more(&self) -> bool {
        self.cutoff.is_some()
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.heap.is_empty()
    }

    /// Takes the last of the keys out, for the answer.
    pub(crate) fn take_last(&mut self) -> Option<(Bytes, KeyVersion)> {
        debug_assert!(self.sift.is_none(), "the heap is not settled");
        let last = self.pop()?;
        self.limit -= 1;
        Some((last.key, last.version))
    }

    /// Whether the root of the settled heap precedes the cutoff. Values that are cut would have to
    /// be read from the disk, so they count as in order.
    fn precedes_cutoff(&self, store: &Store) -> bool {
        let Some((root, cutoff)) = self.heap.first().zip(self.cutoff.as_ref()) else { return true };
        root.is_cut
            || cutoff.is_cut
            || self.precedes(cutoff, root, store, &mut Budget::unlimited()) == Ok(false)
    }

    fn pop(&mut self) -> Option<Candidate> {
        let last = (!self.heap.is_empty()).then(|| self.heap.swap_remove(0))?;
        self.key_bytes -= last.key.len() + PAIR_BYTES;
        self.value_bytes -= last.value.len();
        debug_assert!(!self.heap.is_empty() || self.key_bytes + self.value_bytes == 0);
        self.sift = (self.heap.len() > 1).then_some(Sift::Down(0));
        Some(last)
    }

    /// Moves a candidate by one level. Returns `None` if it is in its place.
    fn sift_once(
        &mut self,
        sift: Sift,
        store: &Store,
        budget: &mut Budget,
    ) -> Result<Option<Sift>> {
        let mut precedes =
            |a: usize, b: usize| self.precedes(&self.heap[a], &self.heap[b], store, budget);
        let (parent, child, next) = match sift {
            Sift::Up(0) => return Ok(None),
            Sift::Up(child) => ((child - 1) / 2, child, Sift::Up((child - 1) / 2)),
            Sift::Down(parent) => {
                let left = 2 * parent + 1;
                let right = 2 * parent + 2;
                if left >= self.heap.len() {
                    return Ok(None);
                }
                let is_right = right < self.heap.len() && precedes(left, right)?;
                let child = if is_right { right } else { left };
                (parent, child, Sift::Down(child))
            }
        };
        if !precedes(parent, child)? {
            return Ok(None);
        }
        self.heap.swap(parent, child);
        Ok(Some(next))
    }

    /// Whether `a` is before `b` in the answer. Ties are in ascending order of keys, in both
    /// directions.
    fn precedes(
        &self,
        a: &Candidate,
        b: &Candidate,
        store: &Store,
        budget: &mut Budget,
    ) -> Result<bool> {
        let order = match self.target {
            SortTarget::Key => a.key.cmp(&b.key),
            SortTarget::Version => a.version.version.cmp(&b.version.version),
            SortTarget::Create => a.version.create.cmp(&b.version.create),
            SortTarget::Mod => a.version.at.main.cmp(&b.version.at.main),
            SortTarget::Value => a.compare_values(b, store, budget)?,
        };
        let order = if self.descends { order.reverse() } else { order };
        Ok(order.then_with(|| a.key.cmp(&b.key)).is_lt())
    }
}
