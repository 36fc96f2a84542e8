//! Transactions: conditions, then one of two lists of operations, at one revision.
//!
//! ```text
//!  1 compare   all conditions, also nested ones on the chosen path, on the previous state
//!  2 validate  all operations of the chosen path; if one is refused, nothing changes
//!  3 execute   in order; a read sees the earlier writes
//! ```
//!
//! A condition or an operation may affect any number of keys, so the work is done in steps, each
//! limited by a [`Budget`]. [`Txn`] serves read-only and writing transactions: it does the reads
//! itself, and returns each write to its caller.

use std::collections::VecDeque;

use api::kv::{
    Compare, CompareResult, CompareTarget, DeleteRangeRequest, KeyValue, PutRequest, RangeRequest,
    RequestOp, ResponseOp, TargetUnion, TxnRequest, TxnResponse,
};
use api::{Error, Result};

use crate::budget::Budget;
use crate::key_range::KeyRange;
use crate::range::{RangeCursor, check_answer};
use crate::store::{Store, header};

#[derive(Clone, Debug)]
pub(crate) struct Txn {
    /// The revision at which the conditions are checked.
    at: i64,
    /// A stack of the conditions and operations that are still to be checked.
    todo: Vec<Todo>,
    /// Validated operations to execute, in order.
    steps: VecDeque<Step>,
    /// The read in progress.
    cursor: Option<RangeCursor>,
    /// The responses of the transactions that are open, the innermost last.
    open: Vec<TxnResponse>,
    /// The estimated size of the pairs that completed reads have collected.
    read_bytes: usize,
    /// The limit of the answer. Once [`Txn::bytes`] exceeds it, a read may never complete: the
    /// caller must give up or [skip the reads](Txn::skip_reads).
    pub(crate) max_bytes: usize,
}

/// Work of the first two phases: compare and validate.
#[derive(Clone, Debug)]
enum Todo {
    Evaluate(Conditions),
    Check(RequestOp),
    Close,
}

/// Work of the execute phase. The steps of a transaction are between its `Open` and `Close`.
#[derive(Clone, Debug)]
enum Step {
    Open { succeeded: bool },
    Range(RangeRequest),
    Put(PutRequest),
    DeleteRange(DeleteRangeRequest),
    Close,
}

/// The action that the caller of [`Txn::advance`] has to take next.
pub(crate) enum Next {
    /// The budget is spent.
    Yield,
    /// Do this write, and pass the response to [`Txn::answer`].
    Put(PutRequest),
    /// Do this deletion, and pass the response to [`Txn::answer`].
    DeleteRange(DeleteRangeRequest),
    /// The transaction is complete. This is its response, without a header.
    Done(TxnResponse),
}

impl Txn {
    pub(crate) fn new(at: i64, request: TxnRequest) -> Self {
        Self {
            at,
            todo: vec![Todo::Evaluate(Conditions::new(request))],
            steps: VecDeque::new(),
            cursor: None,
            open: Vec::new(),
            read_bytes: 0,
            max_bytes: usize::MAX,
        }
    }

    /// Continues as far as the budget allows. Reads see the store at `current`.
    pub(crate) fn advance(
        &mut self,
        store: &Store,
        current: i64,
        budget: &mut Budget,
    ) -> Result<Next> {
        while let Some(todo) = self.todo.pop() {
            if let Some(unfinished) = self.plan(store, todo, budget)? {
                self.todo.push(unfinished);
                return Ok(Next::Yield);
            }
        }
        while !budget.is_spent() {
            if let Some(mut cursor) = self.cursor.take() {
                if !cursor.read_more(store, budget)? {
                    self.cursor = Some(cursor);
                    break;
                }
                // Charge for the read itself, so that many empty reads also use up the budget.
                budget.spend(0);
                self.read_bytes = self.read_bytes.saturating_add(cursor.bytes());
                self.answer(ResponseOp::Range(cursor.finish()));
            }
            match self.steps.pop_front() {
                Some(Step::Open { succeeded }) => {
                    budget.spend(0);
                    self.open.push(TxnResponse { succeeded, ..TxnResponse::default() });
                }
                Some(Step::Range(range)) => {
                    let room = self.max_bytes.saturating_sub(self.read_bytes);
                    let cursor = RangeCursor::at(store, range, current)?;
                    self.cursor = Some(cursor.with_answer_limit(room));
                }
                Some(Step::Put(put)) => return Ok(Next::Put(put)),
                Some(Step::DeleteRange(delete)) => return Ok(Next::DeleteRange(delete)),
                Some(Step::Close) | None => {
                    let closed = self.open.pop().unwrap_or_default();
                    if self.open.is_empty() {
                        return Ok(Next::Done(closed));
                    }
                    budget.spend(0);
                    self.answer(ResponseOp::Txn(closed));
                }
            }
        }
        Ok(Next::Yield)
    }

    /// Adds the response of an operation to the innermost transaction that is still open.
    pub(crate) fn answer(&mut self, response: ResponseOp) {
        if let Some(txn) = self.open.last_mut() {
            txn.responses.push(response);
        }
    }

    /// The least size that the answers of the reads will have, estimated.
    pub(crate) fn bytes(&self) -> usize {
        self.read_bytes.saturating_add(self.cursor.as_ref().map_or(0, RangeCursor::bytes))
    }

    /// Skips all remaining reads. They are validated, and so cannot change the outcome.
    pub(crate) fn skip_reads(&mut self) {
        self.cursor = None;
        self.steps.retain(|step| !matches!(step, Step::Range(_)));
    }

    /// Whether a revision that the transaction reads was compacted since it began.
    fn is_compacted(&self, store: &Store) -> bool {
        self.at < store.compact_revision
            || self.cursor.as_ref().is_some_and(|cursor| cursor.is_compacted(store))
    }

    /// Checks one condition or operation. Returns it if the budget ran out before it was done.
    fn plan(&mut self, store: &Store, todo: Todo, budget: &mut Budget) -> Result<Option<Todo>> {
        if budget.is_spent() {
            return Ok(Some(todo));
        }
        let step = match todo {
            Todo::Evaluate(mut conditions) => {
                let Some(succeeded) = conditions.evaluate(store, self.at, budget)? else {
                    return Ok(Some(Todo::Evaluate(conditions)));
                };
                let TxnRequest { success, failure, .. } = conditions.txn;
                let ops = if succeeded { success } else { failure };
                self.todo.push(Todo::Close);
                self.todo.extend(ops.into_iter().rev().map(Todo::Check));
                Step::Open { succeeded }
            }
            Todo::Check(RequestOp::Txn(txn)) => {
                budget.spend(0);
                self.todo.push(Todo::Evaluate(Conditions::new(txn)));
                return Ok(None);
            }
            Todo::Check(RequestOp::Range(range)) => {
                self.check_range(store, &range)?;
                Step::Range(range)
            }
            Todo::Check(RequestOp::Put(put)) => {
                check_put(store, &put)?;
                Step::Put(put)
            }
            Todo::Check(RequestOp::DeleteRange(delete)) => Step::DeleteRange(delete),
            Todo::Check(RequestOp::Nothing) => return Err(Error::KeyNotFound),
            Todo::Close => Step::Close,
        };
        // Charge for each item, so that a transaction with many operations also yields.
        budget.spend(0);
        self.steps.push_back(step);
        Ok(None)
    }

    /// Checks the revision of a read. As in etcd, a negative one is not treated as "newest" here.
    fn check_range(&self, store: &Store, request: &RangeRequest) -> Result<()> {
        match request.revision {
            0 => Ok(()),
            revision if revision > self.at => Err(Error::FutureRev),
            revision if revision < store.compact_revision => Err(Error::Compacted),
            _ => Ok(()),
        }
    }
}

fn check_put(store: &Store, request: &PutRequest) -> Result<()> {
    store.check_lease(request.lease)?;
    let needs_key = request.ignore_value || request.ignore_lease;
    match needs_key && store.current_version(&request.key)?.is_none() {
        true => Err(Error::KeyNotFound),
        false => Ok(()),
    }
}

/// The conditions of a transaction, checked one after the other until one does not hold.
#[derive(Clone, Debug)]
struct Conditions {
    txn: TxnRequest,
    /// The position of the next condition.
    next: usize,
    /// The keys of the current condition's range that are still to be checked.
    unchecked: Option<KeyRange>,
    /// Whether the current condition's range has contained any key so far.
    found: bool,
}

impl Conditions {
    fn new(txn: TxnRequest) -> Self {
        Self { txn, next: 0, unchecked: None, found: false }
    }

    /// Whether all conditions hold; `None` if the budget was spent before that is known.
    fn evaluate(&mut self, store: &Store, at: i64, budget: &mut Budget) -> Result<Option<bool>> {
        while let Some(compare) = self.txn.compare.get(self.next) {
            let whole_range = || KeyRange::new(&compare.key, &compare.range_end);
            let range = self.unchecked.take().unwrap_or_else(whole_range);
            for item in store.keys(&range, at) {
                let (key, version) = item?;
                if budget.is_spent() {
                    self.unchecked = Some(range.starting_at(key));
                    return Ok(None);
                }
                let kv = match (version, compare.target()) {
                    (None, _) => {
                        budget.spend(0);
                        continue;
                    }
                    (Some(version), CompareTarget::Value | CompareTarget::Lease) => {
                        store.row(version)?
                    }
                    (Some(version), _) => version.without_value(key),
                };
                budget.spend(kv.value.len());
                self.found = true;
                if !holds_for(compare, &kv) {
                    return Ok(Some(false));
                }
            }
            if !std::mem::take(&mut self.found) && !holds_for_missing_key(compare) {
                return Ok(Some(false));
            }
            self.next += 1;
            // Charge for the condition itself, in case its range is empty.
            budget.spend(0);
            if budget.is_spent() {
                return Ok(None);
            }
        }
        Ok(Some(true))
    }
}

fn holds_for(compare: &Compare, kv: &KeyValue) -> bool {
    let order = match compare.operand() {
        TargetUnion::Version(version) => kv.version.cmp(&version),
        TargetUnion::CreateRevision(revision) => kv.create_revision.cmp(&revision),
        TargetUnion::ModRevision(revision) => kv.mod_revision.cmp(&revision),
        TargetUnion::Value(value) => kv.value.cmp(&value),
        TargetUnion::Lease(lease) => kv.lease.cmp(&lease),
    };
    match compare.result() {
        CompareResult::Equal => order.is_eq(),
        CompareResult::NotEqual => order.is_ne(),
        CompareResult::Greater => order.is_gt(),
        CompareResult::Less => order.is_lt(),
    }
}

/// Whether a condition holds for a missing key. A condition on the value never does; version,
/// revisions and lease count as 0.
fn holds_for_missing_key(compare: &Compare) -> bool {
    compare.target() != CompareTarget::Value && holds_for(compare, &KeyValue::default())
}

/// A read-only transaction, executed in many steps like a [`RangeCursor`], at one revision.
#[derive(Clone, Debug)]
pub struct TxnCursor {
    request: TxnRequest,
    txn: Txn,
}

impl TxnCursor {
    /// Begins the transaction.
    #[must_use]
    pub fn new(store: &Store, request: TxnRequest) -> Self {
        Self { txn: Txn::new(store.revision, request.clone()), request }
    }

    /// Limits the keys and values of all reads together, and with them the memory.
    #[must_use]
    pub fn with_answer_limit(mut self, max_bytes: usize) -> Self {
        self.txn.max_bytes = max_bytes;
        self
    }

    /// Continues as far as the budget allows. Returns the response once the transaction is done. If
    /// the revision at which it began was compacted, it restarts.
    ///
    /// # Errors
    /// The errors of [`Store::txn`]; [`Error::Compacted`] if the revision of a pending read was
    /// compacted meanwhile; [`Error::Invalid`] if it is not
    /// [read-only](crate::check::is_read_only), or exceeds its [limit](Self::with_answer_limit).
    pub fn step(&mut self, store: &Store, budget: &mut Budget) -> Result<Option<TxnResponse>> {
        if self.txn.is_compacted(store) {
            *self = Self::new(store, self.request.clone()).with_answer_limit(self.txn.max_bytes);
        }
        let at = self.txn.at;
        let next = self.txn.advance(store, at, budget)?;
        check_answer(self.txn.bytes(), self.txn.max_bytes)?;
        match next {
            Next::Yield => Ok(None),
            Next::Done(response) => Ok(Some(TxnResponse { header: header(at), ..response })),
            Next::Put(_) | Next::DeleteRange(_) => {
                Err(Error::Invalid("a transaction that writes was sent as a read".into()))
            }
        }
    }
}
