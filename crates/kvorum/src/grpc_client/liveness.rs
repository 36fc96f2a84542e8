//! Detects a member that accepts connections but does not answer, as a frozen process does. HTTP/2
//! pings cannot do that in time: etcd closes a connection that pings more often than every 5 s.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use http::uri::PathAndQuery;
use tokio::time::{sleep, timeout};
use tonic::Request;
use tonic::client::Grpc;
use tonic::transport::Channel;
use tonic_prost::ProstCodec;

/// How often a call that waits has its member probed.
const PROBE_INTERVAL: Duration = Duration::from_millis(500);
const PROBE_TIMEOUT: Duration = Duration::from_millis(1500);

/// Waits for any answer to a health check, which needs neither a login nor a leader.
pub(super) async fn probe(channel: Channel) {
    let mut grpc = Grpc::new(channel);
    if grpc.ready().await.is_ok() {
        let path = PathAndQuery::from_static("/grpc.health.v1.Health/Check");
        // An error is an answer, too. The next call reports it.
        let _ = grpc.unary(Request::new(()), path, ProstCodec::<(), ()>::default()).await;
    }
}

/// What the probes of one connection have found. All its calls share one probe.
#[derive(Default)]
pub(super) struct Liveness {
    is_probing: AtomicBool,
    is_silent: AtomicBool,
}

impl Liveness {
    pub(super) fn is_silent(&self) -> bool {
        self.is_silent.load(Ordering::Relaxed)
    }

    /// Probes the member again and again, until it does not answer. A probe outlives this future,
    /// because callers may give up sooner than it ends.
    pub(super) async fn until_silent(self: &Arc<Self>, channel: &Channel) {
        while !self.is_silent() {
            sleep(PROBE_INTERVAL).await;
            if !self.is_probing.swap(true, Ordering::Relaxed) {
                let (liveness, probe) = (self.clone(), probe(channel.clone()));
                tokio::spawn(async move {
                    let is_silent = timeout(PROBE_TIMEOUT, probe).await.is_err();
                    liveness.is_silent.fetch_or(is_silent, Ordering::Relaxed);
                    liveness.is_probing.store(is_silent, Ordering::Relaxed);
                });
            }
        }
    }
}
