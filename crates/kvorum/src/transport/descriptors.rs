//! Shares the file descriptors of the process, so that connections cannot take those that the
//! member needs for its files and its peers.
//!
//! ```text
//!  ├──────────────── clients ────────────────┼─ peers ─┼ metrics ┼─ files, dialing ─┤
//!                                            └────────────── reserve ──────────────┘
//! ```

use std::sync::Arc;

use rustix::process::{Resource, Rlimit, getrlimit, setrlimit};
use tokio::sync::{OwnedSemaphorePermit, Semaphore};

use crate::log::Throttle;

/// The smallest reserve, as in etcd, unless the limit is less than twice this.
const RESERVE_MIN: usize = 150;
/// The soft limit for a system that refuses its own hard limit, as macOS does.
const FALLBACK_LIMIT: u64 = 10_240;
/// The number of descriptors that an unlimited process is taken to have.
const LIMIT_MAX: u64 = 1 << 24;

/// Raises the soft limit on open files to the hard limit, as every Go program does.
pub(crate) fn raise_limit() {
    let Rlimit { current, maximum } = getrlimit(Resource::Nofile);
    if setrlimit(Resource::Nofile, Rlimit { current: maximum, maximum }).is_err() {
        let current = current.map(|current| current.max(FALLBACK_LIMIT));
        // If this fails too, the shares are those of the old limit.
        let _ = setrlimit(Resource::Nofile, Rlimit { current, maximum });
    }
}

/// The connections that all listeners of one kind may have together.
#[derive(Clone)]
pub(crate) struct Share {
    free: Arc<Semaphore>,
    size: usize,
    warnings: Arc<Throttle>,
}

impl Share {
    pub(crate) fn of_clients() -> Self {
        Self::new(|limit, reserve| limit - reserve)
    }

    pub(crate) fn of_peers() -> Self {
        Self::new(|_, reserve| reserve * 2 / 5)
    }

    pub(crate) fn of_metrics() -> Self {
        Self::new(|_, reserve| reserve / 10)
    }

    /// `size` computes the share from the limit and the reserve.
    fn new(size: fn(usize, usize) -> usize) -> Self {
        let limit = getrlimit(Resource::Nofile).current.unwrap_or(LIMIT_MAX).min(LIMIT_MAX);
        let limit = limit as usize;
        let size = size(limit, (limit / 32).max(RESERVE_MIN).min(limit / 2));
        Self { free: Arc::new(Semaphore::new(size)), size, warnings: Arc::new(Throttle::new(1)) }
    }

    /// The permit for one more connection; `None` if it has to be refused.
    pub(crate) fn take(&self, kind: &str) -> Option<OwnedSemaphorePermit> {
        let permit = self.free.clone().try_acquire_owned().ok();
        if permit.is_none() && self.warnings.allows() {
            tracing::warn!(
                "new {kind} connections are refused: {} are open, and the limit on open files \
                 allows no more. Raise it with ulimit -n, or LimitNOFILE= in systemd",
                self.size
            );
        }
        permit
    }
}
