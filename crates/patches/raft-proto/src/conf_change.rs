//! A common interface for `ConfChange` and `ConfChangeV2`, raft's two forms of membership change.

use std::borrow::Cow;

use crate::eraftpb::{
    ConfChange, ConfChangeSingle, ConfChangeTransition, ConfChangeType, ConfChangeV2,
};

/// A membership change in either form.
pub trait ConfChangeI {
    /// Converts the change to the form that can hold several changes.
    fn into_v2(self) -> ConfChangeV2;

    /// Like [`into_v2`](Self::into_v2), but borrows if possible.
    fn as_v2(&self) -> Cow<'_, ConfChangeV2>;

    /// The change in the single-change form, if it has that form.
    fn as_v1(&self) -> Option<&ConfChange>;
}

impl ConfChangeI for ConfChange {
    fn into_v2(self) -> ConfChangeV2 {
        let change = ConfChangeSingle { change_type: self.change_type, node_id: self.node_id };
        ConfChangeV2 { changes: vec![change], context: self.context, ..ConfChangeV2::default() }
    }

    fn as_v2(&self) -> Cow<'_, ConfChangeV2> {
        Cow::Owned(self.clone().into_v2())
    }

    fn as_v1(&self) -> Option<&ConfChange> {
        Some(self)
    }
}

impl ConfChangeI for ConfChangeV2 {
    fn into_v2(self) -> ConfChangeV2 {
        self
    }

    fn as_v2(&self) -> Cow<'_, ConfChangeV2> {
        Cow::Borrowed(self)
    }

    fn as_v1(&self) -> Option<&ConfChange> {
        None
    }
}

impl ConfChangeV2 {
    /// `Some(auto_leave)` if this change enters joint consensus.
    #[must_use]
    pub fn enter_joint(&self) -> Option<bool> {
        match self.transition() {
            ConfChangeTransition::Auto => (self.changes.len() > 1).then_some(true),
            ConfChangeTransition::Implicit => Some(true),
            ConfChangeTransition::Explicit => Some(false),
        }
    }

    /// Whether this change leaves joint consensus, which raft encodes as an empty change.
    #[must_use]
    pub fn leave_joint(&self) -> bool {
        self.transition() == ConfChangeTransition::Auto && self.changes.is_empty()
    }
}

/// A change of one member.
#[must_use]
pub fn new_conf_change_single(node_id: u64, change_type: ConfChangeType) -> ConfChangeSingle {
    ConfChangeSingle { change_type: change_type.into(), node_id }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn joint_consensus_is_for_several_changes_or_on_demand() {
        let change = |transition: ConfChangeTransition, count| ConfChangeV2 {
            transition: transition.into(),
            changes: vec![new_conf_change_single(1, ConfChangeType::AddNode); count],
            ..ConfChangeV2::default()
        };
        let joint = |transition, count| change(transition, count).enter_joint();
        assert_eq!(joint(ConfChangeTransition::Auto, 1), None);
        assert_eq!(joint(ConfChangeTransition::Auto, 2), Some(true));
        assert_eq!(joint(ConfChangeTransition::Implicit, 1), Some(true));
        assert_eq!(joint(ConfChangeTransition::Explicit, 1), Some(false));
        assert!(change(ConfChangeTransition::Auto, 0).leave_joint());
        assert!(!change(ConfChangeTransition::Auto, 1).leave_joint());
        assert!(!change(ConfChangeTransition::Explicit, 0).leave_joint());
    }
}
