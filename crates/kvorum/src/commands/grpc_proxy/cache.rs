//! The proxy's cache for serializable reads, which may return slightly stale data.

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use api::Message as _;
use api::session::{Request, Response};

const TTL: Duration = Duration::from_secs(1);
const MAX_ENTRIES: usize = 1000;
const MAX_ENTRY_BYTES: usize = 64 * 1024;

/// Cached responses, by request.
#[derive(Default)]
pub(super) struct ReadCache {
    answers: BTreeMap<Vec<u8>, (Instant, Response)>,
    /// The number of writes so far. It is part of each cache key, so that a response from before a
    /// write is never served after it, even if the response arrives late.
    writes: u64,
}

impl ReadCache {
    /// The key of a request, if its answer may be cached. It includes the auth token, so that users
    /// never get each other's answers.
    pub(super) fn key(&self, request: &Request, token: &str) -> Option<Vec<u8>> {
        let Request::Range(range) = request else { return None };
        let writes = self.writes.to_be_bytes();
        range
            .serializable
            .then(|| [&writes, range.encode_to_vec().as_slice(), token.as_bytes()].concat())
    }

    pub(super) fn get(&self, key: &[u8]) -> Option<Response> {
        let (cached_at, response) = self.answers.get(key)?;
        (cached_at.elapsed() < TTL).then(|| response.clone())
    }

    pub(super) fn insert(&mut self, key: Vec<u8>, response: &Response) {
        if self.answers.len() >= MAX_ENTRIES {
            self.answers.clear();
        }
        if response.encoded_len() <= MAX_ENTRY_BYTES {
            self.answers.insert(key, (Instant::now(), response.clone()));
        }
    }

    /// Clears the cache, because a write may have made it stale.
    pub(super) fn invalidate(&mut self) {
        self.answers.clear();
        self.writes += 1;
    }
}
