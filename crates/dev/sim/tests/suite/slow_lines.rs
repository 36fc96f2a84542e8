//! Runs simulations of a member behind a slow line. `--nocapture` shows the figures.

use api::maintenance::MoveLeaderRequest;
use api::session::{Call, ClientMessage};
use sim::net::{Filter, FrameFault};
use sim::slow_lines::simulate;
use sim::trace::Kind;
use sim::{Cluster, Settings};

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

#[test]
fn leadership_moves_to_a_distant_member() {
    for seed in 0..10 {
        let mut cluster = Cluster::new(Settings { seed, ..Settings::default() });
        let names = ["1", "2", "3"].map(String::from);
        for name in &names {
            cluster.add(name, name, "default", "token", &names);
            cluster.start(name).expect("start the node");
        }
        let leader_later = |cluster: &mut Cluster| {
            cluster.run_until(cluster.now() + 5000);
            cluster.report("1").and_then(|report| report.leader.clone()).expect("a leader")
        };
        let leader = leader_later(&mut cluster);
        let target = if leader == "1" { "2" } else { "1" };
        for (from, to) in [(Some(target.into()), None), (None, Some(target.into()))] {
            cluster.net.rule(Filter { from, to, ..<_>::default() }, FrameFault::Delay(200));
        }
        let request = MoveLeaderRequest { target_id: cluster.raft_id(target).expect("its id") };
        cluster.send_message(&leader, &ClientMessage::Request(Call::new(1, request.into())));
        assert_eq!(leader_later(&mut cluster), target, "seed {seed}");
    }
}
