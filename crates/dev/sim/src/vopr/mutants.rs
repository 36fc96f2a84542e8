//! Deliberate bugs (*mutants*) in the host, the code that does a member's I/O, and the number of
//! seeds within which the simulator must detect each.
//!
//! Deliberate bugs in the member's own code are patches, in `crates/dev/sim/mutants.txt`.

use crate::host_fault::HostFault;

/// A faulty host.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Mutant {
    /// The mutant's name.
    pub name: &'static str,
    /// The fault that the mutant causes.
    pub fault: HostFault,
    /// The number of seeds, from 0 on, within which the fault must be detected.
    pub within: u64,
}

const fn host(name: &'static str, fault: HostFault, within: u64) -> Mutant {
    Mutant { name, fault, within }
}

/// All faulty hosts, the easiest to detect first.
pub const MUTANTS: &[Mutant] = &[
    host("a sync that does nothing", HostFault::NoSync, 50),
    host("a watch that resumes one revision late", HostFault::WatchLate, 50),
    host("a watch that resumes one revision early", HostFault::WatchEarly, 50),
    host("an entry lost on restart", HostFault::EntryForgotten, 50),
    host("an append acknowledged before it is synced", HostFault::EntriesPersistedEarly, 500),
    host("a vote lost on restart", HostFault::VoteForgotten, 2000),
    host("a vote sent before it is synced", HostFault::VotePersistedEarly, 5000),
    host("a generation used before it is logged", HostFault::GenerationPersistedEarly, 5000),
];
