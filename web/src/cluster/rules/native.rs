//! Derives the cards for a cluster of native servers. The only input is the status report of the
//! page's own server: its role, its leader, and its links to its peers.

use std::collections::BTreeSet;

use api::report::{LinkState, MemberReport, Role};

use crate::cluster::rules::card::{Card, Location, State, StateText, reported, state_text};

/// The names of all members in these reports, sorted.
pub fn names<'a>(reports: impl Iterator<Item = &'a MemberReport>) -> Vec<String> {
    let mut names = BTreeSet::new();
    for report in reports {
        names.insert(report.name.clone());
        names.extend(report.peers.iter().map(|peer| peer.name.clone()));
    }
    names.into_iter().collect()
}

/// The card of a member, from the report of the server's own member. It has no buttons, because the
/// page cannot control servers.
pub fn card(name: &str, server: Option<&MemberReport>) -> Card {
    let state = match server {
        Some(report) if report.name == name => reported(report),
        Some(report) => peer(name, report),
        None => state_text(State::Stopped, "unknown", Some("No report from the server.".into())),
    };
    let location = match server {
        Some(report) if report.name == name => Location::Server,
        Some(_) => Location::OtherServer,
        None => Location::SomeServer,
    };
    Card::read_only(state, location)
}

/// The role of a member that sends this page no reports, if a peer is connected to it. The leader
/// is that peer. If `leader_may_be_remote` and no leader reports, any member that knows one is.
pub fn linked_as(
    name: &str,
    reports: &[&MemberReport],
    leader_may_be_remote: bool,
) -> Option<State> {
    let leads = |report: &MemberReport| report.role == Role::Leader;
    let asks_followers = leader_may_be_remote && !reports.iter().any(|report| leads(report));
    let witness = reports.iter().find(|report| {
        (leads(report) || asks_followers && report.leader.is_some())
            && report.peers.iter().any(|peer| peer.name == name && peer.link.is_reachable())
    })?;
    Some(if witness.leader.as_deref() == Some(name) { State::Leader } else { State::Follower })
}

/// The state of another member, according to the server's own member.
fn peer(name: &str, report: &MemberReport) -> StateText {
    let link = report.peers.iter().find(|peer| peer.name == name).map(|peer| peer.link);
    let awaited = match &report.role {
        Role::Waiting { awaited } => awaited.iter().any(|other| other == name),
        _ => false,
    };
    let note = Some(format!("As member {} sees it. Health has its figures.", report.name));
    match link.unwrap_or(LinkState::Down) {
        _ if awaited => state_text(State::Stopped, "awaited", None),
        LinkState::Up if report.leader.as_deref() == Some(name) => {
            state_text(State::Leader, "leader", note)
        }
        LinkState::Up if report.leader.is_some() => state_text(State::Follower, "follower", note),
        // Without a leader the peer's role is unknown, so show only that it is reachable.
        LinkState::Up | LinkState::Announced => state_text(State::Follower, "reachable", note),
        LinkState::Greeting => state_text(State::Waiting, "greeting", None),
        LinkState::Down => {
            let note = format!("Member {} cannot reach it.", report.name);
            state_text(State::Stopped, "unreachable", Some(note))
        }
    }
}

#[cfg(test)]
mod tests {
    use api::report::PeerReport;

    use super::*;

    fn report(role: Role, leader: Option<&str>, links: [LinkState; 2]) -> MemberReport {
        let peers = ["c", "b"].iter().zip(links);
        let peers = peers.map(|(name, link)| PeerReport { name: (*name).into(), link }).collect();
        let leader = leader.map(Into::into);
        MemberReport { name: "a".into(), role, leader, peers, ..MemberReport::default() }
    }

    #[test]
    fn all_members_have_names() {
        let report = report(Role::Follower, None, [LinkState::Up; 2]);
        assert_eq!(names([&report].into_iter()), ["a", "b", "c"]);
        assert!(names([].into_iter()).is_empty());
    }

    #[test]
    fn the_servers_own_member_reports_itself_and_its_peers() {
        let report = report(Role::Follower, Some("b"), [LinkState::Up; 2]);
        let cards = ["a", "b", "c"].map(|name| card(name, Some(&report)));
        let states = cards.each_ref().map(|card| card.state);
        assert_eq!(states, [State::Follower, State::Leader, State::Follower]);
        let locations = cards.each_ref().map(|card| card.location);
        assert_eq!(locations, [Location::Server, Location::OtherServer, Location::OtherServer]);
    }

    #[test]
    fn an_unreachable_member_counts_as_not_running() {
        let report = report(Role::Candidate, None, [LinkState::Down, LinkState::Up]);
        let lost = card("c", Some(&report));
        assert_eq!((lost.state, lost.text.as_str()), (State::Stopped, "unreachable"));
        assert_eq!(lost.note.as_deref(), Some("Member a cannot reach it."));
        assert_eq!(card("b", Some(&report)).text, "reachable");
        let unknown = card("a", None);
        assert_eq!((unknown.location, unknown.text.as_str()), (Location::SomeServer, "unknown"));
    }

    #[test]
    fn an_awaited_member_is_shown_as_such_whatever_its_link() {
        let waiting = Role::Waiting { awaited: vec!["c".into()] };
        let report = report(waiting, None, [LinkState::Greeting; 2]);
        assert_eq!(card("c", Some(&report)).text, "awaited");
        assert_eq!(card("b", Some(&report)).state, State::Waiting);
    }

    #[test]
    fn a_follower_tells_of_its_peers_if_the_leader_reports_elsewhere() {
        let follower = report(Role::Follower, Some("b"), [LinkState::Down, LinkState::Up]);
        let linked = |name, remote| linked_as(name, &[&follower], remote);
        assert_eq!((linked("b", true), linked("c", true)), (Some(State::Leader), None));
        assert_eq!(linked("b", false), None);
        let leader = report(Role::Leader, Some("a"), [LinkState::Up; 2]);
        assert_eq!(linked_as("c", &[&follower, &leader], true), Some(State::Follower));
    }

    #[test]
    fn a_server_offers_no_actions() {
        let refused = report(Role::Refused("wiped".into()), None, [LinkState::Down; 2]);
        for name in ["a", "b"] {
            let card = card(name, Some(&refused));
            assert!(!(card.can_stop || card.can_restart || card.can_run_here));
            assert!(!(card.can_move_to_own_tab || card.offers_new_cluster));
        }
    }
}
