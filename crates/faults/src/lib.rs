//! The rules of the faults of a test cluster, for all hosts. A host runs the members, and moves
//! their messages. This crate decides what happens to these, and has no I/O and no clock.
//!
//! ```text
//!  test ──► Fault ──► Run ──► Order ──► host: crashes, freezes and calls members
//!                      │
//!                    Faults ──► Network ──► host: holds frames back
//!                      │
//!  clients ◄──────► Filter ◄──► node
//!                      └──► Timeline, Traffic
//! ```
//!
//! No real member has these rules, and the node knows nothing of them.

mod accesses;
mod calls;
mod connections;
mod error;
mod failover;
mod fault;
mod filter;
mod generator;
mod hits;
mod inject;
mod injection_point;
mod leases;
mod locks;
mod members;
mod network;
mod paths;
mod report;
mod roles;
mod run;
mod schedule;
mod timeline;
mod traffic;
mod users;
mod watches;

use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use self::calls::CallFaults;
pub use self::connections::guess_client;
pub use self::error::Error;
pub use self::fault::{FAULTS, Fault, Lease};
pub use self::filter::Filter;
pub use self::generator::FaultSequence;
pub use self::hits::{Hits, Verdict};
pub use self::injection_point::{InjectionPoint, Sent};
use self::members::Participants;
pub use self::members::View;
pub use self::network::Network;
pub use self::run::{Order, Outcome, Run, Step};
pub use self::schedule::{Deviation, Due, Schedule, Scheduled};
pub use self::timeline::Timeline;
pub use self::traffic::Traffic;
pub use self::users::User;
pub use self::watches::WatchStep;

/// etcd's timeout for a request is this and two election timeouts.
const REQUEST_TIMEOUT_MS: u64 = 5000;

/// Milliseconds on the host's monotonic clock. The timeline shows them as a time of day, so the
/// clock should have begun at a local midnight.
pub type Time = u64;

/// The settings of a cluster that matter to its faults.
#[derive(Clone, Copy, Debug)]
pub struct Settings {
    /// The number of members. They are named `m1`, `m2` and so on, and have indexes from 0.
    pub members: usize,
    /// The election timeout of the members.
    pub election_ms: u64,
    /// What clients meet when the leader is lost.
    pub failover: Failover,
    /// Whether the members reach each other through a relay, and so have no links of their own.
    pub is_relayed: bool,
}

/// What clients meet when the leader is lost.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Failover {
    /// The members behave as Kvorum's real servers do, which fail no call.
    Quick,
    /// Calls fail as in etcd.
    LikeEtcd,
    /// Calls fail as in etcd, but time out after this time.
    TimeoutMs(u64),
}

/// A handle to the faults of one cluster. They outlast the restart of a member.
#[derive(Clone)]
pub struct Faults(Arc<Mutex<State>>);

/// The faults of a cluster, and what its clients have met.
pub struct State {
    /// The links between the members.
    pub network: Network,
    /// The faults and errors so far.
    pub timeline: Timeline,
    /// The suspicions so far.
    pub traffic: Traffic,
    /// The faults of chaos. Only a host that has chaos uses it.
    pub schedule: Schedule,
    /// Whether a client has made a request.
    pub has_client: bool,
    settings: Settings,
    calls: CallFaults,
    participants: Participants,
}

impl Faults {
    /// The faults of a cluster whose members are down. [`Run::start`] starts them.
    #[must_use]
    pub fn new(settings: Settings) -> Self {
        Self(Arc::new(Mutex::new(State {
            network: Network::default(),
            timeline: Timeline::default(),
            traffic: Traffic::default(),
            schedule: Schedule::default(),
            has_client: false,
            settings,
            calls: CallFaults::default(),
            participants: Participants::new(settings.members),
        })))
    }

    /// Locks the state. Drop the guard before the next use of a [`Run`] or a [`Filter`].
    pub fn lock(&self) -> MutexGuard<'_, State> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Settings {
    /// The time after which a call for a lost leader fails; `None` if no call does.
    fn failover_timeout(&self) -> Option<u64> {
        match self.failover {
            _ if self.is_relayed => None,
            Failover::Quick => None,
            Failover::LikeEtcd => Some(REQUEST_TIMEOUT_MS + 2 * self.election_ms),
            Failover::TimeoutMs(ms) => Some(ms),
        }
    }
}

/// The name of the member with this index.
#[must_use]
pub fn member_name(index: usize) -> String {
    format!("m{}", index + 1)
}
