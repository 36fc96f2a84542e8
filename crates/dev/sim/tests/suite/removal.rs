//! Runs simulations of a guest that returns after its removal.

use sim::removal::{CASES, simulate};
use sim::trace::Kind;

#[test]
fn a_removed_guest_is_told_at_each_relay_and_deletes_no_newer_changes() {
    let outcomes = (0..CASES).map(|seed| (seed, simulate(seed, &[Kind::Role]).result));
    let failures = outcomes.filter_map(|(seed, result)| Some(format!("{seed}: {}", result.err()?)));
    let failures = Vec::from_iter(failures);
    assert!(failures.is_empty(), "{}", failures.join("\n"));
}
