//! The faults that a member's host carries out for a cluster of `crate::testing`. No flag turns
//! them on, so no other member has them.
//!
//! ```text
//!  peers ──► links: cut or slow ─────────────────────────────┐
//!                                                            ├──► node
//!  services ◄─► filter: tokens, answers, watches ◄───────────┘
//!                 └──► timeline
//! ```

pub(crate) mod filter;
pub(crate) mod links;
pub(crate) mod timeline;

use std::fmt;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use tokio::sync::{oneshot, watch};

use self::filter::CallFaults;
use self::links::Network;
use self::timeline::Timeline;
use super::host::NodeHandle;

/// The faults of one cluster. All its members share them, and they outlast a restart.
#[derive(Default)]
pub(crate) struct Faults {
    pub(crate) network: watch::Sender<Network>,
    calls: Mutex<CallFaults>,
    timeline: Mutex<Timeline>,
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
