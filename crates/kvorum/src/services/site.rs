//! Serves the web UI's files.

use std::path::{Path, PathBuf};
use std::str::FromStr;
use std::sync::Arc;

use anyhow::{Context, Result};
use axum::Router;
use axum::extract::{Request, State};
use axum::middleware::{self, Next};
use axum::response::{IntoResponse, Response};
use http::header::{
    CACHE_CONTROL, CONTENT_SECURITY_POLICY, CONTENT_TYPE, HOST, X_CONTENT_TYPE_OPTIONS,
};
use http::uri::Authority;
use http::{HeaderName, HeaderValue, StatusCode};
use serde::Deserialize;
use serde_json::Value;
use tower_http::compression::CompressionLayer;
use tower_http::services::ServeDir;

use super::embedded;

/// The web UI's Content-Security-Policy: it may load and run only files from this server, including
/// WebAssembly. [`add_security_headers`] appends the WebSocket addresses and `frame-ancestors`.
const POLICY: &str = "default-src 'none'; script-src 'self' 'wasm-unsafe-eval'; \
    style-src 'self' 'unsafe-inline'; img-src 'self' data:; font-src 'self'; frame-src 'self'; \
    worker-src 'self'; manifest-src 'self'; base-uri 'none'; form-action 'self'; \
    connect-src 'self'";

#[derive(Deserialize)]
struct BuildFile {
    build: String,
}

/// The source of the web UI's files.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Site {
    /// No web UI is served.
    None,
    /// The files in the program.
    Embedded,
    /// The files in this directory.
    Dir(PathBuf),
}

const NONE: &str = "none";

impl FromStr for Site {
    type Err = std::convert::Infallible;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        Ok(if text == NONE { Self::None } else { Self::Dir(text.into()) })
    }
}

impl Site {
    /// The value of `--site` if it is given; otherwise the embedded web UI, if there is one.
    pub(crate) fn or_embedded(flag: Option<&Self>) -> Self {
        let default = if embedded::has_page() { Self::Embedded } else { Self::None };
        flag.cloned().unwrap_or(default)
    }

    /// The id of the web UI's build; empty without a web UI.
    pub(crate) fn build(&self) -> Result<String> {
        let (bytes, path) = match self {
            Self::None => return Ok(String::new()),
            Self::Embedded => (embedded::read(Path::new(BUILD_FILE))?, BUILD_FILE.into()),
            Self::Dir(dir) => {
                let path = dir.join(BUILD_FILE);
                let bytes = std::fs::read(&path).with_context(|| {
                    format!("no web UI in --site {}: {}", dir.display(), path.display())
                })?;
                (bytes.into(), path)
            }
        };
        let file: BuildFile = serde_json::from_slice(&bytes)
            .with_context(|| format!("cannot read {}", path.display()))?;
        Ok(file.build)
    }
}

const BUILD_FILE: &str = "build.json";

/// The file `build.json` with additional fields, which describe the server to the web UI.
pub(crate) fn build_file(build: &str, fields: &Value) -> impl IntoResponse + Clone + use<> {
    let mut file = fields.clone();
    file["build"] = build.into();
    ([(CONTENT_TYPE, "application/json"), (CACHE_CONTROL, "no-cache")], format!("{file}\n"))
}

/// Serves the web UI's files, or an error if there are none. The origins in `frame_ancestors` may
/// show the web UI in a frame. So may its own origin, because the manual embeds it.
pub(crate) fn router(site: &Site, frame_ancestors: &[String]) -> Router {
    let frame_ancestors = ["'self'"].into_iter().chain(frame_ancestors.iter().map(String::as_str));
    let frame_ancestors: String = frame_ancestors.collect::<Vec<_>>().join(" ");
    let files = match site {
        Site::None => return Router::new().fallback(no_page),
        Site::Embedded => Router::new().fallback_service(
            ServeDir::with_backend("", embedded::Files::page_files()).precompressed_br(),
        ),
        Site::Dir(dir) => Router::new().fallback_service(ServeDir::new(dir).precompressed_br()),
    };
    files
        .layer(CompressionLayer::new())
        .layer(middleware::map_response(revalidate))
        .layer(middleware::from_fn_with_state(Arc::from(frame_ancestors), add_security_headers))
}

async fn no_page() -> impl IntoResponse {
    (StatusCode::NOT_FOUND, "there is no web UI here; pass its files with --site DIR\n")
}

/// Lets browsers cache the files, but makes them revalidate on each use.
async fn revalidate(mut response: Response) -> Response {
    response.headers_mut().insert(CACHE_CONTROL, HeaderValue::from_static("no-cache"));
    response
}

async fn add_security_headers(
    State(frame_ancestors): State<Arc<str>>,
    request: Request,
    next: Next,
) -> Response {
    // In some browsers 'self' does not include WebSockets to the same host. So name the host, which
    // `origin::check` has already validated.
    let header = request.headers().get(HOST).and_then(|host| host.to_str().ok());
    // HTTP/2 has the host in the URI.
    let policy = match header.or(request.uri().authority().map(Authority::as_str)) {
        Some(host) => {
            format!("{POLICY} ws://{host} wss://{host}; frame-ancestors {frame_ancestors}")
        }
        None => format!("{POLICY}; frame-ancestors {frame_ancestors}"),
    };
    let mut response = next.run(request).await;
    let headers = response.headers_mut();
    if let Ok(policy) = HeaderValue::from_str(&policy) {
        headers.insert(CONTENT_SECURITY_POLICY, policy);
    }
    headers.insert(X_CONTENT_TYPE_OPTIONS, HeaderValue::from_static("nosniff"));
    headers.insert(
        HeaderName::from_static("cross-origin-opener-policy"),
        HeaderValue::from_static("same-origin"),
    );
    headers.insert(
        HeaderName::from_static("cross-origin-resource-policy"),
        HeaderValue::from_static("same-origin"),
    );
    response
}
