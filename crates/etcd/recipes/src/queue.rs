//! The queue of a lock or an election. The caller with the oldest key has the lock, or leads.
//!
//! ```text
//!  NAME/7c   created at revision 4   ◄── has the lock, or leads
//!  NAME/31   created at revision 6   ◄── waits until all older keys are deleted
//!  NAME/5a   created at revision 9   ◄── waits until all older keys are deleted
//! ```
//!
//! Each key is attached to the lease whose id is in its name, and is deleted with that lease. A
//! caller that reconnects with the same lease therefore keeps its position.
//!
//! The queue is read once, and then followed with one watch. So a wait may last longer than the
//! caller's token, which is checked only when a watch is created.

use api::kv::{
    Compare, CompareResult, DeleteRangeRequest, KeyValue, PutRequest, PutResponse, RangeRequest,
    RangeResponse, RequestOp, ResponseHeader, SortOrder, SortTarget, TargetUnion, TxnRequest,
};
use api::lease::{LeaseGrantRequest, LeaseGrantResponse};
use api::watch::{EventType, WatchCreateRequest, WatchResponse};
use api::{Bytes, Code, Result, prefix_end};

use crate::{Events, Member, call_typed, to_service_error, unknown};

/// The TTL of the lease if the caller has none, in seconds. This lease is not renewed.
const LEASE_SECONDS: i64 = 60;

const EXPIRED: &str = "mutex: session is expired";

/// All keys of one lock or election.
pub(crate) struct Queue<'a, M> {
    member: &'a M,
    prefix: Bytes,
}

/// A caller's key in the queue.
pub(crate) struct QueuedKey {
    pub(crate) key: Bytes,
    pub(crate) lease: i64,
    /// The revision at which the key was created.
    pub(crate) created: i64,
}

/// A drop guard that deletes a caller's key if its wait is cancelled or fails.
struct Withdrawal<'a, M: Member> {
    member: &'a M,
    key: Bytes,
    /// What holds as long as no later call with the same lease has taken the key over. `None` if
    /// there is nothing to delete.
    condition: Option<TargetUnion>,
}

impl<M: Member> Drop for Withdrawal<'_, M> {
    fn drop(&mut self) {
        if let Some(condition) = self.condition.take() {
            let is_written = matches!(condition, TargetUnion::ModRevision(_));
            self.member.withdraw(deletion(&self.key, condition).into(), is_written);
        }
    }
}

impl<'a, M: Member> Queue<'a, M> {
    pub(crate) fn new(member: &'a M, name: &[u8]) -> Self {
        Self { member, prefix: [name, b"/"].concat().into() }
    }

    /// Puts the key of this lease into the queue, and waits until it is the oldest.
    pub(crate) async fn acquire(
        &self,
        lease: i64,
        value: Bytes,
    ) -> Result<(QueuedKey, ResponseHeader)> {
        let member = self.member;
        let lease = match lease {
            0 => {
                let grant = LeaseGrantRequest::new(0, LEASE_SECONDS);
                call_typed::<LeaseGrantResponse>(member, grant.into()).await?.id
            }
            lease => lease,
        };
        let key: Bytes = [&self.prefix, format!("{lease:x}").as_bytes()].concat().into();
        // The put may take effect although it is cancelled, or its answer is lost.
        let condition = Some(TargetUnion::Version(1));
        let mut withdrawal = Withdrawal { member, key: key.clone(), condition };
        let put = PutRequest { key: key.clone(), value, lease, prev_kv: true, ..<_>::default() };
        let put: Result<PutResponse> = call_typed(member, put.into()).await;
        let PutResponse { header, prev_kv } = put.inspect_err(|error| {
            withdrawal.condition.take_if(|_| error.code() != Code::Unavailable);
        })?;
        withdrawal.condition = Some(TargetUnion::ModRevision(header.revision));
        let created = prev_kv.map_or(header.revision, |kv| kv.create_revision);
        let queued = QueuedKey { key, lease, created };
        let header = self.wait(&queued).await?;
        withdrawal.condition = None;
        Ok((queued, header))
    }

    /// Waits until all keys that are older than `queued` are deleted. Fails as soon as its own is.
    async fn wait(&self, queued: &QueuedKey) -> Result<ResponseHeader> {
        loop {
            let read =
                RangeRequest { max_create_revision: queued.created, keys_only: true, ..self.all() };
            // The keys are sorted by name. The version of each is set to 0 once it is deleted.
            let RangeResponse { mut header, mut kvs, .. } =
                call_typed(self.member, read.into()).await?;
            if !kvs.iter().any(|kv| kv.key == queued.key) {
                return Err(unknown(EXPIRED));
            }
            // A transaction may have created others at the same revision. They are not older.
            kvs.retain(|kv| kv.create_revision < queued.created);
            let mut older = kvs.len();
            if older == 0 {
                return Ok(header);
            }
            let mut events = self.events(header.revision);
            while let Some(response) = next_changes(&mut events).await? {
                header = response.header;
                for event in response.events.iter().filter(|e| e.kind() == EventType::Delete) {
                    if event.kv.key == queued.key {
                        return Err(unknown(EXPIRED));
                    }
                    if let Ok(index) = kvs.binary_search_by(|kv| kv.key.cmp(&event.kv.key)) {
                        older -= usize::from(std::mem::take(&mut kvs[index].version) != 0);
                    }
                }
                if older == 0 {
                    return self.confirm(queued).await.map(|()| header);
                }
            }
        }
    }

    /// Checks that a key still exists, because the member that serves the watch may lag. If the
    /// caller's token has ended, the watch has to do.
    async fn confirm(&self, queued: &QueuedKey) -> Result<()> {
        let read = RangeRequest { key: queued.key.clone(), ..RangeRequest::default() };
        let is_ours = |kv: &KeyValue| kv.create_revision == queued.created;
        match self.member.call(read.into()).await.map(RangeResponse::try_from) {
            Ok(Ok(read)) if read.kvs.iter().any(is_ours) => Ok(()),
            Ok(_) => Err(unknown(EXPIRED)),
            Err(error) if api::Error::OF_LOGINS.contains(&error) => Ok(()),
            Err(error) => Err(to_service_error(error)),
        }
    }

    /// The oldest keys, the oldest first; with a limit of 0 all of them.
    pub(crate) async fn oldest(&self, limit: i64) -> Result<RangeResponse> {
        let (sort_order, sort_target) = (SortOrder::Ascend.into(), SortTarget::Create.into());
        let read = RangeRequest { limit, sort_order, sort_target, ..self.all() };
        call_typed(self.member, read.into()).await
    }

    /// Watches all keys after this revision.
    pub(crate) fn events(&self, revision: i64) -> M::Events {
        let RangeRequest { key, range_end, .. } = self.all();
        let start_revision = revision + 1;
        self.member.watch(WatchCreateRequest { key, range_end, start_revision, ..<_>::default() })
    }

    fn all(&self) -> RangeRequest {
        let (key, range_end) = (self.prefix.clone(), prefix_end(&self.prefix));
        RangeRequest { key, range_end, ..RangeRequest::default() }
    }
}

/// The next response of a watch; `None` if its history is compacted, and has to be read again.
pub(crate) async fn next_changes(events: &mut impl Events) -> Result<Option<WatchResponse>> {
    match events.next().await.map_err(to_service_error)? {
        response if !response.canceled => Ok(Some(response)),
        response if response.compact_revision != 0 => Ok(None),
        response => Err(unknown(&response.cancel_reason)),
    }
}

/// A transaction that runs an operation if a key meets a condition.
pub(crate) fn only_if(key: &Bytes, condition: TargetUnion, operation: RequestOp) -> TxnRequest {
    let compare = vec![Compare::new(key.clone(), CompareResult::Equal, condition)];
    TxnRequest { compare, success: vec![operation], failure: Vec::new() }
}

/// A transaction that deletes a key if it meets a condition.
pub(crate) fn deletion(key: &Bytes, condition: TargetUnion) -> TxnRequest {
    let delete = DeleteRangeRequest { key: key.clone(), ..DeleteRangeRequest::default() };
    only_if(key, condition, RequestOp::DeleteRange(delete))
}
