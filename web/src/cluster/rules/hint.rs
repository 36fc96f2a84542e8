//! What a visitor could try next. A hint follows from the cluster's state, however that came about.

use crate::cluster::rules::name;
use crate::cluster::rules::scene::{Condition, FaultKind, Member, ProcessState, Role, Scene};

/// What the button beside a hint does.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Action {
    /// There is no button, because the members are starting.
    Wait,
    /// Crashes this member, which leads.
    Crash(String),
    /// Restarts or resumes this member.
    BringBack(String),
    /// Cuts the links between this member and the other voters.
    CutOff(String),
    /// Removes all faults of links.
    Mend,
}

/// The member that leads the newest term.
pub fn leader(scene: &Scene) -> Option<&Member> {
    scene.members.iter().filter(|m| runs(m) && m.role == Role::Leader).max_by_key(|m| m.term)
}

fn runs(member: &Member) -> bool {
    matches!(member.process_state, ProcessState::Up | ProcessState::Reachable)
}

/// The hint and its action. `own` names the members that this page can control, and `first_term` is
/// the term of the first leader that it has seen.
pub fn hint(scene: &Scene, own: &[String], first_term: Option<u64>) -> (String, Option<Action>) {
    let voters = || scene.members.iter().filter(|member| member.votes());
    let label = |member: &Member| name::label(&member.name, &[]);
    let is_own = |member: &&Member| own.contains(&member.name);
    let is_starting = |member: &Member| member.process_state == ProcessState::Starting;
    let absent = || voters().filter(|member| !runs(member) && !is_starting(member));
    let repair = absent().find(is_own).map(|member| Action::BringBack(member.name.clone()));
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
    let follower = voters().rfind(|member| is_own(member) && member.name != leader.name);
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
    } else if leader.revision <= 1 || voters().count() < 3 || !is_own(&leader) {
        ("Put a key, and watch it travel to the members.".into(), None)
    } else if let Some(follower) = follower.filter(|_| first_term != Some(leader.term)) {
        let action = Action::CutOff(follower.name.clone());
        ("All voters run. What does one answer if it is cut off?".into(), Some(action))
    } else {
        let action = Action::Crash(leader.name.clone());
        ("A majority has stored each write. Now crash the leader.".into(), Some(action))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::cluster::rules::scene::Fault;

    #[test]
    fn hints_follow_the_cluster() {
        let own = ["1", "2", "3"].map(String::from);
        let members = own.clone().map(|name| Member { name, ..Member::default() }).to_vec();
        let mut scene = Scene { members, ..Scene::default() };
        let action = |scene: &Scene| hint(scene, &own, Some(0)).1;
        assert_eq!(action(&scene), Some(Action::Wait));
        scene.members[0].role = Role::Leader;
        assert_eq!(action(&scene), None);
        scene.members[0].revision = 2;
        assert_eq!(action(&scene), Some(Action::Crash("1".into())));
        assert_eq!(hint(&scene, &[], Some(0)).1, None, "a guest controls no voter");
        scene.members[0].term = 1;
        assert_eq!(action(&scene), Some(Action::CutOff("3".into())));
        let cut = |name: &str| Fault { between: (name.into(), "3".into()), kind: FaultKind::Cut };
        scene.faults = vec![cut("1"), cut("2")];
        assert!(hint(&scene, &own, None).0.starts_with("Member 3 has missed a write"));
        scene.members[1].process_state = ProcessState::Frozen;
        assert!(hint(&scene, &own, None).0.starts_with("Without a majority"));
        assert_eq!(action(&scene), Some(Action::BringBack("2".into())));
    }
}
