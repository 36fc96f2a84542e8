//! The simulator must detect deliberate bugs in hosts, the code that does a member's I/O. `cargo
//! xtask test --long mutants` does the same for bugs in the member's own code.

use std::num::NonZero;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::thread;

use sim::vopr::mutants::{MUTANTS, Mutant};
use sim::vopr::{Failure, simulate_with};

#[test]
fn broken_hosts_are_detected() {
    let next = AtomicUsize::new(0);
    thread::scope(|scope| {
        for _ in 0..thread::available_parallelism().map_or(1, NonZero::get) {
            scope.spawn(|| {
                while let Some(mutant) = MUTANTS.get(next.fetch_add(1, Ordering::Relaxed)) {
                    assert!(is_detected(mutant), "{}: not detected", mutant.name);
                }
            });
        }
    });
}

fn is_detected(mutant: &Mutant) -> bool {
    std::iter::once(mutant.seed).chain(0..mutant.within).any(|seed| {
        let outcome = simulate_with(seed, Some(mutant.fault), &[]);
        matches!(outcome.result, Err(Failure::Safety(_)))
    })
}
