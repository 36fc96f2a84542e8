//! Builds the transactions that undo a change made from this page.

use api::Bytes;
use api::kv::{
    Compare, CompareResult, DeleteRangeRequest, KeyValue, PutRequest, RangeRequest, RequestOp,
    TargetUnion, TxnRequest,
};
use api::limits::TXN_OPS;

use crate::data::rules::import;

/// How many individually deleted keys are remembered for undo.
pub const DELETED_KEYS_MAX: usize = 20;

/// The number of keys that are read in one transaction.
pub const READS_PER_TXN: usize = TXN_OPS;

/// The change that restores a key.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Step {
    key: Bytes,
    /// The revision of the change to undo, or 0 if the key was deleted. If the key has changed
    /// since, it is not restored.
    undone_revision: i64,
    /// The previous state of the key; `None` if it did not exist.
    old: Option<KeyValue>,
}

impl Step {
    /// Restores a deleted key.
    pub fn restore(kv: KeyValue) -> Self {
        Self { key: kv.key.clone(), undone_revision: 0, old: Some(kv) }
    }

    /// Undoes the put that wrote `kv`.
    pub fn undo_put(kv: &KeyValue, old: Option<KeyValue>) -> Self {
        Self { key: kv.key.clone(), undone_revision: kv.mod_revision, old }
    }

    fn guard(&self) -> Compare {
        let unchanged = TargetUnion::ModRevision(self.undone_revision);
        Compare::new(self.key.clone(), CompareResult::Equal, unchanged)
    }

    fn op(&self) -> RequestOp {
        let key = self.key.clone();
        match &self.old {
            Some(KeyValue { value, lease, .. }) => RequestOp::Put(PutRequest {
                key,
                value: value.clone(),
                lease: *lease,
                ..PutRequest::default()
            }),
            None => {
                RequestOp::DeleteRange(DeleteRangeRequest { key, ..DeleteRangeRequest::default() })
            }
        }
    }
}

/// A transaction that restores keys, if none of them has changed since.
pub fn txn(steps: &[Step]) -> TxnRequest {
    TxnRequest {
        compare: steps.iter().map(Step::guard).collect(),
        success: steps.iter().map(Step::op).collect(),
        failure: Vec::new(),
    }
}

/// Removes the steps of the next transaction from the list and returns them.
pub fn next(steps: &mut Vec<Step>) -> Vec<Step> {
    let size = |step: &Step| step.key.len() + step.old.as_ref().map_or(0, |kv| kv.value.len());
    steps.drain(..import::batch_len(steps.iter().map(size)).max(1)).collect()
}

/// Reads each key at its revision.
pub fn read(keys: impl Iterator<Item = (Bytes, i64)>) -> TxnRequest {
    let read = |(key, revision)| RequestOp::Range(RangeRequest { key, revision, ..<_>::default() });
    TxnRequest { success: keys.map(read).collect(), ..TxnRequest::default() }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn kv(key: &'static str) -> KeyValue {
        let (value, mod_revision) = ((&b"\xff"[..]).into(), 5);
        KeyValue { key: key.into(), value, lease: 7, mod_revision, ..KeyValue::default() }
    }

    #[test]
    fn deleted_keys_are_restored_only_where_none_exist_now() {
        let txn = txn(&[Step::restore(kv("k"))]);
        assert_eq!(txn.compare[0].operand(), TargetUnion::ModRevision(0));
        assert_eq!((&txn.compare[0].key, &txn.failure), (&kv("k").key, &Vec::new()));
        let [RequestOp::Put(put)] = &txn.success[..] else { panic!("{txn:?}") };
        assert_eq!((&put.key, &put.value, put.lease), (&kv("k").key, &kv("k").value, 7));
    }

    #[test]
    fn a_put_is_undone_to_the_previous_state() {
        let steps = [Step::undo_put(&kv("new"), None), Step::undo_put(&kv("k"), Some(kv("k")))];
        let txn = txn(&steps);
        assert_eq!(txn.compare[1].operand(), TargetUnion::ModRevision(5));
        assert!(matches!(&txn.success[..], [RequestOp::DeleteRange(_), RequestOp::Put(_)]));
    }

    #[test]
    fn several_steps_are_undone_in_order() {
        let mut steps = vec![Step::restore(kv("k")); TXN_OPS + 1];
        assert_eq!((next(&mut steps).len(), next(&mut steps).len()), (TXN_OPS, 1));
        assert!(steps.is_empty());
    }
}
