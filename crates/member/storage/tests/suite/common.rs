//! A model of the write-ahead log, which computes the state after any number of appended batches.

use std::collections::BTreeMap;

use bytes::Bytes;
use wal::{Batch, Record, Recovered};

/// The values of the slots (numbered values beside the entries), and the entries with their
/// indexes.
pub(crate) type State = (BTreeMap<u8, Bytes>, Vec<(u64, Bytes)>);

/// A record whose index is given relative to the end of the log. The model computes the absolute
/// index: an `Append` with `back` > 0 overwrites that many entries.
#[derive(Clone, Debug)]
pub(crate) enum Draft {
    Append {
        back: u64,
        bytes: usize,
        fill: u8,
    },
    Set {
        slot: u8,
        bytes: usize,
        fill: u8,
    },
    /// Cuts off all entries except for the `keep` newest ones.
    Cut {
        keep: u64,
    },
    /// Removes all entries. The next index moves down by `back` and up by `beyond`.
    Reset {
        back: u64,
        beyond: u64,
    },
}

/// All batches that were appended, in order.
#[derive(Clone, Debug, Default)]
pub(crate) struct Model {
    pub(crate) batches: Vec<Batch>,
}

impl Model {
    /// The next batch, made of `drafts`.
    pub(crate) fn next_batch(&self, drafts: &[Draft]) -> Batch {
        let (_, mut first, mut next) = self.replay(self.batches.len());
        let records = drafts.iter().map(|draft| match *draft {
            Draft::Append { back, bytes, fill } => {
                let index = next.saturating_sub(back).max(first).max(1);
                (first, next) = (first.max(1), index + 1);
                Record::Append { index, payload: Bytes::from(vec![fill; bytes]) }
            }
            Draft::Set { slot, bytes, fill } => {
                Record::Set { slot, value: Bytes::from(vec![fill; bytes]) }
            }
            Draft::Cut { keep } => {
                first = next.saturating_sub(keep).max(first).max(1);
                Record::Cut { index: first }
            }
            Draft::Reset { back, beyond } => {
                first = (next.saturating_sub(back) + beyond).max(first).max(1);
                next = first;
                Record::Reset { index: first }
            }
        });
        Batch { number: self.batches.len() as u64 + 1, records: records.collect() }
    }

    /// The result of the first `count` batches, computed without the log's code: the state, the
    /// first index, and the next index.
    fn replay(&self, count: usize) -> (State, u64, u64) {
        let mut slots = BTreeMap::new();
        let mut entries = BTreeMap::new();
        let mut first = 0;
        let mut next = 1;
        for record in self.batches[..count].iter().flat_map(|batch| &batch.records) {
            match record {
                Record::Append { index, payload } => {
                    entries.split_off(index);
                    entries.insert(*index, payload.clone());
                    (first, next) = (first.max(1), index + 1);
                }
                Record::Set { slot, value } => {
                    slots.insert(*slot, value.clone());
                }
                Record::Cut { index } => {
                    entries = entries.split_off(index);
                    first = *index;
                }
                Record::Reset { index } => {
                    entries.clear();
                    (first, next) = (*index, *index);
                }
            }
        }
        ((slots, entries.into_iter().collect()), first, next)
    }

    /// The state after the first `count` batches.
    pub(crate) fn state(&self, count: usize) -> State {
        self.replay(count).0
    }

    /// The number of batches in `recovered`. Panics if its contents are not a prefix of the
    /// model's.
    pub(crate) fn prefix(&self, recovered: &Recovered) -> usize {
        let count = usize::try_from(recovered.next - 1).expect("a small number");
        assert!(count <= self.batches.len(), "batch {count} was never written");
        let (slots, entries) = self.state(count);
        assert!(recovered.slots.iter().eq(&slots));
        assert_eq!(recovered.entries, entries);
        count
    }
}
