//! The rules of membership changes (Ongaro's dissertation, chapter 4).
//!
//! - `leader_votes`: a member without a vote never leads. raft counts on that: a leader with one
//!   voter confirms reads without asking anybody.
//! - `one_change_at_a_time`: a leader appends a change only after the last one is committed, so
//!   that the majorities of any two members' lists overlap.
//! - `equal_members`: members that have applied the same changes have the same list.

use std::collections::BTreeMap;

use node::testing::{MemberChange, MemberView};

use super::{Check, NodeState, ensure};
use crate::truth::CommittedLog;

/// The committed changes of members.
#[derive(Debug, Default)]
pub struct Changes {
    /// Each change with its index, in order.
    committed: Vec<(u64, MemberChange)>,
    /// The last index that was searched for a change.
    searched: u64,
    /// The list of members, by the number of changes that have made it.
    lists: BTreeMap<usize, Vec<MemberView>>,
    /// By machine: the process id, the last index of its log, and the number of applied changes.
    seen: BTreeMap<String, (u64, u64, usize)>,
}

impl Changes {
    /// The number of committed changes up to an index.
    #[must_use]
    pub fn count_until(&self, index: u64) -> usize {
        self.committed.partition_point(|(at, _)| *at <= index)
    }

    /// Whether the removal of the member with this raft id is committed.
    #[must_use]
    pub fn is_removed(&self, id: u64) -> bool {
        self.committed.iter().any(|(_, change)| *change == MemberChange::Remove(id))
    }

    /// Records the changes that the node is the first to commit, and checks the rules.
    pub fn check(&mut self, state: &NodeState<'_>, truth: &CommittedLog) -> Check {
        let NodeState { machine, process_id, node, view } = *state;
        let new = std::mem::replace(&mut self.searched, truth.last()) + 1..=truth.last();
        self.committed.extend(new.filter_map(|index| Some((index, node.change_at(index)?))));
        ensure(view.votes || !view.leads, "leader_votes", || {
            format!("{machine} leads term {} without a vote", view.term)
        })?;

        let applied = self.count_until(view.applied);
        let before = self.seen.insert(machine.into(), (process_id, view.last, applied));
        let before = before.filter(|(process, ..)| *process == process_id);
        let is_change = |index: &u64| node.change_at(*index).is_some();
        let appended = before.map_or(view.last, |(_, last, _)| last) + 1..=view.last;
        if let Some(index) = appended.rev().find(is_change).filter(|_| view.leads) {
            let pending = (view.commit + 1..index).find(is_change);
            ensure(pending.is_none(), "one_change_at_a_time", || {
                format!("{machine} appends a change at {index} before {pending:?} is committed")
            })?;
        }
        if before.is_some_and(|(.., count)| count == applied) {
            return Ok(());
        }
        let own = node.members_view();
        let known = self.lists.entry(applied).or_insert_with(|| own.clone());
        ensure(*known == own, "equal_members", || {
            format!("after {applied} changes {machine} has {own:?}, and another member {known:?}")
        })
    }
}
