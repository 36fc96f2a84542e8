//! The simulator must detect deliberate bugs in hosts, the code that does a member's I/O. `cargo
//! xtask test --long mutants` does the same for bugs in the member's own code.
//!
//! The search for a seed that detects a bug can take minutes, so the seed in `mutant-seeds.txt` is
//! tried first. `UPDATE_GOLDENFILES=1` records the seeds anew, together with the traces.

use std::{env, fs, thread};

use sim::vopr::mutants::{MUTANTS, Mutant};
use sim::vopr::{Failure, simulate_with};

/// A line `SEED NAME` for each mutant.
const SEEDS_FILE: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/mutant-seeds.txt");

#[test]
fn broken_hosts_are_detected() {
    let recorded = &fs::read_to_string(SEEDS_FILE).expect("the seeds");
    let lines: String = thread::scope(|scope| {
        let search = |mutant| scope.spawn(move || detect(mutant, recorded));
        let searches: Vec<_> = MUTANTS.iter().map(search).collect();
        searches.into_iter().map(|search| search.join().expect("a seed is found")).collect()
    });
    if env::var_os("UPDATE_GOLDENFILES").is_some() {
        fs::write(SEEDS_FILE, lines).expect("write the seeds");
    }
}

/// Finds a seed that detects the mutant, and returns its line.
fn detect(mutant: &Mutant, recorded: &str) -> String {
    let Mutant { name, fault, within } = *mutant;
    let first = recorded.lines().find_map(|line| line.strip_suffix(name)?.trim().parse().ok());
    let detects = |seed: &u64| {
        matches!(simulate_with(*seed, Some(fault), &[]).result, Err(Failure::Safety(_)))
    };
    let seed = first.into_iter().chain(0..within).find(detects);
    format!("{} {name}\n", seed.unwrap_or_else(|| panic!("{name}: not detected")))
}
