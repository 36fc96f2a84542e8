//! The KV service. Most calls are for this service, so they bypass the router, and run on the
//! connection's own task ([`executor`]).

use std::convert::Infallible;
use std::future::ready;

use api::session::{RangePartRequest, RangePartResponse};
use etcd_grpc::Encoded;
use etcd_grpc::etcdserverpb as pb;
use etcd_grpc::etcdserverpb::kv_server::KvServer;
use futures_util::future::Either;
use futures_util::stream::try_unfold;
use http::HeaderValue;
use http::header::CONTENT_TYPE;
use hyper::body::Incoming;
use tonic::body::Body;
use tonic::codec::CompressionEncoding;
use tonic::codegen::BoxStream;
use tonic::{Request, Response, Result};
use tower::Service as _;

use super::{Services, compression, large_range, normalized, with_limits};
use crate::transport::executor;
use crate::transport::origin::Addresses;

/// The content type prefix of gRPC-Web. The router handles such requests.
const GRPC_WEB: &[u8] = b"application/grpc-web";

/// Answers the requests of a port that are for the KV service.
#[derive(Clone)]
pub(crate) struct Kv {
    service: KvServer<Services>,
    addresses: Addresses,
}

impl Kv {
    pub(super) fn new(services: Services, addresses: Addresses) -> Self {
        Self { service: service(Services { defers_large_ranges: true, ..services }), addresses }
    }

    /// Whether a request is for the KV service, and is plain gRPC, not gRPC-Web.
    pub(crate) fn serves<B>(request: &http::Request<B>) -> bool {
        let kind = request.headers().get(CONTENT_TYPE).map_or(&b""[..], HeaderValue::as_bytes);
        request.uri().path().starts_with("/etcdserverpb.KV/") && !kind.starts_with(GRPC_WEB)
    }

    pub(crate) fn answer(
        &self,
        mut request: http::Request<Incoming>,
    ) -> impl Future<Output = Result<http::Response<Body>, Infallible>> + Send + use<> {
        if let Some(response) = self.addresses.reject(&request) {
            return Either::Left(ready(Ok(response.map(Body::new))));
        }
        compression::mirror_compression(request.headers_mut());
        let path = request.uri().path_and_query().cloned();
        let answer = self.service.clone().call(request);
        Either::Right(async move {
            Ok(large_range::replace_body(normalized(path.as_ref(), answer.await?)))
        })
    }
}

pub(super) fn service(services: Services) -> KvServer<Services> {
    let max = services.receive_bytes;
    with_limits!(KvServer::new(services), max)
}

#[tonic::async_trait]
impl pb::kv_server::Kv for Services {
    async fn range(
        &self,
        request: Request<pb::RangeRequest>,
    ) -> Result<Response<pb::RangeResponse>> {
        let may_defer = self.defers_large_ranges && !compression::is_wanted(request.metadata());
        let mut response = self.answer(request).await?;
        if may_defer {
            large_range::defer(&mut response);
        }
        Ok(response)
    }

    /// Streams a range in parts. A part is read only when the previous one is being sent.
    async fn range_stream(
        &self,
        request: Request<pb::RangeRequest>,
    ) -> Result<Response<BoxStream<pb::RangeStreamResponse>>> {
        executor::move_to_own_task().await;
        let (metadata, extensions, range) = request.into_parts();
        let (services, summary) = (self.clone(), pb::RangeResponse::default());
        let parts = try_unfold(Some((range, summary)), move |state| {
            let services = services.clone();
            let (metadata, extensions) = (metadata.clone(), extensions.clone());
            async move {
                let Some((range, summary)) = state else { return Ok(None) };
                let request = RangePartRequest { range: range.clone() };
                let request = Request::from_parts(metadata, extensions, request);
                let part = services.answer(request).await?.into_inner();
                let (response, rest) = next_part(range, summary, part);
                Ok(Some((pb::RangeStreamResponse { range_response: Some(response) }, rest)))
            }
        });
        Ok(Response::new(Box::pin(parts)))
    }

    async fn put(&self, request: Request<pb::PutRequest>) -> Result<Response<pb::PutResponse>> {
        self.answer(request).await
    }

    async fn delete_range(
        &self,
        request: Request<pb::DeleteRangeRequest>,
    ) -> Result<Response<pb::DeleteRangeResponse>> {
        self.answer(request).await
    }

    async fn txn(
        &self,
        request: Request<Encoded<pb::TxnRequest>>,
    ) -> Result<Response<pb::TxnResponse>> {
        let list_bytes = api::lists::of_txn(request.get_ref().bytes());
        self.decode_and_answer(request, list_bytes).await
    }

    async fn compact(
        &self,
        request: Request<pb::CompactionRequest>,
    ) -> Result<Response<pb::CompactionResponse>> {
        self.answer(request).await
    }
}

/// The rest of a range, with the header and the count of the parts so far.
type RemainingRange = (pb::RangeRequest, pb::RangeResponse);

/// Converts a part to the response for the client. Also returns the remaining range, if any.
fn next_part(
    mut range: pb::RangeRequest,
    mut summary: pb::RangeResponse,
    part: RangePartResponse,
) -> (pb::RangeResponse, Option<RemainingRange>) {
    let RangePartResponse { header, kvs, more, count, next } = part;
    // All parts show the state at one revision. Keep the first part's header, and send it with the
    // last part.
    if summary.count == 0 {
        summary.header = header;
    }
    summary.count += count;
    if next.is_empty() {
        return (pb::RangeResponse { kvs, more, ..summary }, None);
    }
    if range.revision <= 0 {
        range.revision = header.revision;
    }
    if range.limit > 0 {
        range.limit -= count;
    }
    range.key = next;
    (pb::RangeResponse { kvs, ..<_>::default() }, Some((range, summary)))
}
