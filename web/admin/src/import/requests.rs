//! The requests of an import and of its undo. Each write is guarded by the revisions of its keys,
//! so it can be repeated when its answer is lost.

use api::kv::{
    Compare, CompareResult, DeleteRangeRequest, KeyValue, PutRequest, RangeRequest, RequestOp,
    ResponseOp, TargetUnion, TxnRequest, TxnResponse,
};
use api::lease::{LeaseGrantRequest, LeaseGrantResponse};
use api::limits::TXN_OPS;
use api::{Bytes, Code, Error};

/// The number of attempts at a request. A cluster may briefly have no leader.
const ATTEMPTS: u32 = 5;

/// The cluster, and the user who waits for it.
pub(super) trait Session {
    async fn txn(&self, txn: TxnRequest) -> api::Result<TxnResponse>;

    async fn grant(&self, grant: LeaseGrantRequest) -> api::Result<LeaseGrantResponse>;

    /// Waits before another attempt.
    async fn pause(&self);

    /// Whether the user wants no further request to be sent.
    fn is_canceled(&self) -> bool;

    /// Shows the progress.
    fn show(&self, line: String);
}

/// Why an import or an undo has ended early.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Stop {
    Canceled,
    /// A request has failed.
    Failed(Error),
    /// The file or the cluster does not allow the import. The text is for the user.
    Refused(String),
    /// A key is not as the preview has found it.
    Changed {
        key: Bytes,
        /// Whether an unanswered put may have come before that change.
        is_in_doubt: bool,
    },
}

/// A put or a deletion of one key.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Change {
    pub(super) key: Bytes,
    /// The `mod_revision` that the key must have; 0 if it must not exist.
    pub(super) expected: i64,
    /// The new value; `None` deletes the key.
    pub(super) value: Option<Bytes>,
    pub(super) lease: i64,
}

/// The present state of the key of a [`Change`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum KeyState {
    /// The key has the expected revision.
    Unchanged,
    /// The key is as the change would leave it, and has this `mod_revision`.
    AsWritten(i64),
    Other,
}

impl Change {
    /// The bytes that the change adds to a transaction, which has its key twice.
    pub(super) fn size(&self) -> usize {
        2 * self.key.len() + self.value.as_ref().map_or(0, Bytes::len)
    }

    fn guard(&self) -> Compare {
        let expected = TargetUnion::ModRevision(self.expected);
        Compare::new(self.key.clone(), CompareResult::Equal, expected)
    }

    fn op(&self) -> RequestOp {
        let (key, lease) = (self.key.clone(), self.lease);
        match self.value.clone() {
            Some(value) => RequestOp::Put(PutRequest { key, value, lease, ..<_>::default() }),
            None => RequestOp::DeleteRange(DeleteRangeRequest { key, ..<_>::default() }),
        }
    }

    fn state(&self, stored: Option<KeyValue>) -> KeyState {
        let (revision, lease) = stored.as_ref().map_or((0, 0), |kv| (kv.mod_revision, kv.lease));
        if revision == self.expected {
            KeyState::Unchanged
        } else if stored.map(|kv| kv.value) == self.value && lease == self.lease {
            KeyState::AsWritten(revision)
        } else {
            KeyState::Other
        }
    }
}

/// Applies all changes, and returns their revision; or none of them, if a key has another revision
/// than expected. Sets `is_in_doubt` when an attempt may have been applied without an answer.
pub(super) async fn write(
    session: &impl Session,
    changes: &[Change],
    is_in_doubt: &mut bool,
) -> Result<Option<i64>, Stop> {
    let txn = TxnRequest {
        compare: changes.iter().map(Change::guard).collect(),
        success: changes.iter().map(Change::op).collect(),
        failure: Vec::new(),
    };
    let answer = send(session, || session.txn(txn.clone()), is_in_doubt).await?;
    Ok(answer.succeeded.then_some(answer.header.revision))
}

/// Grants a lease, and returns its id. One whose answer is lost has no keys, and just expires.
pub(super) async fn grant(session: &impl Session, ttl: i64) -> Result<i64, Stop> {
    let request =
        LeaseGrantRequest { ends_with_keys: true, ..LeaseGrantRequest::new(0, ttl.max(1)) };
    Ok(send(session, || session.grant(request), &mut false).await?.id)
}

/// Reads the keys of changes, and compares them with these.
pub(super) async fn states(
    session: &impl Session,
    changes: &[Change],
) -> Result<Vec<KeyState>, Stop> {
    let get = |change: &Change| RangeRequest { key: change.key.clone(), ..<_>::default() };
    let (stored, _) = read(session, changes.iter().map(get).collect()).await?;
    Ok(changes.iter().zip(stored).map(|(change, stored)| change.state(stored)).collect())
}

/// Reads one key for each request. Also returns the cluster's revision.
pub(super) async fn read(
    session: &impl Session,
    requests: Vec<RangeRequest>,
) -> Result<(Vec<Option<KeyValue>>, i64), Stop> {
    let (mut stored, mut revision, mut count) = (Vec::new(), 0, TXN_OPS);
    while stored.len() < requests.len() {
        count = count.min(requests.len() - stored.len());
        let part = requests[stored.len()..][..count].iter().cloned();
        let txn = TxnRequest { success: part.map(RequestOp::Range).collect(), ..<_>::default() };
        let answer = match send(session, || session.txn(txn.clone()), &mut false).await {
            // The response is too large for one message, so retry with fewer keys.
            Err(Stop::Failed(Error::Invalid(_))) if count > 1 => {
                count = count.div_ceil(4);
                continue;
            }
            answer => answer?,
        };
        let wanted = stored.len() + count;
        revision = answer.header.revision;
        stored.extend(answer.responses.into_iter().filter_map(|response| match response {
            ResponseOp::Range(mut found) => Some(found.kvs.pop()),
            _ => None,
        }));
        if stored.len() != wanted {
            return Err(Stop::Failed(Error::Invalid("the response is incomplete".into())));
        }
    }
    Ok((stored, revision))
}

async fn send<T, F: Future<Output = api::Result<T>>>(
    session: &impl Session,
    request: impl Fn() -> F,
    is_in_doubt: &mut bool,
) -> Result<T, Stop> {
    let mut attempts = 0;
    while !session.is_canceled() {
        attempts += 1;
        let answer = request().await;
        *is_in_doubt |= answer.as_ref().is_err_and(Error::may_have_been_applied);
        let is_outage = answer.as_ref().is_err_and(|error| error.code() == Code::Unavailable);
        if !is_outage || attempts == ATTEMPTS {
            return answer.map_err(Stop::Failed);
        }
        session.pause().await;
    }
    Err(Stop::Canceled)
}
