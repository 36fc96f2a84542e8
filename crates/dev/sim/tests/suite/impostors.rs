//! Runs random simulations of a hostile relay. `SEED=N` runs one of them, `SEEDS=N` the first N.

use std::env;

use api::cluster::Invitation;
use api::frame::{MemberIdentity, PeerBody};
use api::identity::Formation;
use api::member_keys::{KeyPair, PublicKey};
use node::MembershipConfig;
use node::testing::Impostor;
use sim::Cluster;
use sim::impostors::simulate;
use sim::trace::Kind;
use sim::vopr::Stats;

const SEEDS: u64 = 40;

#[test]
fn what_a_relay_sees_lets_it_pose_as_no_member() {
    let number = |name: &str| env::var(name).ok().and_then(|text| text.parse::<u64>().ok());
    let seeds = number("SEED").map_or(0..number("SEEDS").unwrap_or(SEEDS), |seed| seed..seed + 1);
    let mut stats = Stats::default();
    for seed in seeds {
        let outcome = simulate(seed, &[]);
        if let Err(failure) = outcome.result {
            let trace = simulate(seed, &[Kind::Role, Kind::Hello, Kind::Reply]).trace;
            panic!("{}\nseed {seed}: {failure}", trace.join("\n"));
        }
        stats.add(&outcome.stats);
    }
    if stats.runs >= SEEDS {
        assert!(stats.faults.len() == 7 && stats.faults.values().all(|n| *n > 50), "{stats:?}");
    }
}

#[test]
fn a_newcomer_believes_only_an_encrypted_admission_with_the_receipt_for_its_invitation() {
    let right = |key: &[u8], newcomer| Some(Invitation::receipt(key, newcomer));
    assert!(believes_admission(true, right));
    assert!(!believes_admission(false, right));
    assert!(!believes_admission(true, |_, _| None));
    assert!(!believes_admission(true, |_, _| Some(vec![0; 16])));
}

/// `receipt` gets the invitation's key and that of the newcomer.
fn believes_admission(
    is_encrypted: bool,
    receipt: impl Fn(&[u8], PublicKey) -> Option<Vec<u8>>,
) -> bool {
    let key = <[u8; 16]>::try_from(&*Invitation::marked(&[7; 16])).expect("a key");
    let invitation = Some(u128::from_be_bytes(key));
    let mut cluster = Cluster::default();
    cluster.add("new", "new", "default", "token", &["new".into()]);
    cluster.set_membership("new", MembershipConfig { joins: true, invitation, ..<_>::default() });
    cluster.start("new").expect("start the node");
    cluster.run_until(100);
    let pair = cluster.node("new").and_then(|node| node.credentials().1).expect("it has a key");
    let receipt = receipt(&key, pair.public());
    let receipt = receipt.as_deref();
    let formation = Formation { token: "token".into(), ..Formation::default() };
    let body = PeerBody::Admitted { member: 5, formation, origin: None, roster: None, receipt };
    let me = MemberIdentity { name: "leader".into(), ..<_>::default() };
    let own = is_encrypted.then(|| KeyPair::derive(1, b"leader"));
    let mut sender = Impostor::new(("default", "token"), me, Vec::new(), own);
    cluster.deliver("new", sender.named("new", Some(pair.public()), &body));
    cluster.run_until(cluster.now() + 1);
    cluster.node("new").is_some_and(|node| node.credentials().0.formed.is_some())
}
