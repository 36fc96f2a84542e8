//! Asks the followed cluster for its newest revision, on behalf of linearizable reads.

use std::sync::atomic::{AtomicU64, Ordering};

use api::Result;

use super::source::Source;

/// The requests for the followed cluster's revision, of which one runs at a time.
pub(super) struct NewestRevision {
    /// The number of requests that have been started.
    requests: AtomicU64,
    /// The sequence number and result of the last request that finished.
    last: tokio::sync::Mutex<(u64, Result<i64>)>,
}

impl NewestRevision {
    pub(super) fn new() -> Self {
        Self { requests: AtomicU64::new(0), last: tokio::sync::Mutex::new((0, Ok(0))) }
    }

    /// The newest revision of the followed cluster, for a client's read. Concurrent callers share a
    /// request, but only if it started after their call: an earlier request could miss a write that
    /// they have seen.
    pub(super) async fn fetch(
        &self,
        source: &Source,
        has_auth: impl FnOnce() -> bool,
    ) -> Result<i64> {
        let begun = self.requests.load(Ordering::SeqCst);
        let mut last = self.last.lock().await;
        if last.0 <= begun {
            let number = self.requests.fetch_add(1, Ordering::SeqCst) + 1;
            let revision = match has_auth() {
                true => source.newest().await,
                // Ask without a user, to notice if authentication was enabled a moment ago.
                false => source.newest_for_anybody().await,
            };
            *last = (number, revision);
        }
        last.1.clone()
    }
}
