//! Chooses the route of the page's requests.

use api::report::{MemberReport, Role};

/// The destination of a request.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Route {
    /// A member in this page.
    Local(String),
    /// Any member, through the hub.
    Hub,
    /// The Worker that reads an opened backup.
    Backup,
}

/// Whether a member can answer any requests, at least serializable reads.
pub fn serves(report: &MemberReport) -> bool {
    rank(report).is_some()
}

/// Whether the first requests wait for a member of this page that cannot serve yet. One that waits
/// for peers or to be added may do so for ever, so it yields to the members behind the hub.
pub fn is_worth_waiting_for(
    report: &MemberReport,
    is_invited: bool,
    hub_has_members: bool,
) -> bool {
    matches!(report.role, Role::Waiting { .. }) && (is_invited || !hub_has_members)
}

/// A rank of how well a member can answer requests; lower is better.
fn rank(report: &MemberReport) -> Option<u8> {
    match report.role {
        Role::Leader => Some(0),
        Role::Follower if report.leader.is_some() => Some(1),
        Role::Follower | Role::Candidate => Some(2),
        Role::Waiting { .. } | Role::Refused(_) | Role::Halted(_) => None,
    }
}

/// Chooses a route. `local` has the status reports of this page's members. `is_busy` is whether
/// requests are in flight.
///
/// A route to a member that knows a leader is kept, because a change restarts all watches. While
/// requests wait for answers, any working route is kept, because their outcome would be unknown
/// after a change.
pub fn choose<'a>(
    current: Option<&Route>,
    is_busy: bool,
    local: impl Iterator<Item = &'a MemberReport>,
    hub_up: bool,
) -> Option<Route> {
    let mut best: Option<(u8, bool, &str)> = None;
    for report in local {
        let Some(rank) = rank(report) else { continue };
        let is_current = matches!(current, Some(Route::Local(name)) if *name == report.name);
        if is_current && (rank < 2 || is_busy) {
            return current.cloned();
        }
        // Among equal members, the current one is kept.
        if best.is_none_or(|(r, k, _)| (rank, !is_current) < (r, !k)) {
            best = Some((rank, is_current, &report.name));
        }
    }
    if is_busy && hub_up && current == Some(&Route::Hub) {
        return current.cloned();
    }
    match best {
        // Prefer a local member even if it knows no leader: the hub might reach a better member,
        // but it might also reach none.
        Some((_, _, name)) => Some(Route::Local(name.into())),
        None => hub_up.then_some(Route::Hub),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn report(name: &str, role: Role, leader: Option<&str>) -> MemberReport {
        let (name, leader) = (name.into(), leader.map(Into::into));
        MemberReport { name, role, leader, ..MemberReport::default() }
    }

    fn local(name: &str) -> Option<Route> {
        Some(Route::Local(name.into()))
    }

    #[test]
    fn the_leader_is_asked_first_then_members_that_know_one() {
        let members = [
            report("1", Role::Candidate, None),
            report("2", Role::Follower, Some("3")),
            report("3", Role::Leader, Some("3")),
        ];
        assert_eq!(choose(None, false, members.iter(), true), local("3"));
        assert_eq!(choose(None, false, members[..2].iter(), true), local("2"));
        assert_eq!(choose(None, false, members[..1].iter(), true), local("1"));
    }

    #[test]
    fn a_working_route_is_kept() {
        let members =
            [report("1", Role::Leader, Some("1")), report("2", Role::Follower, Some("1"))];
        assert_eq!(choose(local("2").as_ref(), false, members.iter(), true), local("2"));
        let alone = [report("1", Role::Leader, Some("1")), report("2", Role::Candidate, None)];
        assert_eq!(choose(local("2").as_ref(), false, alone.iter(), true), local("1"));
    }

    #[test]
    fn members_without_a_leader_are_not_tried_in_turn() {
        let cut_off = [report("1", Role::Candidate, None), report("2", Role::Candidate, None)];
        assert_eq!(choose(local("2").as_ref(), false, cut_off.iter(), true), local("2"));
    }

    #[test]
    fn a_better_route_does_not_cancel_requests() {
        let better = [report("1", Role::Leader, Some("1")), report("2", Role::Candidate, None)];
        assert_eq!(choose(local("2").as_ref(), true, better.iter(), true), local("2"));
        assert_eq!(choose(local("2").as_ref(), true, better[..1].iter(), true), local("1"));
        let hub = Some(Route::Hub);
        assert_eq!(choose(hub.as_ref(), true, better.iter(), true), hub);
        assert_eq!(choose(hub.as_ref(), true, better.iter(), false), local("1"));
        assert_eq!(choose(hub.as_ref(), false, better.iter(), true), local("1"));
    }

    #[test]
    fn requests_wait_for_a_member_that_joins_or_is_ahead_of_the_hub() {
        let waiting = report("1", Role::Waiting { awaited: Vec::new() }, None);
        assert!(is_worth_waiting_for(&waiting, true, true));
        assert!(is_worth_waiting_for(&waiting, false, false));
        assert!(!is_worth_waiting_for(&waiting, false, true));
        assert!(!is_worth_waiting_for(
            &report("1", Role::Refused("late".into()), None),
            true,
            true
        ));
    }

    #[test]
    fn a_page_without_serving_members_asks_through_the_hub() {
        let refused = [report("1", Role::Refused("wiped".into()), None)];
        assert_eq!(choose(None, false, refused.iter(), true), Some(Route::Hub));
        assert_eq!(choose(local("1").as_ref(), false, refused.iter(), false), None);
    }
}
