//! A local S3 server with one bucket, backed by a temporary directory.

use std::net::{Ipv4Addr, TcpListener};
use std::sync::{Arc, Mutex};

use http::{Request, Response, StatusCode};
use hyper::body::Incoming;
use hyper::service::{Service, service_fn};
use hyper_util::rt::{TokioExecutor, TokioIo};
use hyper_util::server::conn::auto::Builder;
use s3s::auth::SimpleAuth;
use s3s::service::{S3Service, S3ServiceBuilder};
use s3s_fs::FileSystem;
use tempfile::TempDir;
use tokio::task::{JoinHandle, JoinSet};

const USER: &str = "somebody";
pub(crate) const SECRET: &str = "a-secret-that-no-log-shows";

/// Gives the status with which a request is refused, if it is.
type Fault = Box<dyn FnMut(&Request<Incoming>) -> Option<StatusCode> + Send>;

/// A bucket named `bucket`.
pub(crate) struct Bucket {
    pub(crate) port: u16,
    fault: Arc<Mutex<Fault>>,
    service: S3Service,
    serving: Option<JoinHandle<()>>,
    dir: TempDir,
}

impl Bucket {
    pub(crate) fn start(port: u16) -> Self {
        let dir = tempfile::tempdir().expect("create a temp dir");
        std::fs::create_dir(dir.path().join("bucket")).expect("create a directory");
        let mut service = S3ServiceBuilder::new(FileSystem::new(dir.path()).expect("a directory"));
        service.set_auth(SimpleAuth::from_single(USER, SECRET));
        let fault = Arc::new(Mutex::new(Box::new(|_: &Request<Incoming>| None) as Fault));
        let mut bucket = Self { port, fault, service: service.build(), serving: None, dir };
        bucket.listen();
        bucket
    }

    /// Starts accepting connections, also after a [`stop`](Self::stop).
    pub(crate) fn listen(&mut self) {
        let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, self.port)).expect("a free port");
        listener.set_nonblocking(true).expect("a socket");
        let listener = tokio::net::TcpListener::from_std(listener).expect("a socket");
        let (s3, fault) = (self.service.clone(), self.fault.clone());
        let service = service_fn(move |request: Request<Incoming>| {
            let (s3, status) = (s3.clone(), fault.lock().expect("no panic")(&request));
            async move {
                let Some(status) = status else { return Service::call(&s3, request).await };
                let refusal = Response::builder().status(status).body(s3s::Body::empty());
                Ok(refusal.expect("a response"))
            }
        });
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

    /// Stores an object without a request.
    pub(crate) fn insert(&self, key: &str, bytes: &[u8]) {
        let path = self.dir.path().join("bucket").join(key);
        std::fs::create_dir_all(path.parent().expect("a parent")).expect("create a directory");
        std::fs::write(path, bytes).expect("write the file");
    }

    /// Refuses the requests for which `fault` gives a status.
    pub(crate) fn refuse(
        &self,
        fault: impl FnMut(&Request<Incoming>) -> Option<StatusCode> + Send + 'static,
    ) {
        *self.fault.lock().expect("no panic") = Box::new(fault);
    }

    /// Simulates an outage: closes the listener and all connections.
    pub(crate) async fn stop(&mut self) {
        let serving = self.serving.take().expect("the server is listening");
        serving.abort();
        drop(serving.await);
    }

    /// The environment variables that point an S3 client at this server.
    pub(crate) fn env(&self) -> [(&'static str, String); 5] {
        [
            ("AWS_ENDPOINT_URL", format!("http://127.0.0.1:{}", self.port)),
            ("AWS_ACCESS_KEY_ID", USER.into()),
            ("AWS_SECRET_ACCESS_KEY", SECRET.into()),
            ("AWS_REGION", "nowhere".into()),
            ("no_proxy", "*".into()),
        ]
    }
}
