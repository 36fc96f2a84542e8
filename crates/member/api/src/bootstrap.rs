//! Single-decree Paxos, by which the initial members agree on the member list of a new cluster.
//! Each member keeps its vote in its data directory, so two majorities never form two clusters.
//!
//! ```text
//!  proposer                                 acceptor: each initial member, the proposer too
//!  │ Proposal{ballot}                       │
//!  ├───────────────────────────────────────►│ promises to ignore older ballots; syncs the vote
//!  │           Vote{promised, accepted}     │
//!  │◄───────────────────────────────────────┤ from a majority: continue with an accepted list
//!  │ Proposal{ballot, list}                 │
//!  ├───────────────────────────────────────►│ accepts the list; syncs the vote
//!  │           Vote{promised, accepted}     │
//!  │◄───────────────────────────────────────┤ from a majority: the list is decided
//! ```

use prost::Message;

use crate::identity::Formation;

/// Identifies an attempt to have a member list accepted. Later attempts compare greater.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Message)]
pub struct Ballot {
    /// The number of the attempt.
    #[prost(uint64, tag = "1")]
    pub round: u64,
    /// The name of the proposing member. It makes the ballots of different members distinct.
    #[prost(string, tag = "2")]
    pub proposer: String,
}

/// A request to an acceptor: Paxos's *prepare* without a list, and *accept* with a list.
#[derive(Clone, PartialEq, Eq, Message)]
pub struct Proposal {
    /// The ballot of the attempt.
    #[prost(message, required, tag = "1")]
    pub ballot: Ballot,
    /// The member list to accept; `None` asks only for a promise.
    #[prost(message, optional, tag = "2")]
    pub list: Option<Formation>,
}

/// The durable state of an acceptor, which is also its answer to a [`Proposal`].
#[derive(Clone, PartialEq, Eq, Message)]
pub struct Vote {
    /// The highest ballot that the acceptor has promised. It ignores lower ballots.
    #[prost(message, required, tag = "1")]
    pub promised: Ballot,
    /// The last accepted list, with its ballot.
    #[prost(message, optional, tag = "2")]
    pub accepted: Option<Proposal>,
}
