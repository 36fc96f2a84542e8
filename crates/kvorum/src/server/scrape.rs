//! `/metrics`: the counters, and the member's current status.
//!
//! The store does not track its number of keys, so a scrape counts them. With many keys that is
//! slow, and the last count is then reused for a while.

use std::sync::Arc;
use std::time::{Duration, Instant};

use api::Bytes;
use api::cluster::MemberListRequest;
use api::kv::RangeRequest;
use api::maintenance::StatusRequest;
use api::session::{Request, Response};
use axum::Router;
use axum::extract::State;
use axum::response::Response as HttpResponse;
use axum::routing::get;
use tokio::sync::Mutex;
use tokio::time::timeout;
use tower_http::compression::CompressionLayer;

use crate::calls::task::{CallOptions, TaskHandle};
use crate::metrics::Metrics;

/// After a count, wait this many times its duration, so that counting takes at most 1% of the time.
const COUNT_BACKOFF_FACTOR: u32 = 100;
/// A count that is quicker than this is repeated for every scrape.
const QUICK_COUNT: Duration = Duration::from_millis(50);
/// How long a request for metrics waits for the keys to be counted.
const COUNT_TIMEOUT: Duration = Duration::from_millis(500);

#[derive(Clone)]
struct Scrape {
    metrics: Metrics,
    task: TaskHandle,
    /// When the keys may be counted again. Locked while they are being counted.
    next_count: Arc<Mutex<Instant>>,
}

/// The route `/metrics`. The member's status is requested through `task`.
pub(super) fn router(metrics: Metrics, task: TaskHandle) -> Router {
    let next_count = Arc::new(Mutex::new(Instant::now()));
    let scrape = Scrape { metrics, task, next_count };
    Router::new()
        .route("/metrics", get(serve_metrics))
        .with_state(scrape)
        .layer(CompressionLayer::new())
}

async fn serve_metrics(State(scrape): State<Scrape>) -> HttpResponse {
    let status = match scrape.call(Request::Status(StatusRequest {})).await {
        Some(Response::Status(status)) => Some(status),
        _ => None,
    };
    let members = Request::MemberList(MemberListRequest { linearizable: false });
    let members = match scrape.call(members).await {
        Some(Response::MemberList(list)) => list.members,
        _ => Vec::new(),
    };
    scrape.count_keys().await;
    scrape.metrics.render(status, &members)
}

impl Scrape {
    async fn call(&self, request: Request) -> Option<Response> {
        self.task.call(request, CallOptions::internal()).await.ok()
    }

    /// Counts the keys if a count is due. After [`COUNT_TIMEOUT`] it continues in the background.
    async fn count_keys(&self) {
        let Ok(mut next_count) = self.next_count.clone().try_lock_owned() else { return };
        if *next_count > Instant::now() {
            return;
        }
        let scrape = self.clone();
        let counting = tokio::spawn(async move {
            let started = Instant::now();
            // In etcd's API, a zero byte as both key and range end means all keys.
            let all = Bytes::from_static(&[0]);
            let range = RangeRequest {
                key: all.clone(),
                range_end: all,
                count_only: true,
                serializable: true,
                ..RangeRequest::default()
            };
            if let Some(Response::Range(range)) = scrape.call(Request::Range(range)).await {
                scrape.metrics.set_keys(range.count);
            }
            if started.elapsed() > QUICK_COUNT {
                *next_count = Instant::now() + COUNT_BACKOFF_FACTOR * started.elapsed();
            }
        });
        let _ = timeout(COUNT_TIMEOUT, counting).await;
    }
}
