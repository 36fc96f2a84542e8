//! The story of a visitor's first minute: put a key, give the leader a tab, close that tab, and
//! bring the member back. The step follows from the cluster's state, however that came about.

use crate::cluster::rules::name;
use crate::cluster::rules::scene::{Condition, FaultKind, Member, ProcessState, Role, Scene};

/// What the button beside a hint does.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Action {
    /// There is no button, because the members are busy.
    Wait,
    /// Opens a tab for this member, which leads.
    OwnTab(String),
    /// Crashes this member, which leads.
    Crash(String),
    /// Runs these members again.
    BringBack(Vec<String>),
    /// Removes all faults of links.
    Mend,
    /// The story is over, and links take the place of the button.
    End,
}

/// What the story needs to know of the visitor's browser.
#[derive(Debug, Default)]
pub struct Visit {
    /// The members that this page can crash, or run again.
    pub own: Vec<String>,
    /// The members that other tabs run.
    pub in_other_tabs: Vec<String>,
    /// Whether a member can run in a tab of its own.
    pub has_tabs: bool,
    /// Whether the visitor has seen a member fail.
    pub has_seen_failure: bool,
}

/// The member that leads the newest term.
pub fn leader(scene: &Scene) -> Option<&Member> {
    scene.members.iter().filter(|m| runs(m) && m.role == Role::Leader).max_by_key(|m| m.term)
}

fn runs(member: &Member) -> bool {
    matches!(member.process_state, ProcessState::Up | ProcessState::Reachable)
}

/// The hint and its action.
pub fn hint(scene: &Scene, visit: &Visit) -> (String, Option<Action>) {
    let voters = || scene.members.iter().filter(|member| member.votes());
    let label = |member: &Member| name::label(&member.name, &[]);
    let is_own = |member: &&Member| visit.own.contains(&member.name);
    let is_in_other_tab = |member: &&Member| visit.in_other_tabs.contains(&member.name);
    let is_starting = |member: &Member| member.process_state == ProcessState::Starting;
    let absent = || voters().filter(|member| !runs(member) && !is_starting(member));
    let stopped = Vec::from_iter(absent().filter(is_own).map(|member| member.name.clone()));
    let repair = (!stopped.is_empty()).then_some(Action::BringBack(stopped));
    let repair = repair.or((!scene.faults.is_empty()).then_some(Action::Mend));
    let is_cut = |a: &Member, b: &Member| scene.fault(&a.name, &b.name) == Some(FaultKind::Cut);
    let reached = |from: &Member| voters().filter(|to| runs(to) && !is_cut(from, to)).count();
    let has_majority = |member: &Member| runs(member) && 2 * reached(member) > voters().count();
    if voters().any(is_starting) && !matches!(scene.condition(), Condition::Unavailable(_)) {
        return ("Members are starting…".into(), Some(Action::Wait));
    } else if !voters().any(has_majority) {
        return ("Without a majority, puts and linearizable gets fail.".into(), repair);
    }
    let Some(leader) = leader(scene).filter(|leader| has_majority(leader)) else {
        return ("The members are about to elect a leader…".into(), Some(Action::Wait));
    };
    let leads = format!("Member {} leads", label(leader));
    let (here, in_tabs) =
        (voters().filter(is_own).count(), voters().filter(is_in_other_tab).count());
    let has_begun = leader.revision > 1 && voters().count() >= 3;
    if let Some(absent) = absent().next() {
        (format!("{leads} without member {}. Try a get: no key is lost.", label(absent)), repair)
    } else if let Some(alone) = voters().filter(is_own).find(|member| !has_majority(member)) {
        let advice = match alone.revision < leader.revision {
            true => "has missed a write. Ask it for the key, with both kinds of read",
            false => "is cut off. Put a new value, which it will miss",
        };
        (format!("Member {} {advice}.", label(alone)), repair)
    } else if repair.is_some() {
        (format!("{leads}, in spite of a bad link. Try a put."), repair)
    } else if has_begun && visit.has_seen_failure {
        ("All members are back, and no key was lost.".into(), Some(Action::End))
    } else if has_begun && here == 1 && in_tabs >= 2 {
        match is_own(&leader) {
            true => (format!("{leads} from this tab. Close the tab, and the others elect."), None),
            false => ("This tab runs a follower. If you close it, the others go on.".into(), None),
        }
    } else if has_begun && in_tabs == 1 && is_in_other_tab(&leader) {
        (format!("{leads} from another tab. Close that tab, and the others elect."), None)
    } else if !has_begun || !is_own(&leader) {
        ("Put a key, and watch it travel to the members.".into(), None)
    } else if visit.has_tabs && here == voters().count() {
        let action = Action::OwnTab(leader.name.clone());
        ("A majority has stored each write. Members can run in any tab.".into(), Some(action))
    } else {
        let action = Action::Crash(leader.name.clone());
        ("A majority has stored each write. Now crash the leader.".into(), Some(action))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_story_follows_the_cluster_to_its_end() {
        let own = ["1", "2", "3"].map(String::from);
        let members = own.clone().map(|name| Member { name, ..Member::default() }).to_vec();
        let mut scene = Scene { members, ..Scene::default() };
        let mut visit = Visit { own: own.to_vec(), ..Visit::default() };
        assert_eq!(hint(&scene, &visit).1, Some(Action::Wait));
        scene.members[0].role = Role::Leader;
        assert_eq!(hint(&scene, &visit).1, None);
        scene.members[0].revision = 2;
        assert_eq!(hint(&scene, &visit).1, Some(Action::Crash("1".into())));
        assert_eq!(hint(&scene, &Visit::default()).1, None, "a guest controls no voter");
        visit.has_tabs = true;
        assert_eq!(hint(&scene, &visit).1, Some(Action::OwnTab("1".into())));
        visit.has_seen_failure = true;
        assert_eq!(hint(&scene, &visit).1, Some(Action::End));
        scene.members[1].process_state = ProcessState::Frozen;
        assert_eq!(hint(&scene, &visit).1, Some(Action::BringBack(vec!["2".into()])));
    }
}
