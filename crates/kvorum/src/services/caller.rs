//! Adapts a client's request to `recipes::Member`. Locks, elections and health checks use it to
//! send several requests on the client's behalf.

use api::session::{Request, Response};
use api::watch::{WatchCreateRequest, WatchRequest, WatchResponse};
use http::HeaderMap;
use tonic::metadata::MetadataMap;
use tonic::{Extensions, Result};

use super::{Services, options};
use crate::net::task::{CallOptions, Stream, TaskHandle};

/// A client's credentials and options, and a handle to the cluster that the request is for.
#[derive(Clone)]
pub(super) struct Caller {
    task: TaskHandle,
    options: CallOptions,
}

impl recipes::Member for Caller {
    type Events = Stream;

    async fn call(&self, request: Request) -> api::Result<Response> {
        self.task.call(request, self.options.clone()).await
    }

    fn watch(&self, create: WatchCreateRequest) -> Stream {
        let stream = self.task.watch(self.options.clone());
        stream.send(WatchRequest::Create(create));
        stream
    }

    fn send(&self, request: Request) {
        let caller = self.clone();
        tokio::spawn(async move { caller.task.call(request, caller.options).await });
    }
}

impl recipes::Events for Stream {
    async fn next(&mut self) -> api::Result<WatchResponse> {
        Self::next(self).await
    }
}

impl Services {
    /// The caller of a gRPC request. Fails if this member is a learner.
    pub(super) fn caller<T>(&self, request: &tonic::Request<T>) -> Result<Caller> {
        self.check_learner(None)?;
        self.caller_of(request.metadata(), request.extensions())
    }

    pub(super) fn http_caller(&self, headers: HeaderMap) -> Result<Caller> {
        self.caller_of(&MetadataMap::from_headers(headers), &Extensions::new())
    }

    fn caller_of(&self, metadata: &MetadataMap, extensions: &Extensions) -> Result<Caller> {
        Ok(Caller { task: self.task(metadata)?, options: options(metadata, extensions)? })
    }
}
