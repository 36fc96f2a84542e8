//! etcd's Lock service.

use api::kv::{DeleteRangeRequest, DeleteRangeResponse};
use api::lock::{LockRequest, LockResponse, UnlockRequest, UnlockResponse};
use api::{Bytes, Result};

use crate::queue::Queue;
use crate::{Member, call_typed};

/// Waits for a lock. Dropping the future stops waiting.
///
/// # Errors
/// Fails if a call fails or the lease ends.
pub async fn lock(member: &impl Member, request: LockRequest) -> Result<LockResponse> {
    let queue = Queue::new(member, &request.name);
    let (queued, header) = queue.acquire(request.lease, Bytes::new()).await?;
    Ok(LockResponse { header, key: queued.key })
}

/// Releases a lock.
///
/// # Errors
/// Fails if a call fails.
pub async fn unlock(member: &impl Member, request: UnlockRequest) -> Result<UnlockResponse> {
    let delete = DeleteRangeRequest { key: request.key, ..DeleteRangeRequest::default() };
    let answer: DeleteRangeResponse = call_typed(member, delete.into()).await?;
    Ok(UnlockResponse { header: answer.header })
}
