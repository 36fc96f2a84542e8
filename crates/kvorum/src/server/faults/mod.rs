//! The faults that a member's host carries out for a cluster of `crate::testing`. No flag turns
//! them on, so no other member has them.
//!
//! ```text
//!  peers ──► links: cut or slow ─────────────────────────────┐
//!                                                            ├──► node
//!  services ◄─► filter: calls, failover, watches ◄───────────┘
//!                 └──► timeline, traffic
//! ```

pub(crate) mod accesses;
mod calls;
mod failover;
pub(crate) mod filter;
pub(crate) mod links;
mod locks;
mod timeline;
mod traffic;
pub(crate) mod watches;

use std::fmt;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use tokio::sync::{oneshot, watch};

use self::calls::CallFaults;
use self::links::Network;
use self::timeline::Timeline;
use self::traffic::Traffic;
use super::host::NodeHandle;

/// The faults of one cluster. All its members share them, and they outlast a restart.
#[derive(Default)]
pub(crate) struct Faults {
    pub(crate) network: watch::Sender<Network>,
    calls: Mutex<CallFaults>,
    timeline: Mutex<Timeline>,
    traffic: Mutex<Traffic>,
    /// Whether a client has made a request.
    pub(crate) has_client: watch::Sender<bool>,
}

/// The faults of a cluster, as one of its members sees them.
#[derive(Clone)]
pub(crate) struct MemberFaults {
    pub(crate) name: String,
    pub(crate) cluster: Arc<Faults>,
}

/// Connects a starting member to its cluster's faults.
pub(crate) struct Hook {
    pub(crate) faults: MemberFaults,
    /// Gets the handle of the node, once the member listens on its ports.
    pub(crate) started: oneshot::Sender<NodeHandle>,
}

impl Faults {
    pub(crate) fn traffic(&self) -> MutexGuard<'_, Traffic> {
        self.traffic.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn note_client(&self) {
        self.has_client.send_if_modified(|has_client| !std::mem::replace(has_client, true));
    }

    pub(crate) fn calls(&self) -> MutexGuard<'_, CallFaults> {
        self.calls.lock().unwrap_or_else(PoisonError::into_inner)
    }

    pub(crate) fn timeline(&self) -> MutexGuard<'_, Timeline> {
        self.timeline.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl fmt::Debug for Hook {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("Hook").field(&self.faults.name).finish()
    }
}
