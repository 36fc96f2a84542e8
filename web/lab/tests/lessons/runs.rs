//! Tests of whole simulations: a shared URL replays the same run, and disks that lose synced data
//! violate an invariant.

use kvorum_lab::{Lab, Script};
use kvorum_web::cluster::rules::scene::Role;

fn open(script: &str) -> Lab {
    let mut lab = Lab::new(Script::parse(script).expect("parse the script"));
    run(&mut lab, Script::parse(script).map_or(0, |script| script.at));
    lab
}

fn run(lab: &mut Lab, until: u64) {
    assert!(lab.advance(until, u64::MAX));
}

fn leader(lab: &Lab, at: f64) -> Option<String> {
    let members = lab.view(at).scene.members;
    members.into_iter().find(|member| member.role == Role::Leader).map(|member| member.name)
}

fn story(lab: &Lab) -> String {
    let lines = lab.events().iter().map(|event| format!("{:>6} {}\n", event.at, event.text));
    lines.collect()
}

#[test]
fn a_link_replays_the_same_run() {
    let mut lab = open("seed 7; at 1500");
    let first = leader(&lab, 1500.0).expect("a leader is elected");
    lab.act(1500, &format!("put {first} a=1")).unwrap();
    run(&mut lab, 2000);
    lab.act(2000, &format!("crash {first}")).unwrap();
    run(&mut lab, 6000);
    let second = leader(&lab, 6000.0).expect("a new leader is elected");
    assert_ne!(first, second);
    let again = open(&lab.script(6000).to_string());
    assert_eq!(story(&again), story(&lab));
    for at in [0.0, 1510.5, 2100.25, 6000.0] {
        assert_eq!(again.view(at), lab.view(at));
    }
    println!("{}", story(&lab));
}

#[test]
fn disks_that_lose_synced_data_break_a_guarantee() {
    // The lesson on disks uses this simulation.
    let mut lab = open("at 3000");
    let leader = leader(&lab, 3000.0).expect("a leader is elected");
    lab.act(3000, "break disk").unwrap();
    lab.act(3000, &format!("put {leader} a=1")).unwrap();
    run(&mut lab, 4000);
    lab.act(4000, "crash 1 2 3").unwrap();
    lab.act(4100, "start 1 2 3").unwrap();
    run(&mut lab, 10_000);
    assert!(lab.is_over(), "{}", story(&lab));
}
