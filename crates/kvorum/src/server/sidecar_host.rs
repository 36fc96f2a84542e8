//! Runs the sidecar, which implements `--follow` and `--archive`, and connects it to the node's
//! task.

use std::sync::Arc;

use api::sidecar::FromSidecar;
use sidecar::follow::Source;
use sidecar::{Host, Sidecar, archive};
use tokio::sync::mpsc;

use super::host::NodeHandle;

struct SidecarHost {
    node: NodeHandle,
    halt: mpsc::UnboundedSender<String>,
}

/// Starts the sidecar. The receiver gets the reason if the server has to stop.
pub(super) fn start(
    node: &NodeHandle,
    follow: Option<Source>,
    archive: Option<archive::Settings>,
) -> (Arc<Sidecar>, mpsc::UnboundedReceiver<String>) {
    let (halt, halted) = mpsc::unbounded_channel();
    let host = SidecarHost { node: node.clone(), halt };
    let sidecar = Arc::new(Sidecar::start(host, follow, archive));
    let (handler, messages) = (sidecar.clone(), node.to_sidecar.clone());
    tokio::spawn(async move {
        let mut messages = messages.lock().await;
        while let Some(message) = messages.recv().await {
            handler.handle(message);
        }
    });
    (sidecar, halted)
}

// Sending fails only when the server ends.
impl Host for SidecarHost {
    fn send(&self, message: FromSidecar) {
        let _ = self.node.from_sidecar.send(message);
    }

    fn halt(&self, reason: String) {
        let _ = self.halt.send(reason);
    }

    fn set_follow_lag(&self, revisions: Option<i64>) {
        self.node.metrics.set_follow_lag(revisions);
    }

    fn set_archived_until(&self, seconds: u64) {
        self.node.metrics.set_archived_until(seconds);
    }
}
