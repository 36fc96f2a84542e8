//! Revisions only grow: while a member runs, its applied index and its revision never decrease. The
//! revision is always the one that results from the applied entries.

use std::collections::BTreeMap;

use super::{Check, NodeState, ensure};
use crate::truth::CommittedLog;

const NAME: &str = "revisions_only_grow";

/// By machine: the process id, the applied index, and the revision.
#[derive(Debug, Default)]
pub struct Revisions(BTreeMap<String, (u64, u64, i64)>);

impl Revisions {
    /// Checks one node.
    pub fn check(&mut self, state: &NodeState<'_>, truth: &CommittedLog) -> Check {
        let (machine, view) = (state.machine, state.view);
        let seen = self.0.entry(machine.into()).or_default();
        let (applied, revision) =
            if seen.0 == state.process_id { (seen.1, seen.2) } else { (0, 0) };
        *seen = (state.process_id, view.applied, view.revision);
        ensure(applied <= view.applied && revision <= view.revision, NAME, || {
            format!(
                "{machine} went from {applied} at revision {revision} to {} at {}",
                view.applied, view.revision
            )
        })?;
        let expected = truth.revision_at(view.applied);
        ensure(view.revision == expected, NAME, || {
            format!(
                "{machine} is at revision {} after entry {}, expected {expected}",
                view.revision, view.applied
            )
        })
    }
}
