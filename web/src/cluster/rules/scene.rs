//! The contents of a cluster's diagram: members, their logs, links, and messages. Real and
//! simulated members use the same types.

use std::ops::RangeInclusive;

pub use api::report::{EntryReport as Entry, MessageKind as Kind};
use serde::Serialize;

/// The state of a cluster at one moment.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Scene {
    /// The members, in their order around the circle.
    pub members: Vec<Member>,
    /// Links with faults. All others work.
    pub faults: Vec<Fault>,
    /// Messages in flight.
    pub messages: Vec<Message>,
}

/// A member.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Member {
    /// The member's name.
    pub name: String,
    /// The member's role, in its own view.
    pub role: Role,
    /// Whether the member runs.
    pub process_state: ProcessState,
    /// Raft term.
    pub term: u64,
    /// The store's revision.
    pub revision: i64,
    /// The member's log.
    pub log: Log,
    /// The tab of this browser that hosts the member.
    pub tab: Option<Tab>,
}

impl Member {
    /// Whether the member runs, and is not frozen.
    pub fn runs(&self) -> bool {
        matches!(self.process_state, ProcessState::Up | ProcessState::Reachable)
    }

    /// Whether the member has a vote.
    pub fn votes(&self) -> bool {
        !matches!(self.role, Role::Learner | Role::Guest)
    }
}

/// A tab of the visitor's browser.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Tab {
    /// The tab of this page.
    This,
    /// Any other tab.
    Other,
    /// Another tab, which has been closed.
    Closed,
}

/// The role of a member.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Role {
    /// The member leads.
    Leader,
    /// The member asks for votes.
    Candidate,
    /// The member follows a leader, or waits for one.
    #[default]
    Follower,
    /// The member receives the log, but has no vote.
    Learner,
    /// The member is a learner that may leave at any time.
    Guest,
}

/// The state of a member's process.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum ProcessState {
    /// The member runs.
    #[default]
    Up,
    /// The member is about to run.
    Starting,
    /// The member is suspended: it neither sends nor receives.
    Frozen,
    /// The member has crashed or was stopped.
    Down,
    /// The member runs, according to a peer. Its term and its log are unknown.
    Reachable,
    /// The member cannot be reached, and it is unknown whether it runs.
    Unreachable,
}

impl ProcessState {
    /// Whether the member's term and log are unknown, because it does not report to this page.
    pub fn is_unreported(self) -> bool {
        matches!(self, Self::Reachable | Self::Unreachable)
    }
}

/// A member's log, by the indexes of entries. `applied <= committed <= last` and `synced <= last`.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Log {
    /// The last entry.
    pub last: u64,
    /// The last entry that is on disk.
    pub synced: u64,
    /// The member's commit index.
    pub committed: u64,
    /// The last entry that is applied to the store.
    pub applied: u64,
    /// The last entries. There may be fewer than the diagram shows, and they may lack commands.
    pub entries: Vec<Entry>,
}

/// The progress of an entry on one member.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Stage {
    /// The entry is in the log, but not on disk.
    Written,
    /// The entry is on disk.
    Synced,
    /// The entry is known to be on a majority of disks.
    Committed,
    /// The entry is applied to the store.
    Applied,
}

impl Log {
    /// The progress of an entry; `None` if this log does not have it.
    pub fn stage(&self, index: u64) -> Option<Stage> {
        match index {
            0 => None,
            _ if index <= self.applied => Some(Stage::Applied),
            _ if index <= self.committed => Some(Stage::Committed),
            _ if index <= self.synced.min(self.last) => Some(Stage::Synced),
            _ if index <= self.last => Some(Stage::Written),
            _ => None,
        }
    }

    fn entry(&self, index: u64) -> Option<&Entry> {
        self.entries.iter().find(|entry| entry.index == index && index <= self.last)
    }
}

/// How well a cluster is.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Condition {
    /// All voters are up, and no link is cut.
    Whole,
    /// A majority is up, but something is wrong, as the text says.
    Degraded(String),
    /// No majority is up.
    Unavailable(String),
}

/// A link with a fault, in both directions.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Fault {
    /// The names of the link's ends.
    pub between: (String, String),
    /// The kind of fault.
    pub kind: FaultKind,
}

impl Fault {
    /// Whether the link has these ends, in either order.
    pub fn is_between(&self, a: &str, b: &str) -> bool {
        let (x, y) = &self.between;
        (x == a && y == b) || (x == b && y == a)
    }
}

/// What can be wrong with a link.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
pub enum FaultKind {
    /// Messages are delayed.
    Slow,
    /// Some messages are lost.
    Lossy,
    /// All messages are lost.
    Cut,
}

/// A message in flight.
#[derive(Clone, Debug, PartialEq)]
pub struct Message {
    /// The unique number of the message.
    pub id: u64,
    /// The name of the sender.
    pub from: String,
    /// The name of the receiver.
    pub to: String,
    /// The message's kind.
    pub kind: Kind,
    /// The progress, from 0 (sent) to 1 (received).
    pub progress: f64,
}

impl Scene {
    /// The indexes of the newest `count` entries of all members.
    pub fn window(&self, count: u64) -> RangeInclusive<u64> {
        let last = self.members.iter().map(|member| member.log.last).max().unwrap_or_default();
        last.saturating_sub(count.saturating_sub(1)).max(1)..=last
    }

    /// An entry of one of the members' logs. What that member has not reported is taken from
    /// others: all have the same committed entries, and the same command for an index and a term.
    pub fn entry<'a>(&'a self, log: &'a Log, index: u64) -> Option<&'a Entry> {
        let committed = || self.committed(index).filter(|_| index <= log.committed);
        let own = log.entry(index).or_else(committed)?;
        let mut all = self.members.iter().filter_map(|member| member.log.entry(index));
        Some(all.find(|entry| entry.term == own.term && !entry.command.is_empty()).unwrap_or(own))
    }

    /// Whether another entry is committed at the index of this one, and will replace it.
    pub fn is_superseded(&self, entry: &Entry) -> bool {
        self.committed(entry.index).is_some_and(|committed| committed.term != entry.term)
    }

    fn committed(&self, index: u64) -> Option<&Entry> {
        let logs = self.members.iter().map(|member| &member.log);
        logs.filter(|log| index <= log.committed).find_map(|log| log.entry(index))
    }

    /// Sums up the voters and the links between them.
    pub fn condition(&self) -> Condition {
        use ProcessState::{Reachable, Starting, Up};
        let voters = || self.members.iter().filter(|m| m.votes());
        let is_up = |member: &&Member| matches!(member.process_state, Up | Starting | Reachable);
        let (all, up) = (voters().count(), voters().filter(is_up).count());
        let cut = self.faults.iter().filter(|fault| fault.kind == FaultKind::Cut).count();
        let count = format!("{up} of {all} voters {} up", if up == 1 { "is" } else { "are" });
        match up.checked_sub(all / 2 + 1) {
            _ if up == all && cut == 0 => Condition::Whole,
            None if voters().all(|member| member.process_state == ProcessState::Unreachable) => {
                Condition::Unavailable("No voter is in reach of this page.".into())
            }
            None => Condition::Unavailable(format!("{count}: nothing can be written.")),
            _ if cut == 1 => Condition::Degraded(format!("{count}, and a link is cut.")),
            _ if cut > 1 => Condition::Degraded(format!("{count}, and {cut} links are cut.")),
            Some(0) => Condition::Degraded(format!("{count}: one more failure stops all writes.")),
            Some(spare) => Condition::Degraded(format!("{count}: {spare} more may fail.")),
        }
    }

    /// The fault of the link between two members.
    pub fn fault(&self, a: &str, b: &str) -> Option<FaultKind> {
        self.faults.iter().find(|fault| fault.is_between(a, b)).map(|fault| fault.kind)
    }

    /// Where a member contradicts the others: it leads a past term, or a fault keeps its store
    /// behind. Without a fault, a member is behind only for a moment.
    pub fn contradiction(&self, member: &Member) -> Option<String> {
        use ProcessState::{Frozen, Up};
        let running = || self.members.iter().filter(|other| other.process_state == Up);
        let term = running().map(|other| other.term).max()?;
        let revision = running().map(|other| other.revision).max()?;
        let has_fault = self.members.iter().any(|m| self.fault(&m.name, &member.name).is_some());
        match member.process_state {
            Up | Frozen if member.role == Role::Leader && member.term < term => {
                Some(format!("term {} ≠ {term}", member.term))
            }
            state @ (Up | Frozen)
                if member.revision < revision && (has_fault || state == Frozen) =>
            {
                Some(format!("revision {} ≠ {revision}", member.revision))
            }
            _ => None,
        }
    }

    /// The index of a member in `members`.
    pub fn position_of(&self, name: &str) -> Option<usize> {
        self.members.iter().position(|member| member.name == name)
    }
}

/// All pairs of indexes of `count` members.
pub fn pairs(count: usize) -> Vec<(usize, usize)> {
    (0..count).flat_map(|a| (a + 1..count).map(move |b| (a, b))).collect()
}

/// The coordinates of a member, on a circle around (0, 0) with radius 1. The first of `count`
/// members is at the top, and others follow clockwise. Two members are side by side.
pub fn coordinates(index: usize, count: usize) -> (f64, f64) {
    let turn = if count == 2 { -0.25 } else { 0.0 };
    let part = index as f64 / count.max(1) as f64 + turn;
    (sine(part), -sine(part + 0.25))
}

/// The relative size at which each of `count` members is drawn, so that all fit on the circle. It
/// is 1 for a few members.
pub fn size(count: usize) -> f64 {
    (9.0 / count.max(1) as f64).min(1.0)
}

/// Approximates sin(2π × `turns`), with an error below 1/600. `f64::sin` would add kilobytes to the
/// wasm module.
fn sine(turns: f64) -> f64 {
    let turns = turns - turns.floor();
    let (half, sign) = if turns < 0.5 { (2.0 * turns, 1.0) } else { (2.0 * turns - 1.0, -1.0) };
    let parabola = half * (1.0 - half);
    sign * 16.0 * parabola / (5.0 - 4.0 * parabola)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn members_do_not_overlap_at_the_maximum() {
        // The sizes of the drawing: an ellipse, and the members on it.
        let (width, height, radius) = (170.0, 96.0, 27.0);
        for count in 2..=40 {
            let at = |index| coordinates(index, count);
            for (a, b) in pairs(count) {
                let ((ax, ay), (bx, by)) = (at(a), at(b));
                let apart = ((ax - bx) * width).hypot((ay - by) * height);
                assert!(apart > 2.0 * radius * size(count), "{a} and {b} of {count}: {apart}");
            }
        }
    }

    fn log() -> Log {
        Log { last: 9, synced: 8, committed: 7, applied: 5, entries: Vec::new() }
    }

    #[test]
    fn an_entry_moves_from_the_log_to_the_store() {
        let stages: Vec<_> = (4..=10).map(|index| log().stage(index)).collect();
        let (applied, committed) = (Some(Stage::Applied), Some(Stage::Committed));
        let rest = [Some(Stage::Synced), Some(Stage::Written), None];
        assert_eq!(stages[..4], [applied, applied, committed, committed]);
        assert_eq!(stages[4..], rest);
    }

    /// A member whose log ends with an entry at the index 5.
    fn holding(term: u64, command: &str, committed: u64) -> Member {
        let entries = vec![Entry { index: 5, term, command: command.into() }];
        Member { log: Log { last: 5, committed, entries, ..Log::default() }, ..Member::default() }
    }

    #[test]
    fn the_entry_of_a_lost_leader_is_told_from_the_one_that_replaces_it() {
        let restarted =
            Member { log: Log { last: 5, committed: 5, ..<_>::default() }, ..<_>::default() };
        let members =
            vec![holding(2, "put a", 4), holding(3, "new leader", 5), holding(3, "", 4), restarted];
        let scene = Scene { members, ..Scene::default() };
        let shown = scene.members.iter().map(|member| {
            let entry = scene.entry(&member.log, 5).unwrap();
            (&*entry.command, scene.is_superseded(entry))
        });
        let new = ("new leader", false);
        assert_eq!(shown.collect::<Vec<_>>(), [("put a", true), new, new, new]);
    }

    #[test]
    fn only_voters_count_for_the_condition() {
        let down = |role| Member { role, process_state: ProcessState::Down, ..Member::default() };
        let mut scene = Scene { members: vec![Member::default(); 3], ..Scene::default() };
        scene.members.extend([down(Role::Guest), down(Role::Guest), down(Role::Learner)]);
        assert_eq!(scene.condition(), Condition::Whole);
        scene.members[0] = down(Role::Follower);
        let text = "2 of 3 voters are up: one more failure stops all writes.".into();
        assert_eq!(scene.condition(), Condition::Degraded(text));
        scene.members[1].process_state = ProcessState::Frozen;
        assert!(matches!(scene.condition(), Condition::Unavailable(_)));
    }

    #[test]
    fn a_past_leader_and_a_store_behind_a_fault_are_contradictions() {
        let member = |name: &str, role, term, revision| Member {
            name: name.into(),
            role,
            term,
            revision,
            ..Member::default()
        };
        let members = vec![
            member("1", Role::Leader, 1, 5),
            member("2", Role::Leader, 2, 7),
            member("3", Role::Follower, 2, 6),
        ];
        let mut scene = Scene { members, ..Scene::default() };
        let marks = |scene: &Scene| {
            [0, 1, 2].map(|index| scene.contradiction(&scene.members[index]).unwrap_or_default())
        };
        assert_eq!(marks(&scene), ["term 1 ≠ 2", "", ""]);
        scene.faults.push(Fault { between: ("2".into(), "3".into()), kind: FaultKind::Cut });
        assert_eq!(marks(&scene), ["term 1 ≠ 2", "", "revision 6 ≠ 7"]);
    }

    #[test]
    fn logs_are_compared_over_the_same_entries() {
        let member = |last| Member { log: Log { last, ..Log::default() }, ..Member::default() };
        let scene = Scene { members: vec![member(3), member(12)], ..Scene::default() };
        assert_eq!(scene.window(5), 8..=12);
        assert_eq!(scene.window(50), 1..=12);
        assert!(Scene::default().window(5).is_empty());
    }

    #[test]
    fn members_are_arranged_in_a_circle() {
        let near = |(x, y): (f64, f64), (a, b): (f64, f64)| (x - a).abs() + (y - b).abs() < 0.01;
        assert!(near(coordinates(0, 3), (0.0, -1.0)) && near(coordinates(1, 4), (1.0, 0.0)));
        assert!(near(coordinates(0, 2), (-1.0, 0.0)) && near(coordinates(1, 2), (1.0, 0.0)));
    }
}
