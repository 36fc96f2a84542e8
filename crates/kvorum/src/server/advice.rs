//! Logs what a member waits for, and the way out, once it has been unable to serve for some time.

use std::time::Duration;

use api::report::{MemberReport, Role};
use node::Advice;
use tokio::time::timeout;

use super::flags::Settings;
use super::host::NodeHandle;

/// How long a member may be unable to serve before the warning. Elections take far less.
const WARN_AFTER: Duration = Duration::from_secs(10);

/// The reason why a member cannot serve.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Trouble {
    Unformed,
    Leaderless,
    Refused,
}

fn trouble(report: Option<&MemberReport>) -> Option<Trouble> {
    let report = report?;
    match report.role {
        Role::Waiting { .. } => Some(Trouble::Unformed),
        Role::Follower | Role::Candidate if report.leader.is_none() => Some(Trouble::Leaderless),
        Role::Refused(_) => Some(Trouble::Refused),
        _ => None,
    }
}

/// Monitors the member's status reports until the member stops. `unformed` is its warning while it
/// has no cluster.
pub(super) async fn watch(node: NodeHandle, unformed: String) {
    let mut reports = node.report();
    let mut logged = None;
    loop {
        let current = trouble(reports.borrow().as_ref());
        let changed = reports.wait_for(|report| trouble(report.as_ref()) != current);
        match timeout(WARN_AFTER, changed).await.map(|changed| changed.is_ok()) {
            Ok(false) => return,
            Ok(true) => logged = None,
            Err(_) => {
                let text = reports.borrow().as_ref().and_then(|report| match &report.role {
                    Role::Waiting { awaited } if awaited.is_empty() => Some(unformed.clone()),
                    Role::Waiting { awaited } => {
                        Some(format!("{unformed}; not connected: {}", awaited.join(", ")))
                    }
                    _ => Advice::of(report).map(|advice| advice.to_string()),
                });
                if let Some(text) = text.filter(|text| logged.as_ref() != Some(text)) {
                    tracing::warn!("{text}");
                    logged = Some(text);
                }
            }
        }
    }
}

/// What a member with these settings waits for, before it has a cluster.
pub(super) fn awaited(settings: &Settings) -> String {
    let urls = settings.urls().remove(&settings.name).unwrap_or_default().peer.join(",");
    match (settings.membership.invitation, settings.membership.joins) {
        (Some(_), _) => {
            "this member waits for a leader of its cluster to accept its invitation".into()
        }
        (None, true) => format!(
            "this member waits to be admitted. That needs a member without a name and with the \
             peer URLs {urls:?} in `etcdctl member list`, and a leader that it can reach. Add it, \
             or correct its URLs with `etcdctl member update`. If the cluster has no leader, start \
             its other members: this one gets its vote only after its admission"
        ),
        (None, false) => "this member waits for a majority of the initial members, with the same \
                          --initial-cluster and token"
            .into(),
    }
}
