//! Tracks the changes in a branch, and builds the transaction that applies them to the original
//! cluster.

use api::kv::{
    Compare, CompareResult, DeleteRangeRequest, KeyValue, PutRequest, RangeRequest, RequestOp,
    ResponseOp, TargetUnion, TxnRequest, TxnResponse,
};
use api::watch::Event;
use api::{Bytes, Message as _, limits};
use litemap::LiteMap;

use crate::branch::rules::branch::Record;
use crate::shared::rules::text;

/// A key that was written in the branch.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Change {
    /// The key.
    pub key: Bytes,
    /// The pair that the cluster is expected to have, with its `mod_revision` there.
    pub base: Option<KeyValue>,
    /// The pair in the branch.
    pub current: Option<KeyValue>,
}

impl Change {
    /// Whether the branch has another value or lease than the cluster.
    pub fn differs(&self) -> bool {
        let content = |pair: &KeyValue| (pair.value.clone(), pair.lease);
        self.base.as_ref().map(content) != self.current.as_ref().map(content)
    }

    /// The kind of change, in a word.
    pub fn kind(&self) -> &'static str {
        match (&self.base, &self.current) {
            (None, _) => "new",
            (_, None) => "deleted",
            (Some(base), Some(current)) if base.value == current.value => "other lease",
            _ => "changed",
        }
    }

    /// The transaction that reverts this change in the branch.
    pub fn revert(&self) -> TxnRequest {
        TxnRequest { success: vec![self.write(self.base.as_ref())], ..<_>::default() }
    }

    fn write(&self, pair: Option<&KeyValue>) -> RequestOp {
        let key = self.key.clone();
        match pair.cloned() {
            Some(KeyValue { value, lease, .. }) => {
                PutRequest { key, value, lease, ..<_>::default() }.into()
            }
            None => DeleteRangeRequest { key, ..<_>::default() }.into(),
        }
    }
}

/// All keys that were written in the branch.
#[derive(Clone, Debug, Default)]
pub struct Changes {
    keys: LiteMap<Bytes, Change>,
    /// The revision of the last event, in the branch's numbering.
    pub revision: i64,
}

impl Changes {
    /// Adds watch events, which must have `prev_kv` and cover whole revisions.
    pub fn add(&mut self, events: &[Event], record: &Record) {
        for events in events.chunk_by(|a, b| a.kv.mod_revision == b.kv.mod_revision) {
            for Event { kv, prev_kv, .. } in events {
                let current = (kv.version > 0).then(|| kv.clone());
                let base = match record.taken.iter().find(|taken| taken.0 == kv.mod_revision) {
                    Some(&(_, mod_revision)) => {
                        current.clone().map(|it| KeyValue { mod_revision, ..it })
                    }
                    None => self.keys.get(&kv.key).map_or(prev_kv, |known| &known.base).clone(),
                };
                self.keys.insert(kv.key.clone(), Change { key: kv.key.clone(), base, current });
                self.revision = kv.mod_revision;
            }
            // The changes up to here were applied to the cluster, so they become the new base.
            if let Some(&(_, mod_revision)) =
                record.sent.iter().find(|sent| sent.0 == self.revision)
            {
                for (_, change) in self.keys.iter_mut().filter(|(_, change)| change.differs()) {
                    change.base =
                        change.current.clone().map(|current| KeyValue { mod_revision, ..current });
                }
            }
        }
    }

    /// Accepts that a key is now `theirs` in the cluster, so that sending it back overwrites that.
    pub fn rebase(&mut self, key: &Bytes, theirs: Option<KeyValue>) {
        if let Some(change) = self.keys.get_mut(key) {
            change.base = theirs;
        }
    }

    /// The keys that differ from the cluster, in order.
    pub fn iter(&self) -> impl Iterator<Item = &Change> {
        self.keys.values().filter(|change| change.differs())
    }

    /// A transaction that writes all changes if the cluster still has the expected version of each
    /// key, and otherwise reads these keys.
    pub fn txn(&self) -> TxnRequest {
        let mut txn = TxnRequest::default();
        for change in self.iter() {
            let (key, expected) = (change.key.clone(), mod_revision(change.base.as_ref()));
            txn.compare.push(Compare::new(key.clone(), CompareResult::Equal, expected));
            txn.success.push(change.write(change.current.as_ref()));
            txn.failure.push(RangeRequest { key, ..<_>::default() }.into());
        }
        txn
    }

    /// A warning if the changes exceed etcd's default limits for a transaction.
    pub fn excess(&self) -> Option<String> {
        let count = self.iter().count();
        let (amount, limit, flag) = if count > limits::TXN_OPS {
            (text::keys(count as u64), limits::TXN_OPS.to_string(), "max-txn-ops")
        } else {
            let bytes =
                Some(self.txn().encoded_len()).filter(|length| *length > limits::REQUEST_BYTES)?;
            (
                text::size(bytes as u64),
                text::size(limits::REQUEST_BYTES as u64),
                "max-request-bytes",
            )
        };
        Some(format!(
            "These changes have {amount}, and a transaction holds {limit}. The cluster will refuse \
             them, unless it runs with a higher --{flag}."
        ))
    }
}

/// The keys whose comparisons in [`Changes::txn`] have failed.
pub fn conflicts(txn: &TxnRequest, answer: &TxnResponse) -> Vec<(Bytes, Option<KeyValue>)> {
    let conflict = |(compare, read): (&Compare, &ResponseOp)| match read {
        ResponseOp::Range(read) if compare.operand() == mod_revision(read.kvs.first()) => None,
        ResponseOp::Range(read) => Some((compare.key.clone(), read.kvs.first().cloned())),
        _ => None,
    };
    txn.compare.iter().zip(&answer.responses).filter_map(conflict).collect()
}

/// The revision of a pair's last change; 0 if there is no pair.
fn mod_revision(pair: Option<&KeyValue>) -> TargetUnion {
    TargetUnion::ModRevision(pair.map_or(0, |pair| pair.mod_revision))
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A pair; an empty value stands for a deletion.
    fn pair(key: &str, value: &str, mod_revision: i64) -> KeyValue {
        let (key, version) = (key.to_owned().into(), i64::from(!value.is_empty()));
        KeyValue { key, value: value.to_owned().into(), mod_revision, version, ..<_>::default() }
    }

    fn event(kv: KeyValue, prev_kv: Option<KeyValue>) -> Event {
        Event { kv, prev_kv, ..Event::default() }
    }

    fn guards(events: &[Event], sent: &[(i64, i64)]) -> Vec<TargetUnion> {
        let mut changes = Changes::default();
        changes.add(events, &Record { sent: sent.to_vec(), ..Record::default() });
        changes.txn().compare.iter().map(Compare::operand).collect()
    }

    #[test]
    fn each_key_is_guarded_by_its_revision_in_the_cluster() {
        let events = [
            event(pair("a", "2", 11), Some(pair("a", "1", 4))),
            event(pair("b", "2", 11), Some(pair("b", "1", 5))),
            event(pair("b", "1", 12), Some(pair("b", "2", 11))),
            event(pair("a", "", 13), Some(pair("a", "2", 11))),
            event(pair("b", "3", 14), Some(pair("b", "1", 12))),
            event(pair("c", "1", 15), None),
        ];
        assert_eq!(guards(&events[..3], &[]), [TargetUnion::ModRevision(4)], "b was reverted");
        assert_eq!(guards(&events, &[]), [4, 5, 0].map(TargetUnion::ModRevision));
        assert_eq!(guards(&events[..3], &[(12, 90)]), [], "sent changes need no guard");
        assert_eq!(guards(&events, &[(12, 90)]), [90, 5, 0].map(TargetUnion::ModRevision));
    }

    #[test]
    fn a_key_taken_from_the_cluster_keeps_its_revision_there_after_others_are_sent() {
        let events = [
            event(pair("a", "mine", 11), Some(pair("a", "old", 4))),
            event(pair("b", "mine", 12), None),
            event(pair("a", "theirs", 13), Some(pair("a", "mine", 11))),
            event(pair("a", "later", 14), Some(pair("a", "theirs", 13))),
        ];
        let record = Record { sent: vec![(13, 90)], taken: vec![(13, 50)], ..Record::default() };
        let mut changes = Changes::default();
        changes.add(&events, &Record::read(record.line().trim_end()).unwrap());
        let guards = Vec::from_iter(changes.txn().compare.iter().map(Compare::operand));
        assert_eq!(guards, [TargetUnion::ModRevision(50)]);
    }

    #[test]
    fn more_than_a_transaction_holds_is_announced() {
        let excess = |count: usize, bytes: usize| {
            let new = |n: usize| event(pair(&n.to_string(), &"x".repeat(bytes), 2), None);
            let mut changes = Changes::default();
            changes.add(&(0..count).map(new).collect::<Vec<_>>(), &Record::default());
            changes.excess().unwrap_or_default()
        };
        assert_eq!(excess(limits::TXN_OPS, 1), "");
        assert!(excess(limits::TXN_OPS + 1, 1).contains("129 keys"));
        assert!(excess(2, limits::REQUEST_BYTES / 2).contains("--max-request-bytes"));
    }
}
