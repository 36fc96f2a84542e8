//! A client of an API server on this machine, which asks only for the metadata of objects.

use std::net::Ipv4Addr;
use std::sync::Arc;

use anyhow::{Result, ensure};
use api::Bytes;
use http::header::{ACCEPT, AUTHORIZATION, CONTENT_TYPE, HOST};
use http::{Method, Request, Response};
use http_body_util::{BodyExt as _, Full};
use hyper::body::Incoming;
use hyper::client::conn::http1::{SendRequest, handshake};
use hyper_util::rt::TokioIo;
use rustls::pki_types::{CertificateDer, ServerName};
use rustls::{ClientConfig, RootCertStore};
use tokio::net::TcpStream;
use tokio_rustls::TlsConnector;

/// The name in the server's certificate.
pub(super) const SERVER_NAME: &str = "localhost";
/// Whole objects would cost this client CPU time that the servers need.
const METADATA: &str = "application/json;as=PartialObjectMetadata;g=meta.k8s.io;v=v1";
const METADATA_LIST: &str = "application/json;as=PartialObjectMetadataList;g=meta.k8s.io;v=v1";

/// A client with one connection, which it opens when it needs it.
pub(super) struct Client {
    port: u16,
    token: String,
    tls: TlsConnector,
    connection: Option<SendRequest<Full<Bytes>>>,
}

impl Client {
    /// A client that trusts only this certificate.
    pub(super) fn new(port: u16, token: String, certificate: CertificateDer<'_>) -> Result<Self> {
        let mut roots = RootCertStore::empty();
        roots.add(certificate)?;
        #[expect(deprecated, reason = "its replacement takes minutes to build")]
        let provider = Arc::new(rustls::crypto::ring::default_provider());
        let config = ClientConfig::builder_with_provider(provider);
        let config = config.with_safe_default_protocol_versions()?.with_root_certificates(roots);
        let tls = TlsConnector::from(Arc::new(config.with_no_client_auth()));
        Ok(Self { port, token, tls, connection: None })
    }

    /// A client of the same server, with a connection of its own.
    pub(super) fn another(&self) -> Self {
        Self { port: self.port, token: self.token.clone(), tls: self.tls.clone(), connection: None }
    }

    /// Sends a request, and returns the body of its answer. Fails unless that reports success.
    pub(super) async fn call(&mut self, method: Method, path: &str, body: Bytes) -> Result<Bytes> {
        body_of(path, self.send(method, path, body).await?).await
    }

    /// Like [`Self::call`], for a GET whose answer is a list or plain text.
    pub(super) async fn list(&mut self, path: &str) -> Result<Bytes> {
        body_of(path, self.request(Method::GET, path, METADATA_LIST, Bytes::new()).await?).await
    }

    /// Sends a request, and returns as soon as its answer begins.
    pub(super) async fn send(
        &mut self,
        method: Method,
        path: &str,
        body: Bytes,
    ) -> Result<Response<Incoming>> {
        self.request(method, path, METADATA, body).await
    }

    async fn request(
        &mut self,
        method: Method,
        path: &str,
        accept: &str,
        body: Bytes,
    ) -> Result<Response<Incoming>> {
        let is_patch = method == Method::PATCH;
        let kind = if is_patch { "application/merge-patch+json" } else { "application/json" };
        let request = Request::builder().method(method).uri(path).header(HOST, SERVER_NAME);
        let request = request.header(AUTHORIZATION, format!("Bearer {}", self.token));
        let request = request.header(ACCEPT, accept).header(CONTENT_TYPE, kind);
        let mut connection = match self.connection.take().filter(|it| !it.is_closed()) {
            Some(connection) => connection,
            None => self.connect().await?,
        };
        connection.ready().await?;
        let response = connection.send_request(request.body(Full::new(body))?).await?;
        self.connection = Some(connection);
        Ok(response)
    }

    async fn connect(&self) -> Result<SendRequest<Full<Bytes>>> {
        let stream = TcpStream::connect((Ipv4Addr::LOCALHOST, self.port)).await?;
        stream.set_nodelay(true)?;
        let stream = self.tls.connect(ServerName::try_from(SERVER_NAME)?, stream).await?;
        let (sender, connection) = handshake(TokioIo::new(stream)).await?;
        tokio::spawn(connection);
        Ok(sender)
    }
}

/// Reads the body of an answer. Fails unless that reports success.
pub(super) async fn body_of(path: &str, response: Response<Incoming>) -> Result<Bytes> {
    let (status, body) = (response.status(), response.into_body().collect().await?.to_bytes());
    ensure!(status.is_success(), "{path}: {status}: {}", String::from_utf8_lossy(&body));
    Ok(body)
}
