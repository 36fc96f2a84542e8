//! The Lease service.

use api::limits::BATCHED_RENEWALS;
use etcd_grpc::{etcdserverpb as pb, to_status};
use futures_util::future::join_all;
use futures_util::stream::{StreamExt as _, iter};
use recipes::Member as _;
use tokio::sync::Semaphore;
use tonic::codegen::BoxStream;
use tonic::{Request, Response, Result, Status, Streaming};

use super::caller::Caller;
use super::{Services, mismatch, normalize_status};

/// What is left of [`BATCHED_RENEWALS`]. The first renewal of a batch does not count, so that a
/// client with one lease never waits for those with thousands.
static FREE_RENEWALS: Semaphore = Semaphore::const_new(BATCHED_RENEWALS);

#[tonic::async_trait]
impl pb::lease_server::Lease for Services {
    async fn lease_grant(
        &self,
        request: Request<pb::LeaseGrantRequest>,
    ) -> Result<Response<pb::LeaseGrantResponse>> {
        self.answer(request).await
    }

    async fn lease_revoke(
        &self,
        request: Request<pb::LeaseRevokeRequest>,
    ) -> Result<Response<pb::LeaseRevokeResponse>> {
        self.answer(request).await
    }

    /// Renews in batches: all messages that have arrived share one round trip to the quorum. The
    /// answers have the order of the messages, and the first error ends the stream.
    async fn lease_keep_alive(
        &self,
        request: Request<Streaming<pb::LeaseKeepAliveRequest>>,
    ) -> Result<Response<BoxStream<pb::LeaseKeepAliveResponse>>> {
        let caller = self.caller(&request)?;
        let batches = request.into_inner().ready_chunks(BATCHED_RENEWALS);
        let answers = batches.then(move |batch| renew_all(caller.clone(), batch)).flat_map(iter);
        Ok(Response::new(Box::pin(answers)))
    }

    async fn lease_time_to_live(
        &self,
        request: Request<pb::LeaseTimeToLiveRequest>,
    ) -> Result<Response<pb::LeaseTimeToLiveResponse>> {
        self.answer(request).await
    }

    async fn lease_leases(
        &self,
        request: Request<pb::LeaseLeasesRequest>,
    ) -> Result<Response<pb::LeaseLeasesResponse>> {
        self.answer(request).await
    }
}

async fn renew_all(
    caller: Caller,
    mut batch: Vec<Result<pb::LeaseKeepAliveRequest>>,
) -> Vec<Result<pb::LeaseKeepAliveResponse>> {
    if batch.len() == 1 {
        return vec![renew(&caller, batch.remove(0)).await];
    }
    // A task of its own returns the permits even if the client has stopped reading.
    let renewals = tokio::spawn(async move {
        let _permits = FREE_RENEWALS.acquire_many(batch.len() as u32 - 1).await;
        join_all(batch.into_iter().map(|request| renew(&caller, request))).await
    });
    renewals.await.unwrap_or_else(|error| vec![Err(Status::internal(error.to_string()))])
}

async fn renew(
    caller: &Caller,
    request: Result<pb::LeaseKeepAliveRequest>,
) -> Result<pb::LeaseKeepAliveResponse> {
    let answer = caller.call(request.map_err(normalize_status)?.into()).await;
    answer.map_err(|error| to_status(&error))?.try_into().map_err(|_| mismatch())
}
