//! Runs simulations of stores that fill up.

use sim::trace::Kind;
use sim::upkeep::simulate;

#[test]
fn a_full_store_is_freed_by_a_deletion_and_files_stay_bounded() {
    for seed in (0..12).chain([20]) {
        let outcome = simulate(seed, &[Kind::Role]);
        if let Err(failure) = outcome.result {
            panic!("{}\nseed {seed}: {failure}", outcome.trace.join("\n"));
        }
    }
}
