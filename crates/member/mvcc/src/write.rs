//! Writes: all changes of one request get one new revision, and are made in one or several steps.
//!
//! ```text
//!                    WriteTxn::step, step, …                    the last step
//!   revision 7 ──► revision 7, and changes 8.0 8.1 8.2 … ──────► revision 8
//!                  that only this write sees             └─────► revision 7, if it fails:
//!                                                                changes are rolled back
//! ```

use api::kv::{
    DeleteRangeRequest, DeleteRangeResponse, KeyValue, PutRequest, PutResponse, ResponseOp,
    TxnRequest, TxnResponse,
};
use api::lease::LeaseRevokeResponse;
use api::session::Response;
use api::{Bytes, Code, Error, Result};

use crate::budget::Budget;
use crate::key_range::KeyRange;
use crate::key_version::{KeyVersion, Revision, is_tombstone};
use crate::store::{Store, header};
use crate::txn::{Next, Txn};

/// A write that may change any number of keys in several steps. Between steps the store can be read
/// and a flush can complete, but no other write may run. All changes become visible at once.
#[derive(Debug)]
pub struct WriteTxn {
    kind: Kind,
    /// The error that ended the write. It is returned once all changes are rolled back.
    failed: Option<Error>,
    answer: AnswerSize,
}

/// The size of the pairs that a write collects for its answer.
#[derive(Debug)]
struct AnswerSize {
    max_bytes: usize,
    /// The size of the previous pairs of puts and deletions.
    previous_bytes: usize,
    /// Whether the answer has grown too large, so that no more pairs are collected.
    is_dropped: bool,
}

impl AnswerSize {
    fn add(&mut self, previous: Option<&KeyValue>) {
        let bytes = |pair: &KeyValue| size_of::<KeyValue>() + pair.key.len() + pair.value.len();
        self.previous_bytes = self.previous_bytes.saturating_add(previous.map_or(0, bytes));
    }

    /// Whether the answer has to be dropped now, because it is too large with these reads.
    fn overflows(&self, read_bytes: usize) -> bool {
        !self.is_dropped && self.previous_bytes.saturating_add(read_bytes) > self.max_bytes
    }
}

#[derive(Debug)]
enum Kind {
    DeleteRange(Deletion),
    /// The transaction, and its delete operation in progress.
    Txn(Box<Txn>, Option<Deletion>),
    /// The lease, and the last key that was deleted or skipped.
    Revoke(i64, Bytes),
}

impl WriteTxn {
    /// Begins to delete the keys of a range.
    #[must_use]
    pub fn delete_range(request: DeleteRangeRequest) -> Self {
        Self::new(Kind::DeleteRange(Deletion::new(request)))
    }

    /// Begins a transaction.
    #[must_use]
    pub fn txn(store: &Store, request: TxnRequest) -> Self {
        Self::new(Kind::Txn(Box::new(Txn::new(store.revision, request)), None))
    }

    /// Begins to revoke a lease, which deletes its keys.
    #[must_use]
    pub fn revoke(lease: i64) -> Self {
        Self::new(Kind::Revoke(lease, Bytes::new()))
    }

    fn new(kind: Kind) -> Self {
        let answer = AnswerSize { max_bytes: usize::MAX, previous_bytes: 0, is_dropped: false };
        Self { kind, failed: None, answer }
    }

    /// Limits the keys and values that are collected for the answer. The limit may differ between
    /// members, so it never changes what is written.
    pub fn limit_answer(&mut self, max_bytes: usize) {
        self.answer.max_bytes = max_bytes;
        if let Kind::Txn(txn, _) = &mut self.kind {
            txn.max_bytes = max_bytes;
        }
    }

    /// Continues as far as the budget allows. Returns the response once the write is complete.
    ///
    /// # Errors
    /// The errors of [`Store::txn`], and [`Error::LeaseNotFound`]. The store is then unchanged.
    /// Only the error for [too large an answer](Self::limit_answer) follows a completed write.
    pub fn step(&mut self, store: &mut Store, budget: &mut Budget) -> Result<Option<Response>> {
        if self.failed.is_none() {
            match self.advance(store, budget) {
                Ok(None) => return Ok(None),
                Ok(Some(response)) => {
                    self.commit(store)?;
                    return Ok(Some(response));
                }
                Err(error) => self.failed = Some(error),
            }
        }

        // A rollback takes steps, too. The error waits for its end, because the caller then begins
        // the next write.
        store.roll_back(budget);
        if store.uncommitted > 0 {
            return Ok(None);
        }
        match self.failed.take() {
            Some(error) => Err(error),
            None => Ok(None),
        }
    }

    /// Makes the completed write visible. Fails afterwards if its answer was dropped.
    fn commit(&self, store: &mut Store) -> Result<()> {
        store.commit();

        // A lease goes only now, so that readers never see keys without their lease.
        if let Kind::Revoke(lease, _) = &self.kind {
            store.leases.remove(*lease);
            store.lease_keys.remove_lease(*lease);
        }

        // The limit is this member's own, so the write must stand here as it does on the others.
        if self.answer.is_dropped {
            return Err(Error::Other(
                Code::ResourceExhausted,
                format!(
                    "kvorum: the write was applied, but this member has no memory for an answer of \
                     more than {} bytes; read in parts, with a limit",
                    self.answer.max_bytes
                ),
            ));
        }
        Ok(())
    }

    fn advance(&mut self, store: &mut Store, budget: &mut Budget) -> Result<Option<Response>> {
        let answer = &mut self.answer;
        let (txn, deletion) = match &mut self.kind {
            Kind::DeleteRange(deletion) => {
                if answer.overflows(0) {
                    answer.is_dropped = true;
                }
                let response = deletion.advance(store, budget, answer)?;
                return Ok(response.map(Response::DeleteRange));
            }
            Kind::Revoke(lease, after) => {
                let response = store.delete_attached(*lease, after, budget)?;
                return Ok(response.map(Response::LeaseRevoke));
            }
            Kind::Txn(txn, deletion) => (txn, deletion),
        };

        loop {
            // Without an answer, the rest of the reads would serve nobody.
            if answer.overflows(txn.bytes()) {
                answer.is_dropped = true;
                txn.skip_reads();
            }

            // A deletion may take several steps, and later operations have to see all of it.
            if let Some(current) = deletion {
                let Some(response) = current.advance(store, budget, answer)? else {
                    return Ok(None);
                };
                txn.answer(ResponseOp::DeleteRange(response));
                *deletion = None;
            }

            match txn.advance(store, store.write_revision(), budget)? {
                Next::Yield => return Ok(None),
                Next::Put(mut put) => {
                    budget.spend(put.value.len());
                    put.prev_kv &= !answer.is_dropped;
                    let response = store.write(&put)?;
                    answer.add(response.prev_kv.as_ref());
                    txn.answer(ResponseOp::Put(response));
                }
                Next::DeleteRange(delete) => *deletion = Some(Deletion::new(delete)),
                Next::Done(response) => {
                    let header = header(store.write_revision());
                    return Ok(Some(Response::Txn(TxnResponse { header, ..response })));
                }
            }
        }
    }
}

#[derive(Debug)]
struct Deletion {
    /// The keys that are still to be deleted.
    range: KeyRange,
    prev_kv: bool,
    response: DeleteRangeResponse,
}

impl Deletion {
    fn new(request: DeleteRangeRequest) -> Self {
        Self {
            range: KeyRange::new(&request.key, &request.range_end),
            prev_kv: request.prev_kv,
            response: DeleteRangeResponse::default(),
        }
    }

    /// Deletes as far as the budget allows. Returns the response once there are no more keys.
    fn advance(
        &mut self,
        store: &mut Store,
        budget: &mut Budget,
        answer: &mut AnswerSize,
    ) -> Result<Option<DeleteRangeResponse>> {
        self.prev_kv &= !answer.is_dropped;

        // Collect the keys first, because the store cannot change while it is iterated. Rows may be
        // on disk, so they are read only for the answer, or for the leases that count keys.
        let mut deleted = Vec::new();
        let mut rest = None;
        let needs_rows = self.prev_kv || !store.lease_keys.is_empty();
        for item in store.keys(&self.range, i64::MAX) {
            let (key, version) = item?;
            if budget.is_spent() {
                rest = Some(self.range.starting_at(key));
                break;
            }

            // A key that is deleted already costs a lookup, too.
            let Some(version) = version else {
                budget.spend(0);
                continue;
            };

            let old = if needs_rows { Some(store.row(version)?) } else { None };
            budget.spend(old.as_ref().map_or(0, |old| old.value.len()));
            deleted.push((key, old.as_ref().map_or(0, |old| old.lease)));
            if self.prev_kv {
                answer.add(old.as_ref());
                self.response.prev_kvs.extend(old);
            }
        }

        self.response.deleted += i64::try_from(deleted.len()).unwrap_or(i64::MAX);
        for (key, lease) in deleted {
            store.delete_key(key);
            store.lease_keys.move_key(lease, 0);
        }

        if let Some(rest) = rest {
            self.range = rest;
            return Ok(None);
        }

        // Charge for the deletion itself, in case its range is empty.
        budget.spend(0);
        self.response.header = header(store.write_revision());
        Ok(Some(std::mem::take(&mut self.response)))
    }
}

impl Store {
    /// Writes a key, at a new revision.
    pub fn put(&mut self, request: &PutRequest) -> Result<PutResponse> {
        debug_assert_eq!(self.uncommitted, 0, "another write is in progress");
        self.check_lease(request.lease)?;
        let response = self.write(request)?;
        self.commit();
        Ok(response)
    }

    /// Deletes the keys of a range, all at once, at a new revision if there are any.
    pub fn delete_range(&mut self, request: &DeleteRangeRequest) -> Result<DeleteRangeResponse> {
        match self.run_to_completion(WriteTxn::delete_range(request.clone()))? {
            Response::DeleteRange(response) => Ok(response),
            _ => unreachable!("a deletion returns a DeleteRange response"),
        }
    }

    /// Runs a transaction, all at once.
    ///
    /// A transaction can fail half-way only because of a gap in etcd's checks: `put --ignore-value`
    /// of a key that the same transaction deletes by a range to the end of all keys. etcd crashes
    /// in this case; here all changes are rolled back.
    pub fn txn(&mut self, request: &TxnRequest) -> Result<TxnResponse> {
        match self.run_to_completion(WriteTxn::txn(self, request.clone()))? {
            Response::Txn(response) => Ok(response),
            _ => unreachable!("a transaction returns a Txn response"),
        }
    }

    fn run_to_completion(&mut self, mut write_txn: WriteTxn) -> Result<Response> {
        loop {
            if let Some(response) = write_txn.step(self, &mut Budget::unlimited())? {
                return Ok(response);
            }
        }
    }

    /// Deletes the keys of a lease that follow `after`, as far as the budget allows. Returns the
    /// response once there are no more.
    fn delete_attached(
        &mut self,
        lease: i64,
        after: &mut Bytes,
        budget: &mut Budget,
    ) -> Result<Option<LeaseRevokeResponse>> {
        if self.lease(lease).is_none() {
            return Err(Error::LeaseNotFound);
        }
        while !budget.is_spent() {
            let Some((key, is_attached)) = self.next_attached(lease, after, budget)? else {
                return Ok(Some(LeaseRevokeResponse { header: header(self.write_revision()) }));
            };
            after.clone_from(&key);
            if is_attached {
                self.delete_key(key);
            }
        }
        Ok(None)
    }

    /// Deletes a key that exists, as a part of the write in progress.
    fn delete_key(&mut self, key: Bytes) {
        let at = self.next_revision();
        let row = KeyValue { key, mod_revision: at.main, ..KeyValue::default() };
        self.change(KeyVersion::tombstone(at), row);
    }

    /// The revision that the write in progress sees: the next revision, once it has changed a key.
    pub(crate) fn write_revision(&self) -> i64 {
        self.revision + i64::from(self.uncommitted > 0)
    }

    /// Puts a key, as a part of the write in progress. A refused put changes nothing.
    fn write(&mut self, request: &PutRequest) -> Result<PutResponse> {
        let old = self.current_version(&request.key)?;
        let needs_old_row = request.ignore_value || request.ignore_lease;
        if needs_old_row && old.is_none() {
            return Err(Error::KeyNotFound);
        }

        // The old row may be on disk, so read it only if the put, its answer or a lease needs it.
        let old_row = match old {
            Some(version) if needs_old_row || request.prev_kv || !self.lease_keys.is_empty() => {
                Some(self.row(version)?)
            }
            _ => None,
        };

        let at = self.next_revision();
        let mut row = KeyValue {
            key: request.key.clone(),
            create_revision: old.map_or(at.main, |old| old.create),
            mod_revision: at.main,
            version: old.map_or(1, |old| old.version + 1),
            value: request.value.clone(),
            lease: request.lease,
        };
        if let Some(old) = &old_row {
            if request.ignore_value {
                row.value = old.value.clone();
            }
            if request.ignore_lease {
                row.lease = old.lease;
            }
        }

        let version = KeyVersion { at, create: row.create_revision, version: row.version };
        self.lease_keys.move_key(old_row.as_ref().map_or(0, |old| old.lease), row.lease);
        self.change(version, row);
        Ok(PutResponse {
            header: header(self.write_revision()),
            prev_kv: old_row.filter(|_| request.prev_kv),
        })
    }

    /// The revision of the next change.
    fn next_revision(&self) -> Revision {
        Revision { main: self.revision + 1, sub: self.uncommitted }
    }

    /// Makes the changes visible, as the newest revision.
    fn commit(&mut self) {
        self.revision = self.write_revision();
        self.uncommitted = 0;

        // A lease that ends with its keys goes in the same revision as the last of them.
        for lease in self.lease_keys.commit() {
            self.leases.remove(lease);
            self.ended_leases.push(lease);
        }
    }

    /// Rolls changes back, the newest first, as far as the budget allows.
    fn roll_back(&mut self, budget: &mut Budget) {
        self.lease_keys.roll_back();
        while self.uncommitted > 0 && !budget.is_spent() {
            // Undo the effect of a creation (version 1) or a deletion (version 0) on the counts.
            if let Some(row) = self.recent.pop()
                && row.version <= 1
            {
                self.counts.change(&row.key, is_tombstone(&row), row.mod_revision);
            }
            self.uncommitted -= 1;
            budget.spend(0);
        }
    }
}
