//! A local S3 server with one bucket, backed by a temporary directory.

use std::net::{Ipv4Addr, TcpListener};

use hyper_util::rt::{TokioExecutor, TokioIo};
use hyper_util::server::conn::auto::Builder;
use s3s::auth::SimpleAuth;
use s3s::service::{S3Service, S3ServiceBuilder};
use s3s_fs::FileSystem;
use tempfile::TempDir;
use tokio::task::{JoinHandle, JoinSet};

const USER: &str = "somebody";
pub(crate) const SECRET: &str = "a-secret-that-no-log-shows";

/// A bucket named `bucket`.
pub(crate) struct Bucket {
    port: u16,
    service: S3Service,
    serving: Option<JoinHandle<()>>,
    _dir: TempDir,
}

impl Bucket {
    pub(crate) fn start(port: u16) -> Self {
        let dir = tempfile::tempdir().expect("create a temp dir");
        std::fs::create_dir(dir.path().join("bucket")).expect("create a directory");
        let mut service = S3ServiceBuilder::new(FileSystem::new(dir.path()).expect("a directory"));
        service.set_auth(SimpleAuth::from_single(USER, SECRET));
        let mut bucket = Self { port, service: service.build(), serving: None, _dir: dir };
        bucket.listen();
        bucket
    }

    /// Starts accepting connections, also after a [`stop`](Self::stop).
    pub(crate) fn listen(&mut self) {
        let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, self.port)).expect("a free port");
        listener.set_nonblocking(true).expect("a socket");
        let listener = tokio::net::TcpListener::from_std(listener).expect("a socket");
        let service = self.service.clone();
        self.serving = Some(tokio::spawn(async move {
            // Keep the connections in a `JoinSet`, so that aborting this task also closes them.
            let mut connections = JoinSet::new();
            while let Ok((socket, _)) = listener.accept().await {
                let service = service.clone();
                connections.spawn(async move {
                    let server = Builder::new(TokioExecutor::new());
                    drop(server.serve_connection(TokioIo::new(socket), service).await);
                });
            }
        }));
    }

    /// Simulates an outage: closes the listener and all connections.
    pub(crate) async fn stop(&mut self) {
        let serving = self.serving.take().expect("the server is listening");
        serving.abort();
        drop(serving.await);
    }

    /// The environment variables that point an S3 client at this server.
    pub(crate) fn env(&self) -> [(&'static str, String); 4] {
        [
            ("AWS_ENDPOINT_URL", format!("http://127.0.0.1:{}", self.port)),
            ("AWS_ACCESS_KEY_ID", USER.into()),
            ("AWS_SECRET_ACCESS_KEY", SECRET.into()),
            ("AWS_REGION", "nowhere".into()),
        ]
    }
}
