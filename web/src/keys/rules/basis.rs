//! The version of a key on which an edited value is based. A put changes the key only if this is
//! still the current version, so users do not overwrite changes that they have not seen.

use api::Bytes;
use api::kv::{
    Compare, CompareResult, KeyValue, PutRequest, RangeRequest, RequestOp, ResponseOp, TargetUnion,
    TxnRequest, TxnResponse,
};

use crate::keys::rules::draft::Draft;

/// The versions of an edited key. Version 0 means that the key does not exist.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Basis {
    /// The last version that the user has seen.
    pub seen: KeyValue,
    /// The newest known version.
    pub latest: KeyValue,
}

/// Represents a key that does not exist at a revision.
pub fn absent(key: Bytes, revision: i64) -> KeyValue {
    KeyValue { key, mod_revision: revision, ..KeyValue::default() }
}

impl Basis {
    /// The basis of a user who has seen the newest version, `kv`.
    pub fn of(kv: KeyValue) -> Self {
        Self { seen: kv.clone(), latest: kv }
    }

    /// Handles a change of the key. Returns true if the editor's fields should show the new value,
    /// because the user has not edited them.
    pub fn merge(&mut self, kv: KeyValue, fields: &Draft) -> bool {
        if kv.mod_revision <= self.latest.mod_revision {
            return false;
        }
        let untouched = Draft::of(&self.seen).pair() == fields.pair();
        let is_shown = kv.version > 0 && Draft::of(&kv).pair() == fields.pair();
        self.latest = kv;
        // Count the change as seen if the user has no other value, or if the key is absent again.
        // After a deletion the fields keep the old value, so that a put restores it.
        if untouched || is_shown || self.is_gone() && self.seen.version == 0 {
            self.seen = self.latest.clone();
        }
        untouched && !self.is_gone()
    }

    /// Whether the key does not exist now.
    pub fn is_gone(&self) -> bool {
        self.latest.version == 0
    }

    /// The version that another client has written since the user saw the key, if it differs from
    /// the fields.
    pub fn theirs(&self, value: &[u8]) -> Option<&KeyValue> {
        let changed = self.latest.mod_revision > self.seen.mod_revision;
        (changed && (self.is_gone() || self.latest.value != value)).then_some(&self.latest)
    }
}

/// A transaction that puts a key if it is unchanged since the user saw it, and otherwise reads it.
/// Without a new lease, the key keeps the one that it has.
pub fn put(seen: &KeyValue, value: Bytes, new_lease: Option<i64>) -> TxnRequest {
    let key = seen.key.clone();
    let exists = seen.version > 0;
    let revision = if exists { seen.mod_revision } else { 0 };
    let unchanged = TargetUnion::ModRevision(revision);
    let put = PutRequest {
        key: key.clone(),
        value,
        lease: new_lease.unwrap_or_default(),
        ignore_lease: exists && new_lease.is_none(),
        ..<_>::default()
    };
    let read = RangeRequest { key: key.clone(), ..RangeRequest::default() };
    TxnRequest {
        compare: vec![Compare::new(key, CompareResult::Equal, unchanged)],
        success: vec![RequestOp::Put(put)],
        failure: vec![RequestOp::Range(read)],
    }
}

/// The current version of the key, given the answer to a [`put`].
pub fn after(
    seen: &KeyValue,
    value: Bytes,
    new_lease: Option<i64>,
    answer: &TxnResponse,
) -> KeyValue {
    let revision = answer.header.revision;
    if answer.succeeded {
        let is_new = seen.version == 0;
        return KeyValue {
            key: seen.key.clone(),
            value,
            create_revision: if is_new { revision } else { seen.create_revision },
            mod_revision: revision,
            version: seen.version + 1,
            lease: new_lease.unwrap_or(seen.lease),
        };
    }
    match answer.responses.first() {
        Some(ResponseOp::Range(range)) => range.kvs.first().cloned(),
        _ => None,
    }
    .unwrap_or_else(|| absent(seen.key.clone(), revision))
}

#[cfg(test)]
mod tests {
    use api::kv::{RangeResponse, ResponseHeader};

    use super::*;

    fn kv(value: &'static str, mod_revision: i64, version: i64) -> KeyValue {
        let (key, value) = ("k".into(), value.into());
        KeyValue { key, value, mod_revision, version, ..KeyValue::default() }
    }

    fn fields(value: &str) -> Draft {
        Draft { key: "k".into(), value: value.into(), ..Draft::default() }
    }

    #[test]
    fn unedited_fields_follow_the_key() {
        let mut basis = Basis::of(kv("one", 2, 1));
        assert!(basis.merge(kv("two", 3, 2), &fields("one")));
        assert_eq!((basis.seen.mod_revision, basis.theirs(b"two")), (3, None));
        // The key was deleted. Its old value can be put again, as a new key.
        assert!(!basis.merge(absent("k".into(), 4), &fields("two")));
        assert_eq!(
            put(&basis.seen, "two".into(), None).compare,
            put(&kv("", 0, 0), "".into(), None).compare
        );
    }

    #[test]
    fn edits_are_compared_with_changes_of_others() {
        let mut basis = Basis::of(kv("one", 2, 1));
        assert!(!basis.merge(kv("theirs", 3, 2), &fields("mine")));
        assert_eq!(basis.theirs(b"mine").map(|kv| kv.mod_revision), Some(3));
        assert_eq!(basis.theirs(b"theirs"), None, "equal values must not conflict");
        let unchanged = Compare::new("k", CompareResult::Equal, TargetUnion::ModRevision(2));
        assert_eq!(put(&basis.seen, "mine".into(), None).compare, [unchanged]);
    }

    #[test]
    fn a_put_keeps_the_lease() {
        let keeps_lease = |seen| match &put(&seen, "new".into(), None).success[..] {
            [RequestOp::Put(put)] => put.ignore_lease,
            other => panic!("{other:?}"),
        };
        assert!(keeps_lease(kv("", 2, 1)));
        assert!(!keeps_lease(absent("k".into(), 0)), "etcd refuses the flag for a new key");
    }

    #[test]
    fn a_refused_put_shows_the_current_value() {
        let header = ResponseHeader { revision: 9, ..ResponseHeader::default() };
        let range = RangeResponse { kvs: vec![kv("theirs", 7, 3)], ..RangeResponse::default() };
        let responses = vec![ResponseOp::Range(range)];
        let mut answer = TxnResponse { header, succeeded: false, responses };
        let seen = kv("one", 2, 1);
        assert_eq!(after(&seen, "mine".into(), None, &answer), kv("theirs", 7, 3));
        answer.responses.clear();
        assert_eq!(after(&seen, "mine".into(), None, &answer), absent("k".into(), 9));
        answer.succeeded = true;
        assert_eq!(after(&seen, "mine".into(), None, &answer), kv("mine", 9, 2));
    }
}
