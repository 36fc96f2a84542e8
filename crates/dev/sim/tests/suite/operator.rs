//! Runs random simulations of an operator. `SEED=N` runs one of them, `SEEDS=N` the first N.

use std::env;

use sim::operator::simulate;
use sim::trace::Kind;
use sim::vopr::Stats;

const SEEDS: u64 = 40;

#[test]
fn an_operator_cannot_mix_histories() {
    let number = |name: &str| env::var(name).ok().and_then(|text| text.parse::<u64>().ok());
    let seeds = number("SEED").map_or(0..number("SEEDS").unwrap_or(SEEDS), |seed| seed..seed + 1);
    let mut stats = Stats::default();
    for seed in seeds {
        let outcome = simulate(seed, &[]);
        if let Err(failure) = outcome.result {
            panic!("{}\nseed {seed}: {failure}", simulate(seed, &[Kind::Role]).trace.join("\n"));
        }
        stats.add(&outcome.stats);
    }
    if stats.runs >= SEEDS {
        assert!(
            stats.faults.len() == 10 && stats.faults.values().all(|times| *times > 5),
            "{stats:?}"
        );
    }
}
