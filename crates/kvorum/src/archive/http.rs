//! The HTTP client for `object_store`. It is built on this program's own connection and TLS code.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use async_trait::async_trait;
use ctl::Target;
use http::header::HOST;
use http::{HeaderValue, Uri};
use hyper::client::conn::http1::{SendRequest, handshake};
use object_store::ClientOptions;
use object_store::client::{
    HttpClient, HttpConnector, HttpError, HttpErrorKind, HttpRequest, HttpRequestBody,
    HttpResponse, HttpResponseBody, HttpService,
};
use tokio::time::timeout;

use crate::ctl::address::{Address, connect};

const CONNECT_TIMEOUT: Duration = Duration::from_secs(5);
/// The timeout for the response headers, in addition to the time allowed for the upload.
const RESPONSE_TIMEOUT: Duration = Duration::from_secs(30);
/// The slowest upload that does not time out.
const MIN_UPLOAD_BYTES_PER_MS: u64 = 100;

#[derive(Debug)]
pub(super) struct Connector;

impl HttpConnector for Connector {
    fn connect(&self, _: &ClientOptions) -> object_store::Result<HttpClient> {
        Ok(HttpClient::new(Client::default()))
    }
}

/// A client with a connection pool for each host.
#[derive(Clone, Default)]
struct Client(Arc<Mutex<BTreeMap<String, Host>>>);

struct Host {
    address: Address,
    idle: Vec<SendRequest<HttpRequestBody>>,
}

impl std::fmt::Debug for Client {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("Client")
    }
}

impl Client {
    fn hosts(&self) -> std::sync::MutexGuard<'_, BTreeMap<String, Host>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    async fn connection(&self, url: &str) -> Result<SendRequest<HttpRequestBody>, HttpError> {
        let address = {
            let mut hosts = self.hosts();
            if !hosts.contains_key(url) {
                let address = address(url).map_err(|why| failed(HttpErrorKind::Unknown, why))?;
                hosts.insert(url.to_owned(), Host { address, idle: Vec::new() });
            }
            let host = hosts.get_mut(url).expect("inserted above");
            while let Some(idle) = host.idle.pop() {
                if idle.is_ready() {
                    return Ok(idle);
                }
            }
            host.address.clone()
        };
        let stream = timeout(CONNECT_TIMEOUT, connect(address)).await;
        let stream = stream.map_err(|elapsed| HttpError::new(HttpErrorKind::Connect, elapsed))?;
        let stream = stream.map_err(|error| HttpError::new(HttpErrorKind::Connect, error))?;
        let result = handshake(stream).await;
        let (sender, connection) =
            result.map_err(|error| HttpError::new(HttpErrorKind::Connect, error))?;
        // Drive the connection. Its error can be ignored, because the request then fails too.
        tokio::spawn(async { drop(connection.await) });
        Ok(sender)
    }
}

#[async_trait]
impl HttpService for Client {
    async fn call(&self, mut request: HttpRequest) -> Result<HttpResponse, HttpError> {
        let uri = request.uri().clone();
        let host = uri.authority().map(ToString::to_string).unwrap_or_default();
        let url = format!("{}://{host}", uri.scheme_str().unwrap_or("https"));
        if !request.headers().contains_key(HOST) {
            let host = HeaderValue::from_str(&host);
            request.headers_mut().insert(HOST, host.expect("an authority is a valid header"));
        }
        let path = uri.path_and_query().map_or("/", |path| path.as_str());
        *request.uri_mut() = path.parse::<Uri>().expect("a path is a valid URI");
        let mut connection = self.connection(&url).await?;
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
    HttpError::new(kind, std::io::Error::other(why))
}

/// The address of `http://HOST` or `https://HOST:PORT`.
fn address(url: &str) -> Result<Address, String> {
    let port = match (url.rsplit_once(':'), url.starts_with("https:")) {
        (Some((_, port)), _) if port.parse::<u16>().is_ok() => "",
        (_, true) => ":443",
        (_, false) => ":80",
    };
    let mut address = Address::parse(&format!("{url}{port}"), &Target::default())?;
    if let Address::Tcp { tls: Some((_, config)), .. } = &mut address {
        Arc::make_mut(config).alpn_protocols = vec![b"http/1.1".into()];
    }
    Ok(address)
}
