//! Converts the status reports of real members to the diagram's types and to facts for lessons.

use api::kv::KeyValue;
use api::report::MemberReport;

use crate::cluster::rules::card::{Card, Location, State};
use crate::cluster::rules::scene::{FaultKind, Log, Member, ProcessState, Role, Scene, Tab};
use crate::learn::rules::lesson::Facts;

/// Builds a member of the diagram from its card and its newest report. A stopped member has no
/// report, so it is drawn as it was `before`, without its unsynced entries.
pub fn member(
    name: &str,
    card: &Card,
    report: Option<&MemberReport>,
    frozen: bool,
    before: Option<&Member>,
) -> Member {
    let role = match card.state {
        State::Leader => Role::Leader,
        State::Candidate => Role::Candidate,
        _ => Role::Follower,
    };
    let tab = match (card.location, before.and_then(|before| before.tab)) {
        (Location::Here, _) => Some(Tab::This),
        (Location::OtherTab, _) => Some(Tab::Other),
        (Location::Nowhere, Some(Tab::Other | Tab::Closed)) => Some(Tab::Closed),
        // The lock of a closed tab may end before the relay drops the member's report.
        (Location::OtherBrowser, Some(Tab::Other)) => Some(Tab::Other),
        _ => None,
    };
    let may_run =
        matches!(card.location, Location::OtherServer | Location::SomeServer | Location::Unknown);
    if report.is_none() && (card.state.runs() || may_run) {
        let process_state =
            if card.state.runs() { ProcessState::Reachable } else { ProcessState::Unreachable };
        // The last known log is kept, for the case that the member turns out to have crashed.
        return Member {
            name: name.into(),
            role,
            process_state,
            tab,
            ..before.cloned().unwrap_or_default()
        };
    }
    let Some(report) = report.filter(|_| card.state.runs()) else {
        let was = before.cloned().unwrap_or_default();
        let last = was.log.last.min(was.log.synced);
        let log = Log { last, ..was.log };
        return Member {
            name: name.into(),
            process_state: match card.state {
                State::Waiting => ProcessState::Starting,
                _ => ProcessState::Down,
            },
            role: Role::Follower,
            log,
            tab,
            ..was
        };
    };
    Member {
        name: name.into(),
        role,
        process_state: if frozen { ProcessState::Frozen } else { ProcessState::Up },
        term: report.term,
        revision: report.revision,
        log: Log {
            last: report.last,
            synced: report.synced,
            committed: report.commit,
            applied: report.applied,
            entries: report.entries.clone(),
        },
        tab,
    }
}

/// The facts for lessons.
pub fn facts(scene: &Scene) -> Facts {
    let mut facts = Facts::default();
    let up = || scene.members.iter().filter(|member| member.process_state == ProcessState::Up);
    // There may be two leaders, because a disconnected one may still lead an older term.
    let leader = up().filter(|member| member.role == Role::Leader).max_by_key(|m| m.term);
    facts.set_if("leader", leader.map(|member| member.name.as_str()));
    facts.set_if("term", up().map(|member| member.term).max());
    facts.set_if("revision", up().map(|member| member.revision).max());
    facts.set_if("lowest revision", scene.members.iter().map(|member| member.revision).min());
    facts.set("leaders", up().filter(|member| member.role == Role::Leader).count());
    facts.set("running", up().count());
    facts.set("members", scene.members.len());
    facts.set("troubled links", scene.faults.len());
    let is_cut = |a: &Member, b: &Member| scene.fault(&a.name, &b.name) == Some(FaultKind::Cut);
    facts.set("cut links", scene.faults.iter().filter(|f| f.kind == FaultKind::Cut).count());
    let votes = |member: &&Member| member.votes();
    let reached = |member: &Member| up().filter(votes).filter(|to| !is_cut(member, to)).count();
    let voters = scene.members.iter().filter(votes).count();
    let has_majority = up().filter(votes).any(|member| reached(member) * 2 > voters);
    facts.set("majority", if has_majority { "yes" } else { "no" });
    let cut_off = || up().filter(votes).filter(|member| reached(member) == 1);
    facts.set("members cut off", cut_off().count());
    facts.set_if("member cut off", cut_off().next().map(|member| member.name.as_str()));
    let is_away = |member: &&Member| {
        let has_cut = scene.members.iter().any(|other| is_cut(member, other));
        member.process_state != ProcessState::Up || has_cut && reached(member) == 1
    };
    let names = |members: Vec<&Member>| {
        let names = Vec::from_iter(members.iter().map(|member| member.name.as_str()));
        (!names.is_empty()).then(|| names.join(" "))
    };
    facts.set_if("members away", names(scene.members.iter().filter(is_away).collect()));
    facts.set_if("member names", names(scene.members.iter().collect()));
    let is_troubled = |other: &&Member| {
        leader.is_some_and(|leader| scene.fault(&leader.name, &other.name).is_some())
    };
    facts.set("troubled links of the leader", scene.members.iter().filter(is_troubled).count());
    facts.set("members down", scene.members.len() - up().count());
    let frozen = scene.members.iter().filter(|member| member.process_state == ProcessState::Frozen);
    facts.set("frozen", frozen.count());
    let logs = || scene.members.iter().map(|member| &member.log);
    let uncommitted = up().map(|member| member.log.last.saturating_sub(member.log.committed));
    facts.set("uncommitted entries", uncommitted.max().unwrap_or(0));
    let superseded = logs().flat_map(|log| &log.entries).filter(|entry| scene.is_superseded(entry));
    facts.set("superseded entries", superseded.count());
    facts
}

/// Adds the facts about a key. A deleted key has none.
pub fn add_key(facts: &mut Facts, kv: &KeyValue) {
    let key = String::from_utf8_lossy(&kv.key);
    facts.set(format!("value {key}"), String::from_utf8_lossy(&kv.value));
    facts.set(format!("version {key}"), kv.version);
    facts.set(format!("created {key}"), kv.create_revision);
    facts.set(format!("changed {key}"), kv.mod_revision);
    facts.set(format!("lease {key}"), if kv.lease == 0 { "none" } else { "yes" });
}

#[cfg(test)]
mod tests {
    use super::*;

    fn report(last: u64, synced: u64) -> MemberReport {
        MemberReport { term: 2, last, synced, commit: 3, revision: 7, ..MemberReport::default() }
    }

    fn card(state: State, location: Location) -> Card {
        Card::read_only((state, String::new(), None), location)
    }

    #[test]
    fn a_server_without_a_report_is_not_drawn_as_stopped() {
        let drawn = |state| member("a", &card(state, Location::OtherServer), None, false, None);
        let leader = drawn(State::Leader);
        assert_eq!((leader.role, leader.process_state), (Role::Leader, ProcessState::Reachable));
        assert_eq!(drawn(State::Stopped).process_state, ProcessState::Unreachable);
    }

    #[test]
    fn a_crash_loses_unsynced_entries() {
        let runs =
            member("1", &card(State::Leader, Location::Here), Some(&report(5, 4)), false, None);
        assert_eq!(
            (runs.role, runs.process_state, runs.log.last),
            (Role::Leader, ProcessState::Up, 5)
        );
        let down = member("1", &card(State::Stopped, Location::Here), None, false, Some(&runs));
        assert_eq!((down.process_state, down.log.last, down.term), (ProcessState::Down, 4, 2));
    }

    #[test]
    fn the_lowest_revision_may_be_that_of_a_crashed_member() {
        let at = |revision, process_state| Member { revision, process_state, ..Member::default() };
        let members = vec![at(5, ProcessState::Up), at(4, ProcessState::Down)];
        assert_eq!(facts(&Scene { members, ..Scene::default() }).get("lowest revision"), "4");
    }

    #[test]
    fn the_leader_of_the_newest_term_counts() {
        let leads = |name: &str, term| Member {
            name: name.into(),
            role: Role::Leader,
            term,
            ..Member::default()
        };
        let scene = Scene { members: vec![leads("1", 2), leads("2", 3)], ..Scene::default() };
        let facts = facts(&scene);
        assert_eq!((facts.get("leader"), facts.get("running")), ("2", "2"));
    }
}
