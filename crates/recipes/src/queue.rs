//! The queue of a lock or an election. The caller with the oldest key has the lock, or leads.
//!
//! ```text
//!  NAME/7c   created at revision 4   ◄── has the lock, or leads
//!  NAME/31   created at revision 6   ◄── waits until the previous key is deleted
//!  NAME/5a   created at revision 9   ◄── waits until the previous key is deleted
//! ```
//!
//! Each key is attached to the lease whose id is in its name, and is deleted with that lease. A
//! caller that reconnects with the same lease therefore keeps its position.

use api::kv::{
    Compare, CompareResult, DeleteRangeRequest, KeyValue, PutRequest, RangeRequest, RangeResponse,
    RequestOp, ResponseHeader, ResponseOp, SortOrder, SortTarget, TargetUnion, TxnRequest,
    TxnResponse,
};
use api::lease::{LeaseGrantRequest, LeaseGrantResponse};
use api::watch::{EventType, WatchCreateRequest};
use api::{Bytes, Result, prefix_end};

use crate::{Events as _, Member, call_typed, mismatch, to_service_error, unknown};

/// The TTL of the lease if the caller has none, in seconds. This lease is not renewed.
const LEASE_SECONDS: i64 = 60;

/// All keys of one lock or election.
pub(crate) struct Queue<'a, M> {
    member: &'a M,
    prefix: Bytes,
}

/// A caller's key in the queue.
#[derive(Clone)]
pub(crate) struct QueuedKey {
    pub(crate) key: Bytes,
    pub(crate) lease: i64,
    /// The revision at which the key was created.
    pub(crate) created: i64,
}

/// A drop guard that deletes a caller's key if its wait is cancelled or fails.
struct DeleteOnDrop<'a, M: Member>(Option<(&'a M, &'a QueuedKey)>);

impl<M: Member> Drop for DeleteOnDrop<'_, M> {
    fn drop(&mut self) {
        if let Some((member, queued)) = self.0.take() {
            // If this fails, the key is deleted when its lease ends.
            member.send(deletion(&queued.key, queued.created).into());
        }
    }
}

impl<'a, M: Member> Queue<'a, M> {
    pub(crate) fn new(member: &'a M, name: &[u8]) -> Self {
        Self { member, prefix: [name, b"/"].concat().into() }
    }

    /// Creates the key for this lease with a value, or updates the existing one.
    pub(crate) async fn join(&self, lease: i64, value: Bytes) -> Result<QueuedKey> {
        let lease = match lease {
            0 => {
                let grant = LeaseGrantRequest { ttl: LEASE_SECONDS, id: 0 };
                call_typed::<LeaseGrantResponse>(self.member, grant.into()).await?.id
            }
            lease => lease,
        };
        let key: Bytes = [&self.prefix, format!("{lease:x}").as_bytes()].concat().into();
        let put = PutRequest { key: key.clone(), value, lease, ..PutRequest::default() };
        let get = RangeRequest { key: key.clone(), ..RangeRequest::default() };
        let txn = TxnRequest {
            compare: vec![created_at(&key, 0)],
            success: vec![RequestOp::Put(put.clone())],
            failure: vec![RequestOp::Range(get)],
        };
        let answer: TxnResponse = call_typed(self.member, txn.into()).await?;
        let queued = |created| QueuedKey { key: key.clone(), lease, created };
        let Some(ResponseOp::Range(found)) = answer.responses.first() else {
            return Ok(queued(answer.header.revision));
        };
        let found = found.kvs.first().ok_or_else(mismatch)?;
        let queued = queued(found.create_revision);
        if found.value != put.value {
            proclaim(self.member, &queued.key, queued.created, put).await?;
        }
        Ok(queued)
    }

    /// Waits until all keys that are older than `queued` are deleted.
    pub(crate) async fn wait(&self, queued: &QueuedKey) -> Result<ResponseHeader> {
        let mut guard = DeleteOnDrop(Some((self.member, queued)));
        loop {
            let older = RangeRequest {
                max_create_revision: queued.created - 1,
                ..self.first_by_creation(SortOrder::Descend)
            };
            let older: RangeResponse = call_typed(self.member, older.into()).await?;
            let Some(next_older) = older.kvs.first() else { break };
            self.wait_until_gone(&next_older.key, older.header.revision).await?;
        }
        // Check that our own key still exists: its lease may have expired during the wait.
        let ours = RangeRequest { key: queued.key.clone(), ..RangeRequest::default() };
        let ours: RangeResponse = call_typed(self.member, ours.into()).await?;
        guard.0 = None;
        match ours.kvs.first().is_some_and(|kv| kv.create_revision == queued.created) {
            true => Ok(ours.header),
            false => Err(unknown("mutex: session is expired")),
        }
    }

    async fn wait_until_gone(&self, key: &Bytes, revision: i64) -> Result<()> {
        let mut events = self.member.watch(WatchCreateRequest {
            key: key.clone(),
            start_revision: revision + 1,
            ..WatchCreateRequest::default()
        });
        loop {
            let answer = events.next().await.map_err(to_service_error)?;
            // If the watch is cancelled because of a compaction, the caller reads the queue again.
            let gone = answer.events.iter().any(|event| event.kind() == EventType::Delete);
            if gone || answer.canceled {
                return Ok(());
            }
        }
    }

    /// The oldest key, which has the lock or leads.
    pub(crate) async fn first(&self) -> Result<(ResponseHeader, Option<KeyValue>)> {
        let mut first: RangeResponse =
            call_typed(self.member, self.first_by_creation(SortOrder::Ascend).into()).await?;
        Ok((first.header, first.kvs.pop()))
    }

    /// Watches all keys after this revision.
    pub(crate) fn events(&self, revision: i64) -> M::Events {
        self.member.watch(WatchCreateRequest {
            key: self.prefix.clone(),
            range_end: prefix_end(&self.prefix),
            start_revision: revision + 1,
            ..WatchCreateRequest::default()
        })
    }

    /// A request for the oldest key (`Ascend`) or the newest key (`Descend`).
    fn first_by_creation(&self, order: SortOrder) -> RangeRequest {
        RangeRequest {
            key: self.prefix.clone(),
            range_end: prefix_end(&self.prefix),
            limit: 1,
            sort_order: order.into(),
            sort_target: SortTarget::Create.into(),
            ..RangeRequest::default()
        }
    }
}

/// Changes the value of a key, if its create revision is still `created`.
pub(crate) async fn proclaim(
    member: &impl Member,
    key: &Bytes,
    created: i64,
    put: PutRequest,
) -> Result<ResponseHeader> {
    let compare = vec![created_at(key, created)];
    let txn = TxnRequest { compare, success: vec![RequestOp::Put(put)], failure: Vec::new() };
    let answer: TxnResponse = call_typed(member, txn.into()).await?;
    match answer.succeeded {
        true => Ok(answer.header),
        false => Err(unknown("election: not leader")),
    }
}

/// A transaction that deletes a key, if its create revision is still `created`.
pub(crate) fn deletion(key: &Bytes, created: i64) -> TxnRequest {
    let delete = DeleteRangeRequest { key: key.clone(), ..DeleteRangeRequest::default() };
    TxnRequest {
        compare: vec![created_at(key, created)],
        success: vec![RequestOp::DeleteRange(delete)],
        failure: Vec::new(),
    }
}

fn created_at(key: &Bytes, revision: i64) -> Compare {
    Compare::new(key.clone(), CompareResult::Equal, TargetUnion::CreateRevision(revision))
}
