//! Runs simulations of a class of guests. `--nocapture` shows the time that thirty need to join.

use api::limits::MEMBERS;
use sim::class::{GuestSimulation, Plan, simulate};
use sim::trace::Kind;
use storage::Crash;

/// A round trip between two members takes 48 ms, and a sync one more on each side.
const THIRTY: Plan = Plan { voters: 3, guests: 30, may_vote: false, latency_ms: 12 };

#[test]
fn guests_join_rest_and_return() {
    for seed in 0..8 {
        let outcome = simulate(seed, &[Kind::Role]);
        if let Err(failure) = outcome.result {
            panic!("{}\nseed {seed}: {failure}", outcome.trace.join("\n"));
        }
    }
}

#[test]
fn thirty_guests_join_within_three_seconds() {
    for voters in [1, 3] {
        let mut simulation = GuestSimulation::new(1, Plan { voters, ..THIRTY });
        simulation.form().expect("a cluster");
        let took_ms = simulation.join().expect("all join");
        println!("thirty guests have joined {voters} voters in {took_ms} simulated ms");
        assert!(took_ms <= 3000);
    }
}

#[test]
fn a_full_cluster_removes_the_absent_for_the_next_class() {
    let guests = MEMBERS as u64 - 1;
    let mut simulation = GuestSimulation::new(1, Plan { voters: 1, guests, ..THIRTY });
    simulation.form().expect("a cluster");
    simulation.join().expect("all join");
    (0..10).for_each(|number| simulation.cluster.crash(&format!("g{number}"), Crash::Lose));
    simulation.cluster.run_until(simulation.cluster.now() + 1000);
    simulation.add_guests(guests..guests + 10);
    simulation.join().expect("the next ones join");
    simulation.cluster.run_until(simulation.cluster.now() + 1000);
    let mut listed = simulation.cluster.report("1").expect("it runs").guests.clone();
    listed.sort();
    assert_eq!(listed, Vec::from_iter((10..guests + 10).map(|number| format!("g{number}"))));
}
