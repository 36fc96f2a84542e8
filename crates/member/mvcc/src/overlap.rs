//! Checks that a transaction does not write one key twice. The rules are etcd's, with its quirks:
//!
//! ```text
//!  put k, put k                         refused
//!  put k, delete a range with k         refused, in any order
//!  delete twice                         allowed
//!  [then: put k] [else: put k]          allowed: only one of them runs
//!  [nested: put k], put k               refused
//!  [nested: delete k], [nested: put k]  refused, but allowed in the other order, because etcd
//!                                       checks siblings in order
//!  put k, delete from a key on          allowed: etcd compares the end as if it were the key \0
//! ```

use std::collections::BTreeSet;

use api::kv::{DeleteRangeRequest, RequestOp, TxnRequest};
use api::{Error, Result};

/// Refuses operations that write one key twice on some path.
pub(crate) fn check(ops: &[RequestOp]) -> Result<()> {
    writes(ops).map(|_| ())
}

/// The keys that operations write, on all paths of nested transactions together.
#[derive(Default)]
struct Writes<'a> {
    puts: BTreeSet<&'a [u8]>,
    deletes: Deletes<'a>,
}

fn writes(ops: &[RequestOp]) -> Result<Writes<'_>> {
    let mut all = Writes::default();
    // Collect the deletions first, because a nested put also conflicts with deletions that follow
    // it. Sort them, so that each insertion only appends to the list.
    let deletions = ops.iter().filter_map(|op| match op {
        RequestOp::DeleteRange(delete) => Some(delete),
        _ => None,
    });
    let mut deletions: Vec<&DeleteRangeRequest> = deletions.collect();
    api::sort::by(&mut deletions, |a, b| a.key.cmp(&b.key));
    for delete in deletions {
        all.deletes.insert(&delete.key, &delete.range_end);
    }
    for op in ops {
        if let RequestOp::Txn(txn) = op {
            all.add_nested(txn)?;
        }
    }
    for op in ops {
        if let RequestOp::Put(put) = op
            && (!all.puts.insert(put.key.as_ref()) || all.deletes.contains(&put.key))
        {
            return Err(Error::DuplicateKey);
        }
    }
    Ok(all)
}

impl<'a> Writes<'a> {
    fn add_nested(&mut self, txn: &'a TxnRequest) -> Result<()> {
        let success = writes(&txn.success)?;
        let failure = writes(&txn.failure)?;
        let mut puts = success.puts;
        puts.extend(failure.puts);
        for key in puts {
            if !self.puts.insert(key) || self.deletes.contains(key) {
                return Err(Error::DuplicateKey);
            }
        }
        self.deletes.extend(success.deletes);
        self.deletes.extend(failure.deletes);
        Ok(())
    }
}

/// Deleted ranges, merged, so that a key is looked up in one step.
///
/// Invariant: the ranges are in the order of their starts, start < end, and no two of them touch.
#[derive(Default)]
struct Deletes<'a>(Vec<(&'a [u8], End<'a>)>);

/// Where a deleted range ends.
#[derive(Clone, Copy, PartialEq, Eq)]
enum End<'a> {
    /// The range is this single key.
    Single(&'a [u8]),
    /// The range ends before this key.
    Before(&'a [u8]),
}

impl<'a> End<'a> {
    /// True if `key` lies before the end.
    fn is_after(self, key: &[u8]) -> bool {
        match self {
            End::Single(only) => key <= only,
            End::Before(end) => key < end,
        }
    }

    /// The later of two ends.
    fn max(self, other: Self) -> Self {
        let is_self_later = match other {
            End::Single(only) => self.is_after(only),
            End::Before(end) => match self {
                End::Before(own_end) => own_end >= end,
                End::Single(only) => only >= end,
            },
        };
        if is_self_later { self } else { other }
    }
}

impl<'a> Deletes<'a> {
    fn insert(&mut self, key: &'a [u8], range_end: &'a [u8]) {
        match range_end {
            [] => self.merge(key, End::Single(key)),
            end if key < end => self.merge(key, End::Before(end)),
            // Ignore an empty range. That includes "to the end of all keys", because etcd compares
            // the end marker `\0` as an ordinary key.
            _ => {}
        }
    }

    fn extend(&mut self, other: Self) {
        for (start, end) in other.0 {
            self.merge(start, end);
        }
    }

    fn merge(&mut self, mut start: &'a [u8], mut end: End<'a>) {
        if let Some((covering_start, covering_end)) = self.covering(start) {
            start = covering_start;
            end = end.max(covering_end);
        }
        let first = self.0.partition_point(|(other, _)| *other < start);
        let mut last = first;
        while let Some((next, next_end)) = self.0.get(last)
            && end.is_after(next)
        {
            end = end.max(*next_end);
            last += 1;
        }
        self.0.splice(first..last, [(start, end)]);
        debug_assert!(
            self.0[first.saturating_sub(1)..]
                .iter()
                .take(3)
                .is_sorted_by(|a, b| !a.1.is_after(b.0))
        );
    }

    /// The deleted range that holds `key`.
    fn covering(&self, key: &[u8]) -> Option<(&'a [u8], End<'a>)> {
        let count = self.0.partition_point(|(start, _)| *start <= key);
        let (start, end) = *self.0[..count].last()?;
        end.is_after(key).then_some((start, end))
    }

    fn contains(&self, key: &[u8]) -> bool {
        self.covering(key).is_some()
    }
}
