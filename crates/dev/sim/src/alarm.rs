//! Runs the golden scripts of the disk alarm as a simulation, so that they can detect mutants. The
//! seed chooses the script.

use crate::script;
use crate::vopr::{Failure, Outcome, Stats, catch_crash};

const SCRIPTS: [&str; 3] = ["alarm-ends", "alarm-causes", "full-disk"];

/// Runs the script of a seed, which fails if its output has changed.
#[must_use]
pub fn simulate(seed: u64) -> Outcome {
    let name = SCRIPTS[seed as usize % SCRIPTS.len()];
    let result = catch_crash(|| {
        let (_, text) = script::ALL.iter().find(|(it, _)| *it == name).expect("a listed script");
        let output = script::run(text);
        match text.lines().zip(output.lines()).find(|(expected, found)| expected != found) {
            Some((_, found)) => Err(Failure::Liveness(format!("{name} prints {found:?}"))),
            None => Ok(()),
        }
    });
    Outcome { stats: Stats { runs: 1, ..Stats::default() }, hash: 0, result, trace: Vec::new() }
}
