//! Election safety: at most one leader can be elected in a given term (raft, 5.2).

use std::collections::BTreeMap;

use super::{Check, NodeState, ensure};

/// The raft id and the machine of each term's leader.
#[derive(Debug, Default)]
pub struct Leaders(BTreeMap<u64, (u64, String)>);

impl Leaders {
    /// Fails if the node leads a term that another member has led, or the same member on another
    /// machine. The only voter leads before it has synced its term, and sends nothing until then.
    /// A crash may lose that term, so it counts from its first commit on.
    pub fn check(&mut self, state: &NodeState<'_>) -> Check {
        let commit_term = state.node.entry(state.view.commit).map(|(term, _)| term);
        if !state.view.leads || state.view.is_only_voter && commit_term != Some(state.view.term) {
            return Ok(());
        }
        let me = (state.view.id, state.machine.to_string());
        let known = self.0.entry(state.view.term).or_insert_with(|| me.clone());
        ensure(*known == me, "election_safety", || {
            format!("{} leads term {}, which {} led", me.1, state.view.term, known.1)
        })
    }
}
