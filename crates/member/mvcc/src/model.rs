//! A simple model of etcd's store, with which property tests and the simulator compare answers.
//!
//! It keeps all versions of all keys, even compacted ones. It shares no code with the store except
//! for the types of requests and answers. Each method fails like etcd's call of the same name.

use std::collections::{BTreeMap, BTreeSet};

use api::kv::{
    Compare, CompareResult, CompareTarget, DeleteRangeRequest, DeleteRangeResponse, KeyValue,
    PutRequest, PutResponse, RangeRequest, RangeResponse, RequestOp, ResponseHeader, ResponseOp,
    SortOrder, SortTarget, TargetUnion, TxnRequest, TxnResponse,
};
use api::watch::{Event, EventType};
use api::{Bytes, Error, Result};

/// The store after all requests so far, and at every earlier revision.
#[derive(Clone, Debug)]
pub struct Model {
    /// The revision of the last finished write. A write in progress has the next one.
    revision: i64,
    /// All versions of each key, oldest first. A deletion has the version 0.
    keys: BTreeMap<Bytes, Vec<KeyValue>>,
    /// The events of each revision, in order, each with the previous pair.
    events: BTreeMap<i64, Vec<Event>>,
    /// The oldest revision that can be read.
    pub compacted: i64,
    /// The ids of all leases.
    pub leases: BTreeSet<i64>,
}

impl Default for Model {
    fn default() -> Self {
        let (keys, events, leases) = <_>::default();
        Self { revision: 1, keys, events, compacted: -1, leases }
    }
}

fn within(key: &[u8], start: &[u8], end: &[u8]) -> bool {
    match end {
        [] => key == start,
        [0] => key >= start,
        _ => key >= start && key < end,
    }
}

fn header(revision: i64) -> ResponseHeader {
    ResponseHeader { revision, ..Default::default() }
}

impl Model {
    /// The revision of the last change.
    #[must_use]
    pub fn revision(&self) -> i64 {
        self.revision
    }

    /// The newest revision, including a write in progress.
    fn current(&self) -> i64 {
        self.events.last_key_value().map_or(1, |(revision, _)| *revision)
    }

    fn commit<T>(&mut self, write: impl FnOnce(&mut Self) -> T) -> T {
        let response = write(self);
        self.revision = self.current();
        response
    }

    /// The pairs in a range at a revision.
    #[must_use]
    pub fn state(&self, key: &[u8], range_end: &[u8], revision: i64) -> Vec<KeyValue> {
        let keys = self.keys.range(Bytes::copy_from_slice(key)..);
        let in_range = keys.take_while(|(other, _)| within(other, key, range_end));
        let pairs = in_range.filter_map(|(_, versions)| {
            versions[..versions.partition_point(|kv| kv.mod_revision <= revision)].last()
        });
        pairs.filter(|kv| kv.version > 0).cloned().collect()
    }

    /// The events in a range at the revisions `from..=to`.
    #[must_use]
    pub fn events(&self, key: &[u8], range_end: &[u8], from: i64, to: i64) -> Vec<&Event> {
        let revisions = self.events.range(from..).take_while(|(revision, _)| **revision <= to);
        let events = revisions.flat_map(|(_, events)| events);
        events.filter(|event| within(&event.kv.key, key, range_end)).collect()
    }

    /// Reads a range.
    pub fn range(&self, request: &RangeRequest) -> Result<RangeResponse> {
        match request.revision {
            at if at > self.revision => Err(Error::FutureRev),
            at if at > 0 && at < self.compacted => Err(Error::Compacted),
            _ => Ok(self.range_at(request, self.revision)),
        }
    }

    /// Reads a range as if the store were at the revision `current`, and had no compactions.
    #[must_use]
    pub fn range_at(&self, request: &RangeRequest, current: i64) -> RangeResponse {
        let at = if request.revision > 0 { request.revision } else { current };
        let mut kvs = self.state(&request.key, &request.range_end, at);
        let count = kvs.len() as i64;
        if request.count_only {
            kvs.clear();
        }

        let min_mod = request.min_mod_revision;
        let max_mod = request.max_mod_revision;
        let min_create = request.min_create_revision;
        let max_create = request.max_create_revision;
        kvs.retain(|kv| min_mod == 0 || kv.mod_revision >= min_mod);
        kvs.retain(|kv| max_mod == 0 || kv.mod_revision <= max_mod);
        kvs.retain(|kv| min_create == 0 || kv.create_revision >= min_create);
        kvs.retain(|kv| max_create == 0 || kv.create_revision <= max_create);
        let numeric_key = |kv: &KeyValue| match request.sort_target() {
            SortTarget::Version => kv.version,
            SortTarget::Create => kv.create_revision,
            SortTarget::Mod => kv.mod_revision,
            SortTarget::Key | SortTarget::Value => 0,
        };
        let bytes_key = |kv: &KeyValue| match request.sort_target() {
            SortTarget::Key => kv.key.clone(),
            SortTarget::Value => kv.value.clone(),
            _ => Bytes::new(),
        };
        match request.sort_order() {
            SortOrder::Descend => {
                kvs.sort_by_key(|kv| std::cmp::Reverse((numeric_key(kv), bytes_key(kv))));
            }
            _ => kvs.sort_by_key(|kv| (numeric_key(kv), bytes_key(kv))),
        }
        let more = request.limit > 0 && kvs.len() as i64 > request.limit;
        if more {
            kvs.truncate(request.limit.try_into().unwrap_or(usize::MAX));
        }
        if request.keys_only {
            for kv in &mut kvs {
                kv.value = Bytes::new();
            }
        }
        RangeResponse { header: header(current), kvs, more, count }
    }

    /// Puts a key.
    pub fn put(&mut self, request: &PutRequest) -> Result<PutResponse> {
        self.check_put(request)?;
        Ok(self.commit(|model| model.write(request)))
    }

    /// Deletes a range.
    pub fn delete_range(&mut self, request: &DeleteRangeRequest) -> DeleteRangeResponse {
        self.commit(|model| model.delete(request))
    }

    /// Revokes a lease and deletes its keys. Returns the resulting revision.
    pub fn revoke(&mut self, lease: i64) -> Result<i64> {
        self.leases.take(&lease).ok_or(Error::LeaseNotFound)?;
        self.commit(|model| {
            for key in model.attached(lease) {
                model.delete(&DeleteRangeRequest { key, ..<_>::default() });
            }
        });
        Ok(self.revision)
    }

    /// The keys of a lease.
    #[must_use]
    pub fn attached(&self, lease: i64) -> Vec<Bytes> {
        let all = self.state(&[], &[0], self.revision).into_iter();
        all.filter(|kv| kv.lease == lease).map(|kv| kv.key).collect()
    }

    /// Executes a transaction.
    pub fn txn(&mut self, request: &TxnRequest) -> Result<TxnResponse> {
        self.validate(request)?;
        let response = self.commit(|model| model.execute(request));
        Ok(TxnResponse { header: header(self.revision), ..response })
    }

    /// Whether the conditions of a transaction hold at a revision, and the operations to execute.
    #[must_use]
    pub fn branch<'a>(&self, request: &'a TxnRequest, revision: i64) -> (bool, &'a [RequestOp]) {
        let succeeded = request
            .compare
            .iter()
            .all(|compare| holds(self.state(&compare.key, &compare.range_end, revision), compare));
        (succeeded, if succeeded { &request.success } else { &request.failure })
    }

    fn validate(&self, request: &TxnRequest) -> Result<()> {
        self.branch(request, self.revision).1.iter().try_for_each(|op| match op {
            RequestOp::Put(put) => self.check_put(put),
            RequestOp::Range(range) => match range.revision {
                at if at > self.revision => Err(Error::FutureRev),
                at if at != 0 && at < self.compacted => Err(Error::Compacted),
                _ => Ok(()),
            },
            RequestOp::Txn(txn) => self.validate(txn),
            RequestOp::DeleteRange(_) => Ok(()),
            RequestOp::Nothing => Err(Error::KeyNotFound),
        })
    }

    fn execute(&mut self, request: &TxnRequest) -> TxnResponse {
        let (succeeded, ops) = self.branch(request, self.revision);
        let responses = ops.iter().map(|op| match op {
            RequestOp::Range(range) => ResponseOp::Range(self.range_at(range, self.current())),
            RequestOp::Put(put) => ResponseOp::Put(self.write(put)),
            RequestOp::DeleteRange(delete) => ResponseOp::DeleteRange(self.delete(delete)),
            RequestOp::Txn(txn) => ResponseOp::Txn(self.execute(txn)),
            RequestOp::Nothing => ResponseOp::Nothing,
        });
        TxnResponse { header: header(0), succeeded, responses: responses.collect() }
    }

    /// Makes the revisions before `revision` unreadable.
    pub fn compact(&mut self, revision: i64) -> Result<()> {
        if revision <= self.compacted {
            return Err(Error::Compacted);
        }
        if revision > self.revision() {
            return Err(Error::FutureRev);
        }
        self.compacted = revision;
        Ok(())
    }

    fn check_put(&self, request: &PutRequest) -> Result<()> {
        if request.lease != 0 && !self.leases.contains(&request.lease) {
            return Err(Error::LeaseNotFound);
        }
        let needs_key = request.ignore_value || request.ignore_lease;
        if needs_key && self.state(&request.key, &[], self.revision).is_empty() {
            return Err(Error::KeyNotFound);
        }
        Ok(())
    }

    fn write(&mut self, request: &PutRequest) -> PutResponse {
        let revision = self.revision + 1;
        let old = self.state(&request.key, &[], revision).pop();
        let kv = KeyValue {
            key: request.key.clone(),
            create_revision: old.as_ref().map_or(revision, |old| old.create_revision),
            mod_revision: revision,
            version: old.as_ref().map_or(0, |old| old.version) + 1,
            value: match &old {
                Some(old) if request.ignore_value => old.value.clone(),
                _ => request.value.clone(),
            },
            lease: match &old {
                Some(old) if request.ignore_lease => old.lease,
                _ => request.lease,
            },
        };
        self.record(EventType::Put, kv, old.clone());
        PutResponse { header: header(revision), prev_kv: old.filter(|_| request.prev_kv) }
    }

    fn delete(&mut self, request: &DeleteRangeRequest) -> DeleteRangeResponse {
        let mod_revision = self.revision + 1;
        let deleted = self.state(&request.key, &request.range_end, mod_revision);
        for old in &deleted {
            let tombstone = KeyValue { key: old.key.clone(), mod_revision, ..<_>::default() };
            self.record(EventType::Delete, tombstone, Some(old.clone()));
        }
        DeleteRangeResponse {
            header: header(self.current()),
            deleted: deleted.len() as i64,
            prev_kvs: if request.prev_kv { deleted } else { vec![] },
        }
    }

    fn record(&mut self, kind: EventType, kv: KeyValue, prev_kv: Option<KeyValue>) {
        self.keys.entry(kv.key.clone()).or_default().push(kv.clone());
        let events = self.events.entry(kv.mod_revision).or_default();
        events.push(Event { kind: kind.into(), kv, prev_kv });
    }
}

fn holds(mut kvs: Vec<KeyValue>, compare: &Compare) -> bool {
    if kvs.is_empty() {
        if compare.target() == CompareTarget::Value {
            return false;
        }
        kvs.push(KeyValue::default());
    }
    kvs.iter().all(|kv| {
        let order = match &compare.operand() {
            TargetUnion::Version(operand) => kv.version.cmp(operand),
            TargetUnion::CreateRevision(operand) => kv.create_revision.cmp(operand),
            TargetUnion::ModRevision(operand) => kv.mod_revision.cmp(operand),
            TargetUnion::Lease(operand) => kv.lease.cmp(operand),
            TargetUnion::Value(operand) => kv.value.cmp(operand),
        };
        match compare.result() {
            CompareResult::Equal => order.is_eq(),
            CompareResult::NotEqual => order.is_ne(),
            CompareResult::Greater => order.is_gt(),
            CompareResult::Less => order.is_lt(),
        }
    })
}
