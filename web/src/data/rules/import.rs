//! Imports the keys of a file: groups them in transactions, and checks the answers.
//!
//! In a new cluster, each transaction puts its keys only if none of them exists. They may exist
//! already if an answer was lost or the import was interrupted. This is fine if they have the same
//! values as in the file.

use api::Bytes;
use api::kv::{
    Compare, CompareResult, PutRequest, RangeRequest, RequestOp, ResponseOp, TargetUnion,
    TxnRequest, TxnResponse,
};
use api::limits::{REQUEST_BYTES, TXN_OPS};

use crate::shared::rules::{bytes, text};

/// The size limit for the keys and values of one transaction. A larger pair is sent on its own.
const BATCH_BYTES: usize = REQUEST_BYTES / 2;

/// A key and its value.
pub type Pair = (Bytes, Bytes);

/// Buffers pairs, and splits them into batches that fit into a transaction.
#[derive(Default)]
pub struct Batcher(Vec<Pair>);

impl Batcher {
    /// Adds pairs.
    pub fn push(&mut self, pairs: Vec<Pair>) {
        self.0.extend(pairs);
    }

    /// The pairs of the next transaction. Only full batches are returned, unless `flush` is set.
    pub fn next(&mut self, flush: bool) -> Option<Vec<Pair>> {
        let count = batch_len(self.0.iter().map(|(key, value)| key.len() + value.len()));
        let full = count == TXN_OPS || count < self.0.len();
        match self.0.is_empty() {
            false if full || flush => Some(self.0.drain(..count.max(1)).collect()),
            _ => None,
        }
    }
}

/// The number of changes that fit into one transaction, from their sizes; 0 if the first one needs
/// a transaction of its own.
pub fn batch_len(sizes: impl Iterator<Item = usize>) -> usize {
    let mut sum = 0;
    let fits = |size: &usize| {
        sum += size;
        sum <= BATCH_BYTES
    };
    sizes.take(TXN_OPS).take_while(fits).count()
}

/// The keys of the cluster that an import may overwrite.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Replaces {
    /// No key.
    Nothing,
    /// The keys that existed at this revision, at which the preview has looked for them.
    KeysAt(i64),
    /// Any key. The user may not read, and was told that it is unknown which keys exist.
    AnyKey,
}

/// A transaction that puts the pairs if it may replace all their keys that exist, and otherwise
/// reads the keys.
pub fn txn(pairs: &[Pair], replaces: Replaces) -> TxnRequest {
    let guard = |(key, _): &Pair| {
        let (result, operand) = match replaces {
            Replaces::Nothing => (CompareResult::Equal, TargetUnion::Version(0)),
            Replaces::KeysAt(at) => (CompareResult::Less, TargetUnion::CreateRevision(at + 1)),
            Replaces::AnyKey => return None,
        };
        Some(Compare::new(key.clone(), result, operand))
    };
    let put = |(key, value): &Pair| {
        let (key, value) = (key.clone(), value.clone());
        RequestOp::Put(PutRequest { key, value, ..PutRequest::default() })
    };
    let read = |(key, _): &Pair| {
        RequestOp::Range(RangeRequest { key: key.clone(), ..RangeRequest::default() })
    };
    TxnRequest {
        compare: pairs.iter().filter_map(guard).collect(),
        success: pairs.iter().map(put).collect(),
        failure: pairs.iter().map(read).collect(),
    }
}

/// Checks the answer to a [`txn`]: the cluster must now have the pairs. The error is for the user.
pub fn check_imported(pairs: &[Pair], answer: &TxnResponse) -> Result<(), String> {
    if answer.succeeded {
        return Ok(());
    }
    let differing = pairs.iter().zip(&answer.responses).filter_map(|((key, value), found)| {
        let ResponseOp::Range(found) = found else { return None };
        let stored = found.kvs.first();
        (stored.map(|kv| &kv.value) != Some(value)).then_some((key, stored))
    });
    // The key that was created last is one that has failed the transaction.
    let newest = differing.max_by_key(|(_, stored)| stored.map(|kv| kv.create_revision));
    let Some((key, stored)) = newest else { return Ok(()) };
    let name = text::short(&bytes::readable_key(key).text);
    let how = if stored.is_some() { "has another value" } else { "was deleted" };
    Err(format!("Another client is changing this cluster: “{name}” {how}."))
}

/// The keys of a file that the cluster has already.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Overwritten {
    /// The number of these keys.
    pub count: u64,
    /// The revision at which the search has begun.
    pub revision: Option<i64>,
    has_lease: bool,
    first: Vec<Bytes>,
}

impl Overwritten {
    /// The number of keys that are named.
    const NAMED: usize = 20;

    /// A transaction that finds out which of the keys exist.
    pub fn txn(pairs: &[Pair]) -> TxnRequest {
        let read = |(key, _): &Pair| {
            RequestOp::Range(RangeRequest { key: key.clone(), keys_only: true, ..<_>::default() })
        };
        TxnRequest { success: pairs.iter().map(read).collect(), ..TxnRequest::default() }
    }

    /// Adds the answer to a [`txn`](Self::txn).
    pub fn add(&mut self, answer: TxnResponse) {
        self.revision.get_or_insert(answer.header.revision);
        for response in answer.responses {
            let ResponseOp::Range(found) = response else { continue };
            self.count += found.kvs.len() as u64;
            self.has_lease |= found.kvs.iter().any(|kv| kv.lease != 0);
            self.first.extend(found.kvs.into_iter().map(|kv| kv.key));
            self.first.truncate(Self::NAMED);
        }
    }

    /// Names the keys, for the preview. `cluster` describes the cluster.
    pub fn text(&self, cluster: &str) -> String {
        let names: Vec<_> = self.first.iter().map(|key| bytes::with_signs(key)).collect();
        let more = match self.count - names.len() as u64 {
            _ if self.count == 0 => return format!("No key of {cluster} would be overwritten."),
            0 => String::new(),
            more => format!(" and {} more", text::number(more)),
        };
        let keys = text::keys(self.count);
        let leases = if self.has_lease { " Those with a lease would lose it." } else { "" };
        format!("{keys} of {cluster} would be overwritten: {}{more}.{leases}", names.join(", "))
    }
}

/// Whether the name of a dropped file says that it has keys as text, and is not a backup.
pub fn is_text_file(name: &str) -> bool {
    let name = name.to_ascii_lowercase();
    const SUFFIXES: &str = "json jsonl jsonc yaml yml env txt properties ini toml conf cfg csv tsv";
    let mut suffixes = name.split('.').skip(1);
    !name.ends_with(".db") && suffixes.any(|suffix| SUFFIXES.split(' ').any(|text| text == suffix))
}

#[cfg(test)]
mod tests {
    use super::*;
    use api::kv::{KeyValue, RangeResponse};

    fn pair(n: usize, size: usize) -> Pair {
        (format!("k{n}").into(), vec![0; size].into())
    }

    #[test]
    fn transactions_use_the_limits() {
        let mut batcher = Batcher::default();
        batcher.push((0..TXN_OPS + 1).map(|n| pair(n, 1)).collect());
        assert_eq!(batcher.next(false).map(|batch| batch.len()), Some(TXN_OPS));
        assert_eq!(batcher.next(false), None);
        assert_eq!(batcher.next(true).map(|batch| batch.len()), Some(1));
        assert_eq!(batcher.next(true), None);
        batcher.push((0..3).map(|n| pair(n, BATCH_BYTES / 2)).collect());
        assert_eq!(batcher.next(false).map(|batch| batch.len()), Some(1));
        let large = pair(9, 2 * BATCH_BYTES);
        let mut batcher = Batcher::default();
        batcher.push(vec![large.clone(), pair(1, 1)]);
        assert_eq!(batcher.next(false), Some(vec![large]));
    }

    #[test]
    fn an_import_overwrites_no_key_that_is_newer_than_its_preview() {
        let older = Compare::new("k1", CompareResult::Less, TargetUnion::CreateRevision(8));
        assert_eq!(txn(&[pair(1, 1)], Replaces::KeysAt(7)).compare, [older]);
    }

    #[test]
    fn keys_with_the_same_values_count_as_imported() {
        let pairs = [pair(1, 1), pair(2, 1)];
        let found = |pairs: &[Pair]| TxnResponse {
            responses: pairs
                .iter()
                .map(|(key, value)| {
                    let (key, value) = (key.clone(), value.clone());
                    let kvs = vec![KeyValue { key, value, ..KeyValue::default() }];
                    ResponseOp::Range(RangeResponse { kvs, ..RangeResponse::default() })
                })
                .collect(),
            ..TxnResponse::default()
        };
        assert_eq!(check_imported(&pairs, &found(&pairs)), Ok(()));
        let message =
            check_imported(&pairs, &found(&[pair(1, 1), pair(2, 2)])).expect_err("values differ");
        assert!(message.contains("“k2” has another value"), "{message}");
        let mut gone = found(&pairs);
        gone.responses[0] = ResponseOp::Range(RangeResponse::default());
        let message = check_imported(&pairs, &gone).expect_err("a key was deleted");
        assert!(message.contains("“k1” was deleted"), "{message}");
    }
}
