//! The HTTP client for `object_store`. It is built on this program's own connection and TLS code.

use std::collections::BTreeMap;
use std::io;
use std::pin::Pin;
use std::sync::{Arc, Mutex, PoisonError};
use std::task::{Context, Poll};
use std::time::Duration;

use async_trait::async_trait;
use ctl::Target;
use futures_util::future::BoxFuture;
use http::Uri;
use http::header::PROXY_AUTHORIZATION;
use hyper::rt::{Read, ReadBufCursor, Write};
use hyper_util::client::legacy::Client;
use hyper_util::client::legacy::connect::proxy::Tunnel;
use hyper_util::client::legacy::connect::{Connected, Connection};
use hyper_util::rt::{TokioExecutor, TokioIo, TokioTimer};
use object_store::ClientOptions;
use object_store::client::{
    HttpClient, HttpConnector, HttpError, HttpErrorKind, HttpRequest, HttpRequestBody,
    HttpResponse, HttpResponseBody, HttpService,
};
use tokio::time::timeout;
use tokio_rustls::TlsConnector;
use tower::{Service, ServiceExt as _, service_fn};

use super::proxy::Proxies;
use crate::grpc_client::address::{Address, connect};
use crate::transport::tls::Stream;

const CONNECT_TIMEOUT: Duration = Duration::from_secs(5);
/// The timeout for the response headers, in addition to the time allowed for the upload.
const RESPONSE_TIMEOUT: Duration = Duration::from_secs(30);
/// The slowest upload that does not time out.
const MIN_UPLOAD_BYTES_PER_MS: u64 = 100;

/// A client with a connection pool. Its clones share the pool.
#[derive(Clone)]
pub(super) struct Connector {
    client: Client<Dialer, HttpRequestBody>,
    proxies: Arc<Proxies>,
}

impl Connector {
    pub(super) fn new(authority: Option<String>, proxies: Proxies) -> Self {
        let proxies = Arc::new(proxies);
        let dialer = Dialer { authority, proxies: proxies.clone(), addresses: Arc::default() };
        let client =
            Client::builder(TokioExecutor::new()).pool_timer(TokioTimer::new()).build(dialer);
        Self { client, proxies }
    }
}

impl HttpConnector for Connector {
    fn connect(&self, _: &ClientOptions) -> object_store::Result<HttpClient> {
        Ok(HttpClient::new(self.clone()))
    }
}

impl std::fmt::Debug for Connector {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("Connector")
    }
}

#[async_trait]
impl HttpService for Connector {
    async fn call(&self, mut request: HttpRequest) -> Result<HttpResponse, HttpError> {
        let uri = request.uri().clone();
        let proxy = self.proxies.to(&uri).map_err(|why| failed(HttpErrorKind::Unknown, why))?;
        // Within a tunnel, the login would reach the bucket.
        if uri.scheme_str() == Some("http")
            && let Some(login) = proxy.as_ref().and_then(|proxy| proxy.basic_auth())
        {
            request.headers_mut().insert(PROXY_AUTHORIZATION, login.clone());
        }
        let upload_time =
            Duration::from_millis(request.body().content_length() as u64 / MIN_UPLOAD_BYTES_PER_MS);
        let response = timeout(RESPONSE_TIMEOUT + upload_time, self.client.request(request)).await;
        let response =
            response.map_err(|elapsed| HttpError::new(HttpErrorKind::Timeout, elapsed))?;
        let response = response.map_err(|error| {
            let via = proxy.map(|proxy| format!(" through the proxy {}", origin(proxy.uri())));
            explain(error, &(origin(&uri) + &via.unwrap_or_default()))
        })?;
        let to_http_error = |error| HttpError::new(HttpErrorKind::Interrupted, error);
        Ok(response.map(|body| {
            HttpResponseBody::new(http_body_util::BodyExt::map_err(body, to_http_error))
        }))
    }
}

/// Names the causes of an error. `object_store` repeats no request whose error is `Unknown`.
fn explain(error: hyper_util::client::legacy::Error, route: &str) -> HttpError {
    let (is_connect, error) = (error.is_connect(), anyhow::Error::new(error));
    if !is_connect {
        return failed(HttpErrorKind::Interrupted, format!("{error:#}"));
    }
    let causes: Vec<String> = error.chain().skip(1).map(ToString::to_string).collect();
    let why = format!("cannot connect to {route}: {}", causes.join(": "));
    for cause in error.chain().filter_map(|cause| cause.downcast_ref::<io::Error>()) {
        let tls = cause.get_ref().and_then(|inner| inner.downcast_ref());
        if let Some(rustls::Error::InvalidCertificate(_)) = tls {
            let advice = "install the system's CA certificates, or set AWS_CA_BUNDLE";
            return failed(HttpErrorKind::Unknown, format!("{why}; {advice}"));
        } else if cause.kind() == io::ErrorKind::InvalidInput {
            return failed(HttpErrorKind::Unknown, why);
        }
    }
    failed(HttpErrorKind::Connect, why)
}

fn failed(kind: HttpErrorKind, why: String) -> HttpError {
    HttpError::new(kind, io::Error::other(why))
}

/// `SCHEME://HOST:PORT` of a URL.
fn origin(url: &Uri) -> String {
    let scheme = url.scheme_str().unwrap_or("https");
    let port = url.port_u16().unwrap_or(if scheme == "http" { 80 } else { 443 });
    format!("{scheme}://{}:{port}", url.host().unwrap_or_default())
}

/// Opens the connections of the pool.
#[derive(Clone)]
struct Dialer {
    /// The file with the CA certificates; without one, those of the system are used.
    authority: Option<String>,
    proxies: Arc<Proxies>,
    /// The addresses by their origins, so that the CA certificates are read once for each.
    addresses: Arc<Mutex<BTreeMap<String, Address>>>,
}

impl Dialer {
    /// Connects to a host. Through a proxy, TLS needs a tunnel, and plain requests do not.
    async fn dial(self, url: Uri) -> io::Result<Socket> {
        let address = self.address(&url)?;
        let Some(proxy) = self.proxies.to(&url).map_err(io::Error::other)? else {
            return Ok(Socket { stream: connect(address).await?, is_proxy: false });
        };
        let at = self.address(proxy.uri())?;
        let Address::Tcp { tls: Some((name, config)), .. } = address else {
            return Ok(Socket { stream: connect(at).await?, is_proxy: true });
        };
        let mut tunnel = Tunnel::new(proxy.uri().clone(), service_fn(move |_| connect(at.clone())));
        if let Some(login) = proxy.basic_auth() {
            tunnel = tunnel.with_auth(login.clone());
        }
        let stream = tunnel.oneshot(url).await.map_err(io::Error::other)?;
        let stream = TlsConnector::from(config).connect(name, stream.into_inner()).await?;
        Ok(Socket { stream: TokioIo::new(Box::new(stream)), is_proxy: false })
    }

    fn address(&self, url: &Uri) -> io::Result<Address> {
        let origin = origin(url);
        let mut addresses = self.addresses.lock().unwrap_or_else(PoisonError::into_inner);
        if let Some(known) = addresses.get(&origin) {
            return Ok(known.clone());
        }
        let target = Target { authority: self.authority.clone(), ..Target::default() };
        let address = Address::parse(&origin, &target);
        let mut address =
            address.map_err(|why| io::Error::new(io::ErrorKind::InvalidInput, why))?;
        if let Address::Tcp { tls: Some((_, config)), .. } = &mut address {
            Arc::make_mut(config).alpn_protocols = vec![b"http/1.1".into()];
        }
        addresses.insert(origin, address.clone());
        Ok(address)
    }
}

impl Service<Uri> for Dialer {
    type Response = Socket;
    type Error = io::Error;
    type Future = BoxFuture<'static, io::Result<Socket>>;

    fn poll_ready(&mut self, _: &mut Context<'_>) -> Poll<io::Result<()>> {
        Poll::Ready(Ok(()))
    }

    fn call(&mut self, url: Uri) -> Self::Future {
        let socket = self.clone().dial(url);
        Box::pin(async { timeout(CONNECT_TIMEOUT, socket).await? })
    }
}

struct Socket {
    stream: TokioIo<Box<dyn Stream>>,
    /// Whether a proxy reads the requests, which then keep their whole URL.
    is_proxy: bool,
}

impl Connection for Socket {
    fn connected(&self) -> Connected {
        Connected::new().proxy(self.is_proxy)
    }
}

impl Read for Socket {
    fn poll_read(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        buffer: ReadBufCursor<'_>,
    ) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_read(context, buffer)
    }
}

impl Write for Socket {
    fn poll_write(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        bytes: &[u8],
    ) -> Poll<io::Result<usize>> {
        Pin::new(&mut self.stream).poll_write(context, bytes)
    }

    fn poll_flush(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_flush(context)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_shutdown(context)
    }
}

#[cfg(test)]
mod tests {
    use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
    use tokio::net::TcpListener;

    use super::*;

    /// Gets a URL through a proxy that refuses all. Returns what it has read, and the result.
    async fn through_proxy(url: &str) -> (String, Result<HttpResponse, HttpError>) {
        let listener = TcpListener::bind("127.0.0.1:0").await.expect("a free port");
        let proxy = format!("a:b@{}", listener.local_addr().expect("an address"));
        let variable = |name: &str| (name == "ALL_PROXY").then(|| proxy.clone());
        let client = Connector::new(None, Proxies::new(variable, std::iter::empty()));
        let refuse = async {
            let (mut stream, mut head) = (listener.accept().await?.0, String::new());
            while !head.ends_with("\r\n\r\n") {
                head.push(stream.read_u8().await?.into());
            }
            stream.write_all(b"HTTP/1.1 407 No\r\nContent-Length: 0\r\n\r\n").await?;
            io::Result::Ok(head)
        };
        let request = http::Request::get(url).body(HttpRequestBody::empty()).expect("a request");
        let (head, response) = tokio::join!(refuse, client.call(request));
        (head.expect("a request arrives"), response)
    }

    #[tokio::test]
    async fn a_plain_request_reaches_the_proxy_with_its_url_and_the_login() {
        let (head, response) = through_proxy("http://bucket.invalid/a?b").await;
        assert!(head.starts_with("GET http://bucket.invalid/a?b HTTP/1.1\r\n"), "{head}");
        assert!(head.contains("proxy-authorization: Basic YTpi\r\n"), "{head}");
        assert_eq!(response.expect("an answer").status(), 407);
    }

    #[tokio::test]
    async fn a_refused_tunnel_is_explained() {
        let (head, response) = through_proxy("https://bucket.invalid/a").await;
        assert!(head.starts_with("CONNECT bucket.invalid:443 "), "{head}");
        let why = response.expect_err("there is no tunnel").to_string();
        assert!(why.contains("through the proxy http://127.0.0.1:"), "{why}");
        assert!(why.ends_with("proxy authorization required"), "{why}");
    }
}
