//! Tests of whole simulations: a shared URL replays the same run, and disks that lose synced data
//! violate an invariant.

use kvorum_lab::{Lab, Script};
use kvorum_web::cluster::rules::scene::Role;
use sim::random::Random;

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

#[test]
fn a_link_shows_what_its_author_saw_at_each_event() {
    const END_MS: u64 = 5000;
    for script in [
        "seed 1",
        "seed 7; 1800 put 2 a=1; 2000 crash 1; 2000 put 3 b=2; 3500 start 1",
        "seed 3; members 5; 1900 isolate 2; 1900 part 1 2; 2000 put 1 a=1; 4000 heal",
        "2500 break disk; 2500 put 1 a=1; 3000 crash 1 2 3; 3001 start 1 2 3",
    ] {
        // The author has played on, frame by frame, and goes back by the list of events.
        let mut author = Lab::new(Script::parse(script).unwrap());
        (0..=END_MS).step_by(7).for_each(|until| run(&mut author, until));
        let mut moments = Vec::from_iter(author.events().iter().map(|event| event.at));
        moments.dedup();
        assert!(moments.len() > 3, "{script}");
        for at in moments {
            let link = open(&author.script(at).to_string());
            let seen = author.events().partition_point(|event| event.at <= at);
            assert_eq!(link.events(), &author.events()[..seen], "{script}; at {at}");
            assert_eq!(link.view(at as f64), author.view(at as f64), "{script}; at {at}");
        }
    }
}

#[test]
fn a_link_shows_what_its_author_saw_after_steps_rewinds_and_actions() {
    const ACTIONS: &[&str] =
        &["put 1 a=%3B%2B", "get 2 a", "crash 1", "start 1", "isolate 2", "lossy 1 3", "heal"];
    for seed in 0..4 {
        let (mut random, mut author, mut at) = (Random::new(seed), open("at 2000"), 2000);
        for _ in 0..12 {
            match random.pick(&["play", "step", "back", "act", "act"]) {
                Some("play") => at += 333,
                Some("step") => at = author.next(at as f64),
                Some("back") => at = author.previous(at as f64),
                _ => author.act(at, random.pick(ACTIONS).unwrap()).unwrap(),
            }
            run(&mut author, at);
            let script = author.script(at).to_string();
            let (link, seen) = (open(&script), author.events().partition_point(|it| it.at <= at));
            assert_eq!(link.events(), &author.events()[..seen], "{script}");
            assert_eq!(link.view(at as f64), author.view(at as f64), "{script}");
        }
    }
}

#[test]
fn cutting_off_a_member_changes_no_other_link() {
    let faults = |action: &str| {
        let lab = open(&format!("members 4; 5 slow 3 4; 10 {action} 1; 20 {action} 2; at 30"));
        let faults = lab.view(30.0).scene.faults.into_iter();
        let names = faults.map(|it| format!("{}{} {:?}", it.between.0, it.between.1, it.kind));
        Vec::from_iter(names).join(", ")
    };
    assert_eq!(faults("isolate"), "12 Cut, 13 Cut, 14 Cut, 23 Cut, 24 Cut, 34 Slow");
    // Shared links have this action, so it keeps its meaning.
    assert_eq!(faults("part"), "12 Cut, 23 Cut, 24 Cut");
}
