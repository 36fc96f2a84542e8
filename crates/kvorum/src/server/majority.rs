//! Logs a warning with recovery advice when the cluster has lost its majority.

use std::time::Duration;

use api::report::{LinkState, MemberReport, Role};
use tokio::time::timeout;

use super::host::NodeHandle;

/// How long there may be no leader before the warning. Elections take far less.
const WARN_AFTER: Duration = Duration::from_secs(10);

/// Monitors the member's status reports until the member stops.
pub(super) async fn watch(node: NodeHandle) {
    let is_non_leader = |report: &Option<MemberReport>, has_leader: bool| {
        let report = report
            .as_ref()
            .filter(|report| matches!(report.role, Role::Follower | Role::Candidate));
        report.is_some_and(|report| report.leader.is_some() == has_leader)
    };
    let has_leader = |report: &Option<MemberReport>| {
        is_non_leader(report, true)
            || report.as_ref().is_some_and(|report| report.role == Role::Leader)
    };
    let mut reports = node.report();
    while reports.wait_for(|report| is_non_leader(report, false)).await.is_ok() {
        if timeout(WARN_AFTER, reports.wait_for(has_leader)).await.is_ok() {
            continue;
        }
        let text = reports.borrow().as_ref().and_then(warning);
        if let Some(text) = text {
            tracing::warn!("{text}");
        }
        if reports.wait_for(has_leader).await.is_err() {
            return;
        }
    }
}

/// The text of the warning; `None` if a majority is connected.
fn warning(report: &MemberReport) -> Option<String> {
    let voters: Vec<_> =
        report.peers.iter().filter(|peer| !report.observers.contains(&peer.name)).collect();
    let up = voters.iter().filter(|peer| peer.link == LinkState::Up).count();
    let majority = usize::midpoint(voters.len(), 1) + 1;
    if up + 1 >= majority {
        return None;
    }
    let names_with = |link| {
        let names = voters.iter().filter(|peer| peer.link == link).map(|peer| peer.name.as_str());
        names.collect::<Vec<_>>().join(", ")
    };
    let (down, unrecognized) = (names_with(LinkState::Down), names_with(LinkState::Greeting));
    let mut text = format!(
        "no majority: {} of {} voting members are connected, and {majority} are needed",
        up + 1,
        voters.len() + 1
    );
    if !down.is_empty() {
        text += &format!("; disconnected: {down}");
    }
    if !unrecognized.is_empty() {
        text += &format!(
            "; connected, but with data that this cluster does not recognize: {unrecognized}"
        );
    }
    Some(
        text + ". Serializable reads still work. Writes resume when enough members are back. If \
                they are lost for good, stop this member and start it once with \
                --force-new-cluster: it continues alone, with all its data",
    )
}

#[cfg(test)]
mod tests {
    use api::report::PeerReport;

    use super::*;

    #[test]
    fn missing_members_are_reported() {
        let peer = |name: &str, link| PeerReport { name: name.into(), link };
        let mut report = MemberReport::default();
        assert_eq!(warning(&report), None, "a single member is a majority");
        report.peers = vec![peer("b", LinkState::Down)];
        let text = warning(&report).expect("one of two is no majority");
        assert!(text.contains("1 of 2") && text.contains("disconnected: b. "), "{text}");
        assert!(text.contains("--force-new-cluster"), "{text}");
        report.observers = vec!["b".into()];
        assert_eq!(warning(&report), None, "an observer does not count towards the majority");
        report.observers.clear();
        report.peers.push(peer("c", LinkState::Up));
        assert_eq!(warning(&report), None, "two of three are a majority");
        report.peers[1].link = LinkState::Greeting;
        let text = warning(&report).expect("one of three is no majority");
        assert!(
            text.contains("1 of 3") && text.contains("cluster does not recognize: c."),
            "{text}"
        );
    }
}
