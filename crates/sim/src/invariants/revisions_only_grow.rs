//! Revisions only grow: while a member runs, its applied index and its revision never go back. Its
//! store always has the revision to which its applied entries lead.

use std::collections::BTreeMap;

use super::{Check, NodeState, ensure};
use crate::truth::CommittedLog;

const NAME: &str = "revisions_only_grow";

/// By machine: the run, the applied index, and the revision.
#[derive(Debug, Default)]
pub struct Revisions(BTreeMap<String, (u64, u64, i64)>);

impl Revisions {
    /// Checks one node.
    ///
    /// # Errors
    /// If its index or revision went back, or is not the one to which its entries lead.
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
        let right = truth.revision_at(view.applied);
        ensure(view.revision == right, NAME, || {
            format!(
                "{machine} is at revision {} after entry {}, which makes it {right}",
                view.revision, view.applied
            )
        })
    }
}
