//! Runs simulations of a member behind a slow line. `--nocapture` shows the figures.

use sim::slow_lines::simulate;
use sim::trace::Kind;

#[test]
fn a_member_catches_up_behind_a_slow_line() {
    for seed in 0..23 {
        let outcome = simulate(seed, &[Kind::Role]);
        if let Err(failure) = outcome.result {
            panic!("{}\nseed {seed}: {failure}", outcome.trace.join("\n"));
        }
        println!("{}", outcome.trace.last().expect("the figures"));
    }
}
