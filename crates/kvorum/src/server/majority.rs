//! Logs a warning when the cluster has no majority, and says what helps.

use std::time::Duration;

use api::report::{LinkState, MemberReport, Role};
use tokio::time::timeout;

use super::host::NodeHandle;

/// How long there may be no leader before the warning. Elections take far less.
const PATIENCE: Duration = Duration::from_secs(10);

/// Watches a member until it ends.
pub(super) async fn watch(node: NodeHandle) {
    let is_known = |report: &Option<MemberReport>, leads: bool| {
        let report =
            report.as_ref().filter(|it| matches!(it.role, Role::Follower | Role::Candidate));
        report.is_some_and(|report| report.leader.is_some() == leads)
    };
    let has_leader = |report: &Option<MemberReport>| {
        is_known(report, true) || report.as_ref().is_some_and(|it| it.role == Role::Leader)
    };
    let mut reports = node.report();
    while reports.wait_for(|report| is_known(report, false)).await.is_ok() {
        if timeout(PATIENCE, reports.wait_for(has_leader)).await.is_ok() {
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

/// The warning, with what helps; `None` if a majority is connected.
fn warning(report: &MemberReport) -> Option<String> {
    let voters: Vec<_> =
        report.peers.iter().filter(|peer| !report.observers.contains(&peer.name)).collect();
    let up = voters.iter().filter(|peer| peer.link == LinkState::Up).count();
    let majority = usize::midpoint(voters.len(), 1) + 1;
    if up + 1 >= majority {
        return None;
    }
    let named = |link| {
        let names = voters.iter().filter(|peer| peer.link == link).map(|peer| peer.name.as_str());
        names.collect::<Vec<_>>().join(", ")
    };
    let (away, strange) = (named(LinkState::Down), named(LinkState::Greeting));
    let mut text = format!(
        "no majority: {} of {} voting members are here, and {majority} are needed",
        up + 1,
        voters.len() + 1
    );
    if !away.is_empty() {
        text += &format!("; away: {away}");
    }
    if !strange.is_empty() {
        text += &format!("; here, but not with the data that this cluster knows: {strange}");
    }
    Some(
        text + ". Reads that need no leader go on. Writes go on when enough of them are back. If \
               they never will be, stop this member and start it once with --force-new-cluster: it \
               goes on alone, with all that it has stored",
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
        assert_eq!(warning(&report), None, "it is alone");
        report.peers = vec![peer("b", LinkState::Down)];
        let text = warning(&report).expect("one of two is none");
        assert!(text.contains("1 of 2") && text.contains("away: b. "), "{text}");
        assert!(text.contains("--force-new-cluster"), "{text}");
        report.observers = vec!["b".into()];
        assert_eq!(warning(&report), None, "a guest does not count towards the majority");
        report.observers.clear();
        report.peers.push(peer("c", LinkState::Up));
        assert_eq!(warning(&report), None, "two of three are a majority");
        report.peers[1].link = LinkState::Greeting;
        let text = warning(&report).expect("one of three is none");
        assert!(text.contains("1 of 3") && text.contains("cluster knows: c."), "{text}");
    }
}
