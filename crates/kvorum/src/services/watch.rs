//! The Watch service. Each gRPC stream is a separate client session at the member, so the member's
//! watch ids can be passed through unchanged.

use etcd_grpc::etcdserverpb as pb;
use etcd_grpc::to_status;
use futures_util::stream::unfold;
use tonic::codegen::BoxStream;
use tonic::{Result, Streaming};

use super::{Services, normalize_status, options};
use crate::calls::task::Stream;

struct WatchDuplex {
    requests: Streaming<pb::WatchRequest>,
    /// Whether the client has sent its last request. It still receives events.
    is_half_closed: bool,
    stream: Stream,
}

#[tonic::async_trait]
impl pb::watch_server::Watch for Services {
    async fn watch(
        &self,
        request: tonic::Request<Streaming<pb::WatchRequest>>,
    ) -> Result<tonic::Response<BoxStream<pb::WatchResponse>>> {
        self.check_learner(None)?;
        let metadata = request.metadata();
        let (task, options) = (self.task(metadata)?, options(metadata, request.extensions())?);
        let stream = task.watch(options);
        let requests = request.into_inner();
        let duplex = WatchDuplex { requests, is_half_closed: false, stream };
        let answers = unfold(Some(duplex), async |duplex| {
            let mut duplex = duplex?;
            let answer = duplex.next().await;
            let is_last = answer.is_err();
            Some((answer, (!is_last).then_some(duplex)))
        });
        Ok(tonic::Response::new(Box::pin(answers)))
    }
}

impl WatchDuplex {
    /// Forwards requests to the member until there is an answer.
    async fn next(&mut self) -> Result<pb::WatchResponse> {
        loop {
            tokio::select! {
                request = self.requests.message(), if !self.is_half_closed => match request {
                    Ok(Some(request)) => self.stream.send(request),
                    Ok(None) => self.is_half_closed = true,
                    Err(status) => return Err(normalize_status(status)),
                },
                answer = self.stream.next() => {
                    return answer.map_err(|error| to_status(&error));
                }
            }
        }
    }
}
