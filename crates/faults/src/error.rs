//! The reasons for which a fault fails.

use std::time::Duration;

/// Why a fault is invalid, or not possible now. `states` describes each member.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[allow(missing_docs, reason = "the text describes each variant")]
pub enum Error {
    /// The words of the fault, or its arguments, are invalid in every state of the cluster.
    #[error("{0}")]
    Invalid(String),
    #[error("there is no member {name:?}; use {names}, leader or follower")]
    NoMember { name: String, names: String },
    #[error("no follower is left: {states}")]
    NoFollower { states: String },
    #[error(
        "there is no leader, because the majority is lost: {states}. Name a member, or use \
         `recover` first"
    )]
    NoMajority { states: String },
    #[error("the members have not agreed on a leader within {waited:?}: {states}")]
    NoAgreement { waited: Duration, states: String },
    #[error("{0} is down already")]
    IsDownAlready(String),
    #[error("{0} is down; `restart {0}` starts it")]
    IsDown(String),
    #[error("{0} is frozen already")]
    IsFrozen(String),
    #[error("{0} is not frozen; use the name that `freeze` has returned")]
    NotFrozen(String),
    #[error("{0} was removed from the cluster, and cannot start again")]
    WasRemoved(String),
    #[error("there is no link to cut: no member is left for the other side")]
    NoLinkToCut,
    #[error("there is no link to slow down: the cluster has one member")]
    NoLinkToSlow,
    #[error("there is no lease {0}; it may have expired already")]
    NoLease(String),
    #[error(
        "{text} is the id of one lease in decimal, and of another in hexadecimal; write {one:#x} \
         or {other:#x}"
    )]
    TwoLeases { text: String, one: i64, other: i64 },
    #[error("{0} answers wait to be lost, which is the limit; write their keys, or use `recover`")]
    TooManyLostAnswers(usize),
    #[error("no client has the name {0:?}; `client NAME` gives a client its endpoints")]
    NoClient(String),
    #[error("{0} clients have a name, which is the limit; use a name again")]
    TooManyClients(usize),
    #[error("{call} has failed at {member}: {reason}")]
    Call { call: &'static str, member: String, reason: api::Error },
    #[error("cannot add the user {name:?}: {reason}")]
    User { name: String, reason: Box<Self> },
    /// The host could not carry out an order, or a member has stopped by itself.
    #[error("{0}")]
    Host(String),
}

pub(crate) type Result<T> = std::result::Result<T, Error>;

/// Fails with `error` unless the condition holds.
pub(crate) fn ensure(holds: bool, error: Error) -> Result<()> {
    if holds { Ok(()) } else { Err(error) }
}
