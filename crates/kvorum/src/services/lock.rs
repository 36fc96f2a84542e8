//! The gRPC services Lock and Election, which the crate `recipes` implements.

use etcd_grpc::to_status;
use etcd_grpc::{v3electionpb as election, v3lockpb as lock};
use futures_util::stream::unfold;
use tonic::Result;
use tonic::codegen::BoxStream;

use super::Services;

type GrpcResult<T> = Result<tonic::Response<T>>;

fn to_grpc<T>(result: api::Result<T>) -> GrpcResult<T> {
    result.map(tonic::Response::new).map_err(|error| to_status(&error))
}

#[tonic::async_trait]
impl lock::lock_server::Lock for Services {
    async fn lock(
        &self,
        request: tonic::Request<lock::LockRequest>,
    ) -> GrpcResult<lock::LockResponse> {
        let caller = self.caller(&request)?;
        to_grpc(recipes::lock::lock(&caller, request.into_inner()).await)
    }

    async fn unlock(
        &self,
        request: tonic::Request<lock::UnlockRequest>,
    ) -> GrpcResult<lock::UnlockResponse> {
        let caller = self.caller(&request)?;
        to_grpc(recipes::lock::unlock(&caller, request.into_inner()).await)
    }
}

#[tonic::async_trait]
impl election::election_server::Election for Services {
    async fn campaign(
        &self,
        request: tonic::Request<election::CampaignRequest>,
    ) -> GrpcResult<election::CampaignResponse> {
        let caller = self.caller(&request)?;
        to_grpc(recipes::election::campaign(&caller, request.into_inner()).await)
    }

    async fn proclaim(
        &self,
        request: tonic::Request<election::ProclaimRequest>,
    ) -> GrpcResult<election::ProclaimResponse> {
        let caller = self.caller(&request)?;
        to_grpc(recipes::election::proclaim(&caller, request.into_inner()).await)
    }

    async fn leader(
        &self,
        request: tonic::Request<election::LeaderRequest>,
    ) -> GrpcResult<election::LeaderResponse> {
        let caller = self.caller(&request)?;
        to_grpc(recipes::election::leader(&caller, request.into_inner()).await)
    }

    async fn observe(
        &self,
        request: tonic::Request<election::LeaderRequest>,
    ) -> GrpcResult<BoxStream<election::LeaderResponse>> {
        let caller = self.caller(&request)?;
        let observer = recipes::election::Observer::new(caller, request.into_inner()).await;
        let observer = observer.map_err(|error| to_status(&error))?;
        let answers = unfold(Some(observer), async |observer| {
            let mut observer = observer?;
            let answer = observer.next().await.map_err(|error| to_status(&error));
            let is_last = answer.is_err();
            Some((answer, (!is_last).then_some(observer)))
        });
        Ok(tonic::Response::new(Box::pin(answers)))
    }

    async fn resign(
        &self,
        request: tonic::Request<election::ResignRequest>,
    ) -> GrpcResult<election::ResignResponse> {
        let caller = self.caller(&request)?;
        to_grpc(recipes::election::resign(&caller, request.into_inner()).await)
    }
}
