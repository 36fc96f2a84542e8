//! The HTTP client for `object_store`. It is built on this program's own connection and TLS code.

use std::collections::BTreeMap;
use std::io;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use async_trait::async_trait;
use ctl::Target;
use http::header::{HOST, PROXY_AUTHORIZATION};
use http::{HeaderValue, Uri};
use hyper::client::conn::http1::{SendRequest, handshake};
use hyper_util::rt::TokioIo;
use object_store::ClientOptions;
use object_store::client::{
    HttpClient, HttpConnector, HttpError, HttpErrorKind, HttpRequest, HttpRequestBody,
    HttpResponse, HttpResponseBody, HttpService,
};
use tokio::time::timeout;
use tokio_rustls::TlsConnector;

use super::proxy::{Proxies, Proxy};
use crate::grpc_client::address::{Address, connect};
use crate::transport::tls::Stream;

const CONNECT_TIMEOUT: Duration = Duration::from_secs(5);
/// The timeout for the response headers, in addition to the time allowed for the upload.
const RESPONSE_TIMEOUT: Duration = Duration::from_secs(30);
/// The slowest upload that does not time out.
const MIN_UPLOAD_BYTES_PER_MS: u64 = 100;

/// A client with a connection pool for each host. Its clones share the pools.
#[derive(Clone)]
pub(super) struct Connector {
    /// The file with the CA certificates; without one, those of the system are used.
    authority: Option<String>,
    proxies: Arc<Proxies>,
    hosts: Arc<Mutex<BTreeMap<String, Host>>>,
}

struct Host {
    route: Route,
    idle: Vec<SendRequest<HttpRequestBody>>,
}

#[derive(Clone)]
struct Route {
    address: Address,
    proxy: Option<(Address, Proxy)>,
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

impl Connector {
    pub(super) fn new(authority: Option<String>, proxies: Proxies) -> Self {
        Self { authority, proxies: Arc::new(proxies), hosts: Arc::default() }
    }

    fn hosts(&self) -> std::sync::MutexGuard<'_, BTreeMap<String, Host>> {
        self.hosts.lock().unwrap_or_else(PoisonError::into_inner)
    }

    async fn connection(
        &self,
        url: &str,
        proxy: Option<Proxy>,
    ) -> Result<SendRequest<HttpRequestBody>, HttpError> {
        let route = {
            let mut hosts = self.hosts();
            if !hosts.contains_key(url) {
                let proxy = proxy.map(|proxy| self.address(&proxy.url).map(|at| (at, proxy)));
                let route = Route { address: self.address(url)?, proxy: proxy.transpose()? };
                hosts.insert(url.to_owned(), Host { route, idle: Vec::new() });
            }
            let host = hosts.get_mut(url).expect("inserted above");
            while let Some(idle) = host.idle.pop() {
                if idle.is_ready() {
                    return Ok(idle);
                }
            }
            host.route.clone()
        };
        let via = route.proxy.iter().map(|(_, proxy)| format!(" through the proxy {}", proxy.url));
        let via: String = via.collect();
        let stream = timeout(CONNECT_TIMEOUT, route.connect()).await;
        let stream = stream.unwrap_or_else(|_| Err(io::ErrorKind::TimedOut.into()));
        let stream = stream.map_err(|error| {
            let why = format!("cannot connect to {url}{via}: {error}");
            match error.get_ref().and_then(|inner| inner.downcast_ref()) {
                Some(rustls::Error::InvalidCertificate(_)) => failed(
                    HttpErrorKind::Unknown,
                    format!("{why}; install the system's CA certificates, or set AWS_CA_BUNDLE"),
                ),
                _ => failed(HttpErrorKind::Connect, why),
            }
        })?;
        let result = handshake(stream).await;
        let (sender, connection) =
            result.map_err(|error| HttpError::new(HttpErrorKind::Connect, error))?;
        // Drive the connection. Its error can be ignored, because the request then fails too.
        tokio::spawn(async { drop(connection.await) });
        Ok(sender)
    }

    /// The address of `http://HOST` or `https://HOST:PORT`.
    fn address(&self, url: &str) -> Result<Address, HttpError> {
        let port = match (url.rsplit_once(':'), url.starts_with("https:")) {
            (Some((_, port)), _) if port.parse::<u16>().is_ok() => "",
            (_, true) => ":443",
            (_, false) => ":80",
        };
        let target = Target { authority: self.authority.clone(), ..Target::default() };
        let address = Address::parse(&format!("{url}{port}"), &target);
        let mut address = address.map_err(|why| failed(HttpErrorKind::Unknown, why))?;
        if let Address::Tcp { tls: Some((_, config)), .. } = &mut address {
            Arc::make_mut(config).alpn_protocols = vec![b"http/1.1".into()];
        }
        Ok(address)
    }
}

impl Route {
    /// Connects to the host. Through a proxy, TLS needs a tunnel, and plain requests do not.
    async fn connect(self) -> io::Result<TokioIo<Box<dyn Stream>>> {
        let Some((at, proxy)) = self.proxy else { return connect(self.address).await };
        let mut stream = connect(at).await?.into_inner();
        if let Address::Tcp { address, tls: Some((name, config)) } = self.address {
            proxy.tunnel(&mut stream, &address).await?;
            stream = Box::new(TlsConnector::from(config).connect(name, stream).await?);
        }
        Ok(TokioIo::new(stream))
    }
}

#[async_trait]
impl HttpService for Connector {
    async fn call(&self, mut request: HttpRequest) -> Result<HttpResponse, HttpError> {
        let uri = request.uri().clone();
        let host = uri.authority().map(ToString::to_string).unwrap_or_default();
        let url = format!("{}://{host}", uri.scheme_str().unwrap_or("https"));
        if !request.headers().contains_key(HOST) {
            let host = HeaderValue::from_str(&host);
            request.headers_mut().insert(HOST, host.expect("an authority is a valid header"));
        }
        let proxy = self.proxies.to(&uri).map_err(|why| failed(HttpErrorKind::Unknown, why))?;
        match proxy.as_ref().filter(|_| url.starts_with("http:")) {
            // The request keeps its whole URL, by which the proxy forwards it.
            Some(Proxy { authorization: Some(login), .. }) => {
                let login = HeaderValue::from_str(login).expect("base64 is a valid header");
                request.headers_mut().insert(PROXY_AUTHORIZATION, login);
            }
            Some(_) => {}
            None => {
                let path = uri.path_and_query().map_or("/", |path| path.as_str());
                *request.uri_mut() = path.parse::<Uri>().expect("a path is a valid URI");
            }
        }
        let mut connection = self.connection(&url, proxy).await?;
        let upload_time =
            Duration::from_millis(request.body().content_length() as u64 / MIN_UPLOAD_BYTES_PER_MS);
        let response =
            timeout(RESPONSE_TIMEOUT + upload_time, connection.send_request(request)).await;
        let response =
            response.map_err(|elapsed| HttpError::new(HttpErrorKind::Timeout, elapsed))?;
        let response =
            response.map_err(|error| HttpError::new(HttpErrorKind::Interrupted, error))?;
        let client = self.clone();
        tokio::spawn(async move {
            // Return the connection to the pool once the response has been read.
            if connection.ready().await.is_ok()
                && let Some(host) = client.hosts().get_mut(&url)
            {
                host.idle.push(connection);
            }
        });
        let to_http_error = |error| HttpError::new(HttpErrorKind::Interrupted, error);
        Ok(response.map(|body| {
            HttpResponseBody::new(http_body_util::BodyExt::map_err(body, to_http_error))
        }))
    }
}

fn failed(kind: HttpErrorKind, why: String) -> HttpError {
    HttpError::new(kind, io::Error::other(why))
}
