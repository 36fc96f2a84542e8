//! Runs simulations of stores that fill up.

use sim::trace::Kind;
use sim::upkeep::simulate;

#[test]
fn a_full_store_is_freed_by_a_deletion_and_files_stay_bounded() {
    // 20 strands a server. 370 restarts a full store, whose file cannot be extended.
    // 25 to 27 have very long keys, and 98 and 102 need erasures.
    for seed in (0..12).chain([20, 25, 26, 27, 98, 102, 370]) {
        let outcome = simulate(seed, &[Kind::Role]);
        if let Err(failure) = outcome.result {
            panic!("{}\nseed {seed}: {failure}", outcome.trace.join("\n"));
        }
    }
}
