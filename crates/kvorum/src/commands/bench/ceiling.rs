//! A server that answers with constants, to measure the cost of gRPC alone.

use anyhow::{Context, Result};
use clap::Args;
use etcd_grpc::Encoded;
use etcd_grpc::etcdserverpb as pb;
use etcd_grpc::etcdserverpb::kv_server::{Kv, KvServer};
use hyper_util::rt::{TokioExecutor, TokioIo};
use hyper_util::server::conn::auto::Builder;
use hyper_util::service::TowerToHyperService;
use tokio::net::TcpListener;
use tonic::{Request, Response, Status};

use crate::transport::url::ListenUrl;

/// Flags of `kvorum bench ceiling`.
#[derive(Clone, Debug, Args)]
pub(crate) struct CeilingArgs {
    /// The URL to listen on
    #[arg(long, default_value = "http://127.0.0.1:2379")]
    listen_client_urls: ListenUrl,
    /// Size of the value in range responses, in bytes
    #[arg(long, default_value_t = 8)]
    val_size: usize,
}

/// Serves until the process ends.
pub(crate) async fn serve(args: &CeilingArgs) -> Result<()> {
    let url = &args.listen_client_urls;
    let listener = TcpListener::bind((url.host.as_str(), url.port)).await;
    let listener = listener.with_context(|| format!("{url} cannot be used; choose another one"))?;
    println!("answers with constants at {}", listener.local_addr()?);
    let value = vec![b'x'; args.val_size].into();
    let pair = pb::KeyValue { key: "key".into(), value, ..Default::default() };
    let service = TowerToHyperService::new(KvServer::new(ConstantKv(pair)));
    loop {
        let (stream, _) = listener.accept().await?;
        stream.set_nodelay(true)?;
        let service = service.clone();
        tokio::spawn(async move {
            let server = Builder::new(TokioExecutor::new());
            // An error here means that the client has disconnected.
            let _ = server.serve_connection(TokioIo::new(stream), service).await;
        });
    }
}

struct ConstantKv(pb::KeyValue);

#[tonic::async_trait]
impl Kv for ConstantKv {
    async fn put(&self, _: Request<pb::PutRequest>) -> Result<Response<pb::PutResponse>, Status> {
        Ok(Response::new(pb::PutResponse::default()))
    }

    async fn txn(
        &self,
        _: Request<Encoded<pb::TxnRequest>>,
    ) -> Result<Response<pb::TxnResponse>, Status> {
        Ok(Response::new(pb::TxnResponse { succeeded: true, ..Default::default() }))
    }

    async fn range(
        &self,
        _: Request<pb::RangeRequest>,
    ) -> Result<Response<pb::RangeResponse>, Status> {
        let kvs = vec![self.0.clone()];
        Ok(Response::new(pb::RangeResponse { kvs, count: 1, ..Default::default() }))
    }
}
