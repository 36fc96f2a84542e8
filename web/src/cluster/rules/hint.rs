//! The story of a visitor's first minute: put a key, give the leader a tab, close that tab, and
//! bring the member back. The step follows from the cluster's state, however that came about.

use crate::cluster::rules::name;
use crate::cluster::rules::scene::{Condition, FaultKind, Member, ProcessState, Role, Scene};

/// What the button beside a hint does.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Action {
    /// There is no button, because the members are busy.
    Wait,
    /// There is no button, because the form has one for a put.
    Put,
    /// There is no button, because the visitor has to close a tab.
    CloseTab,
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

/// The words that the story has introduced, which the drawing may therefore use.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Introduced {
    /// *Member* and *leader*.
    Leader,
    /// Also *term*.
    Term,
    /// All words, with the logs and the ways to the lessons: the story is over, or was left.
    All,
}

/// The hint while the members have no leader.
pub const ELECTING: &str = "The members are about to elect a leader…";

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
    /// Whether the visitor's last request is a put that the cluster has confirmed.
    pub has_put: bool,
}

/// The member that leads the newest term.
pub fn leader(scene: &Scene) -> Option<&Member> {
    scene.members.iter().filter(|m| m.runs() && m.role == Role::Leader).max_by_key(|m| m.term)
}

/// Whether the voters other than `name` are a running majority.
pub fn goes_on_without(scene: &Scene, name: &str) -> bool {
    let voters = || scene.members.iter().filter(|member| member.votes());
    2 * voters().filter(|member| member.runs() && member.name != name).count() > voters().count()
}

/// The hint, in one sentence, and its action. A word that the hint introduces is between `**`.
pub fn hint(scene: &Scene, visit: &Visit) -> (String, Option<Action>) {
    let voters = || scene.members.iter().filter(|member| member.votes());
    let label = |member: &Member| name::label(&member.name, &[]);
    let is_own = |member: &&Member| visit.own.contains(&member.name);
    let is_in_other_tab = |member: &&Member| visit.in_other_tabs.contains(&member.name);
    let is_starting = |member: &Member| member.process_state == ProcessState::Starting;
    let absent = || voters().filter(|member| !member.runs() && !is_starting(member));
    let stopped = Vec::from_iter(absent().filter(is_own).map(|member| member.name.clone()));
    let repair = (!stopped.is_empty()).then_some(Action::BringBack(stopped));
    let repair = repair.or((!scene.faults.is_empty()).then_some(Action::Mend));
    let is_cut = |a: &Member, b: &Member| scene.fault(&a.name, &b.name) == Some(FaultKind::Cut);
    let reached = |from: &Member| voters().filter(|to| to.runs() && !is_cut(from, to)).count();
    let has_majority = |member: &Member| member.runs() && 2 * reached(member) > voters().count();
    if voters().any(is_starting) && !matches!(scene.condition(), Condition::Unavailable(_)) {
        return ("Members are starting…".into(), Some(Action::Wait));
    } else if !voters().any(has_majority) {
        return ("Without a majority, puts and linearizable gets fail.".into(), repair);
    }
    let Some(leader) = leader(scene).filter(|leader| has_majority(leader)) else {
        return (ELECTING.into(), Some(Action::Wait));
    };
    let leads = format!("Member {} leads", label(leader));
    let (here, in_tabs) =
        (voters().filter(is_own).count(), voters().filter(is_in_other_tab).count());
    let has_begun = leader.revision > 1 && voters().count() >= 3;
    let (all, running) = (voters().count(), voters().filter(|member| member.runs()).count());
    let (majority, spare) = (all / 2 + 1, all.saturating_sub(all / 2 + 1));
    let stored = format!(
        "A **majority** has stored {}: {majority} of the {all} members are enough, so any {} may \
         fail.",
        if visit.has_put { "your key" } else { "each write" },
        if spare == 1 { "one".into() } else { spare.to_string() },
    );
    if let Some(absent) = absent().next().map(label) {
        let reason = format!("{running} of {all} are still a majority");
        (format!("{leads} without member {absent}, and no key is lost: {reason}."), repair)
    } else if let Some(alone) = voters().filter(is_own).find(|member| !has_majority(member)) {
        let advice = match alone.revision < leader.revision {
            true => "has missed a write, so ask it for the key with both kinds of read",
            false => "is cut off, so it will miss the next value that you put",
        };
        (format!("Member {} {advice}.", label(alone)), repair)
    } else if repair.is_some() {
        (format!("{leads} in spite of a bad link, so try a put."), repair)
    } else if has_begun && visit.has_seen_failure {
        let reason =
            format!("there are {all}, so that a majority of {majority} outlasts a failure");
        (format!("All members are back: {reason}."), Some(Action::End))
    } else if has_begun && here == 1 && in_tabs >= 2 {
        match is_own(&leader) {
            true => {
                let text = format!("{leads} from this tab: close it, and see who takes over.");
                (text, Some(Action::CloseTab))
            }
            false => (format!("{leads}, and this tab’s member copies its writes."), None),
        }
    } else if has_begun && in_tabs == 1 && is_in_other_tab(&leader) {
        let text = format!("{leads} from another tab: close that tab, and see who takes over.");
        (text, Some(Action::CloseTab))
    } else if visit.has_put && !is_own(&leader) {
        let text = "A majority has stored your put, and each member gets a copy.";
        (text.into(), Some(Action::Put))
    } else if !has_begun || !is_own(&leader) {
        let text = "Each **member** keeps a copy of the data, and the **leader** passes on every \
                    write: put a key.";
        (text.into(), Some(Action::Put))
    } else if visit.has_tabs && here == voters().count() {
        (stored, Some(Action::OwnTab(leader.name.clone())))
    } else {
        (stored, Some(Action::Crash(leader.name.clone())))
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
        assert_eq!(hint(&scene, &visit).1, Some(Action::Put));
        assert!(hint(&scene, &visit).0.contains("**member** keeps a copy of the data"));
        scene.members[0].revision = 2;
        assert!(
            hint(&scene, &visit).0.ends_with("2 of the 3 members are enough, so any one may fail.")
        );
        assert_eq!(hint(&scene, &visit).1, Some(Action::Crash("1".into())));
        let guest = Visit { has_put: true, ..Visit::default() };
        assert_eq!(hint(&scene, &guest).1, Some(Action::Put), "a guest controls no voter");
        assert!(hint(&scene, &guest).0.contains("your put"));
        assert!(goes_on_without(&scene, "1"));
        visit.has_tabs = true;
        assert_eq!(hint(&scene, &visit).1, Some(Action::OwnTab("1".into())));
        visit.has_seen_failure = true;
        assert_eq!(hint(&scene, &visit).1, Some(Action::End));
        scene.members[1].process_state = ProcessState::Frozen;
        assert_eq!(hint(&scene, &visit).1, Some(Action::BringBack(vec!["2".into()])));
        assert!(!goes_on_without(&scene, "1"));
    }
}
