//! Logs calls that take long, with the message and the fields of etcd's log. Values and passwords
//! are never logged.

use std::net::SocketAddr;
use std::time::{Duration, Instant};

use api::Bytes;
use api::kv::{RequestOp, TxnRequest};
use api::session::Request;
use tonic::Extensions;

use crate::log::Throttle;
use crate::transport::RemoteAddr;

/// The lines in one second. When a disk stalls, thousands of calls are slow at once.
const LINES_PER_SECOND: u32 = 100;
/// The bytes of a key that a line shows.
const KEY_BYTES: usize = 256;

pub(super) struct SlowCalls {
    threshold: Duration,
    lines: Throttle,
}

/// Times a call until it is dropped, so that a call counts too if its caller gives up.
pub(super) struct Timer<'a> {
    log: &'a SlowCalls,
    started: Instant,
    remote: SocketAddr,
    method: &'static str,
    /// The key and the range end. Each is empty if the request has none.
    keys: (Bytes, Bytes),
}

impl SlowCalls {
    pub(super) fn new(threshold: Duration) -> Self {
        Self { threshold, lines: Throttle::new(LINES_PER_SECOND) }
    }

    pub(super) fn start(&self, extensions: &Extensions, request: &Request) -> Option<Timer<'_>> {
        let RemoteAddr(remote) = *extensions.get()?;
        let keys = match request {
            Request::Range(range) => (range.key.clone(), range.range_end.clone()),
            Request::Put(put) => (put.key.clone(), Bytes::new()),
            Request::DeleteRange(delete) => (delete.key.clone(), delete.range_end.clone()),
            Request::Txn(txn) => (first_key(txn).cloned().unwrap_or_default(), Bytes::new()),
            _ => <_>::default(),
        };
        Some(Timer { log: self, started: Instant::now(), remote, method: request.name(), keys })
    }
}

/// The first key that a transaction names.
fn first_key(txn: &TxnRequest) -> Option<&Bytes> {
    let mut operations = txn.success.iter().chain(&txn.failure);
    txn.compare.first().map(|compare| &compare.key).or_else(|| {
        operations.find_map(|operation| match operation {
            RequestOp::Range(range) => Some(&range.key),
            RequestOp::Put(put) => Some(&put.key),
            RequestOp::DeleteRange(delete) => Some(&delete.key),
            RequestOp::Txn(_) | RequestOp::Nothing => None,
        })
    })
}

impl Drop for Timer<'_> {
    fn drop(&mut self) {
        let spent = self.started.elapsed();
        if spent <= self.log.threshold || !self.log.lines.allows() {
            return;
        }
        let is_method = |path: &&str| {
            path.rsplit('/').next().is_some_and(|name| name.eq_ignore_ascii_case(self.method))
        };
        let method = gateway::calls().map(|call| call.method).find(is_method);
        let field = |(name, key): (&str, &Bytes)| {
            format!("{name}:{:?}", String::from_utf8_lossy(&key[..key.len().min(KEY_BYTES)]))
        };
        let fields = [("key", &self.keys.0), ("range_end", &self.keys.1)];
        let fields: Vec<_> = fields.into_iter().filter(|f| !f.1.is_empty()).map(field).collect();
        tracing::warn!(
            "time spent" = ?spent,
            remote = %self.remote,
            "response type" = method.unwrap_or(self.method),
            "request content" = %fields.join(" "),
            "request stats"
        );
    }
}
