//! Tests which handshakes and links a stranger can affect.

use api::frame::MemberIdentity;
use api::identity::{ClusterId, Incarnation};
use api::member_keys::{KeyPair, PublicKey};
use api::noise::{Entropy, StaticKeys};

use super::*;
use crate::host::config::LinkKind;

const KEY: PublicKey = PublicKey([1; 32]);

fn peers_with_handshake(formed: Option<(ClusterId, RaftId)>) -> Peers {
    let mut peers =
        Peers::new([&"2".to_string()].into_iter(), None, Noise::new(Entropy::seeded(1), 0));
    peers.link_up(1, LinkKind::Relay);
    let boot = Boot { counter: 1, nonce: 9 };
    let identity = MemberIdentity { name: "2".into(), incarnation: Incarnation(5), boot, formed };
    assert!(peers.begin_handshake(1, identity));
    peers
}

/// Begins a handshake with a boot of the peer "2", and returns it.
fn begin(peers: &mut Peers, link: LinkId, counter: u64) -> &mut Handshake {
    let boot = Boot { counter, nonce: 9 };
    let formed = Some((ClusterId(7), RaftId(3)));
    peers
        .begin_handshake(link, MemberIdentity { name: "2".into(), boot, formed, ..<_>::default() });
    peers.handshake("2", (boot, link)).expect("it has begun")
}

fn verify(handshake: &mut Handshake) {
    handshake.prove(KEY);
    handshake.verify(false);
}

#[test]
fn only_a_verified_handshake_carries_the_frames_of_a_boot() {
    let mut peers = peers_with_handshake(None);
    let boot = Boot { counter: 1, nonce: 9 };
    peers.link_up(2, LinkKind::Peer);
    // A stranger has answered before this member had a cluster.
    let stranger = begin(&mut peers, 2, 1);
    stranger.prove(PublicKey([2; 32]));
    stranger.answer(false);
    assert_eq!(peers.accept("2", boot), None);
    verify(begin(&mut peers, 1, 1));
    assert_eq!(peers.accept("2", boot), Some(1));
    assert_eq!(peers.key_of(RaftId(3)), Some(KEY));
    assert_eq!(peers.link_down(1), [RaftId(3)], "the stranger's link is no fallback");
}

#[test]
fn a_direct_link_replaces_a_verified_one_only_once_it_is_verified() {
    let mut peers = peers_with_handshake(None);
    for link in [2, 3] {
        peers.link_up(link, LinkKind::Peer);
        let handshake = begin(&mut peers, link, 1);
        if link == 2 {
            verify(handshake);
        }
        let identity = handshake.identity.clone();
        peers.set_remote(link, &identity);
    }
    assert_eq!(peers.take_replaced(3), [0; 0]);
    verify(begin(&mut peers, 3, 1));
    assert_eq!(peers.take_replaced(3), [2]);
}

#[test]
fn boots_that_a_stranger_names_displace_no_others_and_go_with_it() {
    let mut peers = peers_with_handshake(None);
    peers.link_up(2, LinkKind::Peer);
    begin(&mut peers, 2, 1);
    begin(&mut peers, 1, 2).is_announced = true;
    for counter in 10..100 {
        begin(&mut peers, 1, counter);
    }
    let boot = Boot { counter: 500, nonce: 9 };
    peers.remove_gone(1, &MemberIdentity { name: "2".into(), boot, ..<_>::default() });
    let left = peers.by_name.values().flat_map(|peer| peer.handshakes.keys());
    assert_eq!(
        left.map(|(boot, link)| (boot.counter, *link)).collect::<Vec<_>>(),
        [(1, 2), (2, 1)]
    );
}

#[test]
fn unknown_peers_cannot_refuse_a_member() {
    let formed = peers_with_handshake(Some((ClusterId(7), RaftId(3))));
    let ours = Some(ClusterId(7));
    assert!(formed.refuser("2", 1, None, ours).is_some(), "same cluster");
    assert!(formed.refuser("2", 1, None, None).is_some(), "this member is unformed");
    assert!(formed.refuser("2", 1, None, Some(ClusterId(8))).is_none(), "another cluster");
    assert!(formed.refuser("3", 1, None, ours).is_none(), "unknown name");
    assert!(formed.refuser("2", 2, None, ours).is_none(), "the same name on another link");
    assert!(formed.refuser("2", 1, Some(Boot::default()), ours).is_none(), "another boot");
    assert!(peers_with_handshake(None).refuser("2", 1, None, None).is_none(), "it is unformed");
}

#[test]
fn handshakes_without_a_response_are_repeated_less_often() {
    let [own, remote] = [b"1", b"2"].map(|name| KeyPair::derive(1, name));
    let keys = StaticKeys::new(&own, remote.public()).expect("a valid key");
    let mut channel = channel::Channel::default();
    let mut begun = Vec::new();
    for ms in (0..=3000).step_by(100) {
        if channel.needs_handshake(Time::at(ms)) {
            let (handshake, _) = keys.initiate(&Entropy::seeded(ms), &[], &[]).expect("it fits");
            channel.add_initiated(ms, handshake, Time::at(ms));
            begun.push(ms);
        }
    }
    assert_eq!(begun, [0, 300, 600, 1800, 3000]);
}

#[test]
fn copies_that_resume_during_a_handshake_share_no_nonce() {
    let [own, remote] = [b"1", b"2"].map(|name| KeyPair::derive(1, name));
    let keys = StaticKeys::new(&own, remote.public()).expect("a valid key");
    let remote_keys = StaticKeys::new(&remote, own.public()).expect("a valid key");
    let initiate = || keys.initiate(&Entropy::seeded(1), &[], &[]).expect("it fits");
    let received = remote_keys.receive(&Entropy::seeded(2), &[], &initiate().1);
    let (_, response) = received.and_then(|(it, _)| it.respond(&[])).expect("a response");
    let [one, other] = [3, 4].map(|seed| {
        let mut peers = peers_with_handshake(None);
        let id = (1, Boot { counter: 1, nonce: 1 }, remote.public());
        peers.noise.channel(id).add_initiated(1, initiate().0, Time::at(0));
        peers.noise.entropy = Entropy::seeded(seed);
        peers.skip_nonces();
        let channel = peers.noise.channel(id);
        channel.finish(1, &response);
        let route = api::frame::Route::Names { from: "1".into(), to: "2".into() };
        let frame = channel::PlainFrame { route, body: b"same".into(), kind: 0 };
        channel.sending.as_mut().expect("a session").seal(&frame)
    });
    assert_ne!(one, other);
}
