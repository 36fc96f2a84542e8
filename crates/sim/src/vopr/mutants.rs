//! Deliberate bugs (*mutants*) in the host, the code that does a member's I/O, and the number of
//! seeds within which the simulator must detect each.
//!
//! Deliberate bugs in the member's own code are patches, in `crates/sim/mutants.txt`.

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
    /// The first seed that detects the fault. A test run tries this seed first, and searches
    /// further only if the seed no longer detects it. `vopr mutants ''` prints the seeds.
    pub seed: u64,
}

const fn host(name: &'static str, fault: HostFault, within: u64, seed: u64) -> Mutant {
    Mutant { name, fault, within, seed }
}

/// All faulty hosts, the easiest to detect first.
pub const MUTANTS: &[Mutant] = &[
    host("a sync that does nothing", HostFault::NoSync, 50, 0),
    host("a watch that resumes one revision late", HostFault::WatchLate, 50, 0),
    host("a watch that resumes one revision early", HostFault::WatchEarly, 50, 0),
    host("an entry lost on restart", HostFault::EntryForgotten, 50, 1),
    host("an append acknowledged before it is synced", HostFault::EntriesPersistedEarly, 500, 4),
    host("a vote lost on restart", HostFault::VoteForgotten, 2000, 149),
    host("a vote sent before it is synced", HostFault::VotePersistedEarly, 5000, 86),
    host("a generation used before it is logged", HostFault::GenerationPersistedEarly, 5000, 546),
];
