//! Runs simulations of guests that write on bad lines.

use sim::guest_writes::simulate;
use sim::trace::Kind;

#[test]
fn each_write_of_a_guest_applies_once_and_gets_its_outcome() {
    let mut traces = Vec::new();
    for seed in 0..8 {
        let outcome = simulate(seed, &[Kind::Forward, Kind::Role]);
        if let Err(failure) = outcome.result {
            panic!("{}\nseed {seed}: {failure}", outcome.trace.join("\n"));
        }
        let asks = outcome.trace.iter().any(|line| line.contains("asks for write"));
        assert!(asks, "seed {seed}: no guest has asked for a write");
        assert!(outcome.stats.answered > 30, "seed {seed}: {:?}", outcome.stats);
        traces.extend(outcome.trace);
    }
    for words in ["lacks a write", "has no room for write"] {
        assert!(traces.iter().any(|line| line.contains(words)), "never: {words}");
    }
}
