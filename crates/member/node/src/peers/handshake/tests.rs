//! Tests the verdicts: a row for each, and for each pair of checks whose order matters.

use api::cluster::MemberRemoveRequest;
use api::frame::{Hello, MemberIdentity};
use api::identity::{
    Boot, ClusterId, Formation, HistoryOrigin, Incarnation, InitialMember, RaftId,
};
use api::member_keys::PublicKey;
use api::noise::Entropy;
use api::session::Request;
use litemap::LiteMap;

use super::Handshaker;
use super::verdict::Rejection::{self, Close, Ignore, Refuse};
use super::verdict::Verdict::{self, *};
use crate::clock::Time;
use crate::consensus::request_id::RequestId;
use crate::host::config::{LinkId, LinkKind, Urls};
use crate::identity::Identity;
use crate::peers::noise::Noise;
use crate::peers::rosters::Rosters;
use crate::peers::{MAX_PEERS, Peers};
use crate::state::membership::{Members, Rules};

const RELAY: LinkId = 1;
const DIRECT: LinkId = 2;
const KEY: PublicKey = PublicKey([2; 32]);
const BOOT: Boot = Boot { counter: 5, nonce: 9 };

/// A change of the usual [`Case`].
type Change = fn(&mut Case);

#[test]
fn each_hello_has_its_verdict() {
    check(&[
        (&[], Member(KEY)),
        (&[removed], Removed),
        (&[own_name], Stranger),
        (&[unformed_peer, unknown_name], Stranger),
        (&[unknown_name, unknown_id, full_table], Stranger),
        (&[for_another_boot], ForAnotherBoot),
        (&[old_release], OldRelease(Ignore)),
        (&[old_release, leads], OldRelease(Refuse)),
        (&[old_release, leads, unproven], OldRelease(Ignore)),
        (&[old_release, direct], OldRelease(Close)),
        (&[old_release, direct, verified], OldRelease(Ignore)),
        (&[verified, unformed_peer], Late),
        (&[active, direct, unformed_peer], Late),
        (&[forked_peer], other_history(true)),
        (&[active, forked_peer], other_history(true)),
        (&[active, forked_peer, unproven], other_history(false)),
        (&[active, forked_peer, other_key], other_history(false)),
        (&[other_key], Impostor),
        (&[no_roster, active, other_key], ChangedKey),
        (&[unproven], Introduction(KEY)),
        (&[other_token], other_beginning(Refuse)),
        (&[unformed, other_token], other_beginning(Ignore)),
        (&[unformed, unformed_peer, other_token], other_beginning(Ignore)),
        (&[unformed, unformed_peer, restored_peer], other_beginning(Close)),
        (&[unknown_name, unknown_id], NotInRoster(KEY)),
        (&[unknown_name, unknown_id, direct], Member(KEY)),
        (&[unformed, unformed_peer], BothUnformed(KEY)),
        (&[unformed], FormedPeer(KEY)),
        (&[unformed_peer], Newcomer(KEY)),
        (&[unformed_peer, unknown_name, invited], Newcomer(KEY)),
        (&[other_cluster], wrong_directory()),
        (&[other_incarnation], wrong_directory()),
        (&[older_boot], wrong_directory()),
        (&[copied_boot], wrong_directory()),
    ]);
}

#[test]
fn the_earlier_check_gives_the_verdict() {
    check(&[
        (&[removed, unknown_name, full_table], Removed),
        (&[removed, for_another_boot, old_release, unproven], Removed),
        // A fork tells no member of the original cluster of its removal through a relay.
        (&[forked, removed], other_history(true)),
        (&[forked, removed, direct], Removed),
        (&[forked, forked_peer, removed], Removed),
        (&[forked, forked_peer, removed, unproven], Introduction(KEY)),
        (&[own_name, for_another_boot], Stranger),
        (&[own_name, old_release, direct], Stranger),
        (&[for_another_boot, old_release, direct], ForAnotherBoot),
        (&[old_release, verified, unformed_peer], OldRelease(Ignore)),
        (&[old_release, forked_peer], OldRelease(Ignore)),
        (&[old_release, other_key], OldRelease(Ignore)),
        (&[verified, unformed_peer, unproven], Late),
        (&[verified, unformed_peer, other_token], Late),
        // A refusal would stop a member of the other history.
        (&[forked_peer, other_key], other_history(true)),
        (&[forked_peer, other_token, older_boot], other_history(true)),
        (&[active, other_key], Impostor),
        (&[other_key, unproven], Impostor),
        (&[no_roster, active, other_key, unproven], ChangedKey),
        // A forged hello must not end the handshake of a member.
        (&[unproven, other_token], Introduction(KEY)),
        (&[unproven, older_boot], Introduction(KEY)),
        (&[unproven, unknown_id], Introduction(KEY)),
        (&[other_token, unknown_id], other_beginning(Refuse)),
        (&[other_token, other_cluster], other_beginning(Refuse)),
    ]);
}

fn check(rows: &[(&[Change], Verdict)]) {
    for (row, (changes, expected)) in rows.iter().enumerate() {
        let mut case = Case::new();
        changes.iter().for_each(|change| change(&mut case));
        let mut verdict = case.judge();
        if let OtherHistory { reason, .. }
        | OtherBeginning { reason, .. }
        | WrongDirectory { reason, .. } = &mut verdict
        {
            reason.clear();
        }
        assert_eq!(verdict, *expected, "row {row}");
    }
}

fn other_history(ends_handshake: bool) -> Verdict {
    OtherHistory { reason: String::new(), ends_handshake }
}

fn other_beginning(rejection: Rejection) -> Verdict {
    OtherBeginning { key: KEY, rejection, reason: String::new() }
}

fn wrong_directory() -> Verdict {
    WrongDirectory { key: KEY, reason: String::new() }
}

/// A hello, and what its receiver knows. Usually the follower "a" gets a proven hello through a
/// relay from the member "b", whose boot it has seen before.
struct Case {
    hello: Hello,
    link: LinkId,
    is_proven: bool,
    leads: bool,
    identity: Identity,
    members: Members,
    peers: Peers,
}

impl Case {
    fn new() -> Self {
        let list = list();
        let members = Members::formed(&list, &[]);
        let id = list.raft_id(&list.members[1]);
        let formed = Some((list.cluster_id(), id));
        let hello = Hello {
            cluster_name: "cluster".into(),
            token: list.token.clone(),
            me: MemberIdentity {
                name: "b".into(),
                incarnation: Incarnation(2),
                boot: BOOT,
                formed,
            },
            key: Some(KEY),
            drops_copies: true,
            ..Hello::default()
        };

        let mut identity = Identity::unformed("a");
        identity.form(list);
        identity.record_boot(("b", Some(id)), BOOT);

        let noise = Noise::new(Entropy::seeded(1), 0);
        let mut peers = Peers::new([&hello.me.name].into_iter(), None, noise);
        peers.link_up(RELAY, LinkKind::Relay);
        peers.link_up(DIRECT, LinkKind::Peer);
        peers.rosters = Rosters::new(members.roster(1));
        Self { hello, link: RELAY, is_proven: true, leads: false, identity, members, peers }
    }

    fn judge(&mut self) -> Verdict {
        let handshaker = Handshaker {
            now: Time::default(),
            date_ms: None,
            cluster: "cluster",
            token: "token",
            key: None,
            initial: &[],
            urls: Urls::none(),
            known_urls: &LiteMap::new(),
            leads: self.leads,
            knows_members: self.leads,
            has_leader: self.leads,
            joins: false,
            invitation: None,
            is_permanent: true,
            shown_name: "",
            members: &self.members,
            rules: rules(),
            applied: 1,
            raft: None,
            level: crate::LEVEL,
            identity: &mut self.identity,
            peers: &mut self.peers,
        };
        handshaker.judge(self.link, &self.hello, self.is_proven)
    }

    fn sender_ids(&mut self) -> &mut (ClusterId, RaftId) {
        self.hello.me.formed.as_mut().expect("the sender is formed")
    }
}

fn list() -> Formation {
    let member = |name: &str, number: u8| InitialMember {
        name: name.into(),
        incarnation: Incarnation(number.into()),
        key: Some(PublicKey([number; 32])),
        ..InitialMember::default()
    };
    let members = vec![member("a", 1), member("b", 2)];
    Formation { token: "token".into(), members, level: crate::LEVEL, ..Formation::default() }
}

fn rules() -> Rules {
    Rules::new(list().cluster_id(), crate::LEVEL)
}

fn fork() -> HistoryOrigin {
    HistoryOrigin { id: 7, forks: 1, forked_at: 1 }
}

// Changes of the receiver.

fn unformed(case: &mut Case) {
    (case.identity, case.members) = (Identity::unformed("a"), Members::default());
    no_roster(case);
}

fn forked(case: &mut Case) {
    let (_, id) = case.identity.formed().expect("the receiver is formed");
    case.identity = Identity::unformed("a");
    case.identity.join(list(), id, Some(fork()));
}

fn leads(case: &mut Case) {
    case.leads = true;
}

fn no_roster(case: &mut Case) {
    case.peers.rosters = Rosters::default();
}

fn full_table(case: &mut Case) {
    (0..MAX_PEERS).for_each(|number| case.peers.add_unknown_peer(&number.to_string()));
}

fn removed(case: &mut Case) {
    let request = Request::MemberRemove(MemberRemoveRequest { id: case.sender_ids().1.0 });
    case.members.apply(rules(), RequestId::default(), &request).expect("the sender is a member");
}

fn verified(case: &mut Case) {
    case.peers.continue_handshake(case.link, &case.hello.me, KEY);
    case.peers.handshake("b", (BOOT, case.link)).expect("it has begun").verify(false);
}

fn active(case: &mut Case) {
    verified(case);
    assert_eq!(case.peers.accept("b", BOOT), Some(case.link));
}

// Changes of the hello.

fn direct(case: &mut Case) {
    case.link = DIRECT;
}

fn unproven(case: &mut Case) {
    case.is_proven = false;
}

fn own_name(case: &mut Case) {
    case.hello.me.name = "a".into();
}

fn unknown_name(case: &mut Case) {
    case.hello.me.name = "c".into();
}

fn unknown_id(case: &mut Case) {
    case.sender_ids().1 = RaftId(3);
}

fn other_cluster(case: &mut Case) {
    case.sender_ids().0 = ClusterId(3);
}

fn unformed_peer(case: &mut Case) {
    case.hello.me.formed = None;
}

fn forked_peer(case: &mut Case) {
    case.hello.origin = Some(fork());
}

fn restored_peer(case: &mut Case) {
    other_token(case);
    case.hello.backup = 1;
}

fn invited(case: &mut Case) {
    case.hello.invitation = vec![0];
}

fn for_another_boot(case: &mut Case) {
    case.hello.to = Some(BOOT);
}

fn old_release(case: &mut Case) {
    case.hello.drops_copies = false;
}

fn other_key(case: &mut Case) {
    case.hello.key = Some(PublicKey([3; 32]));
}

fn other_token(case: &mut Case) {
    case.hello.token = "other".into();
}

fn other_incarnation(case: &mut Case) {
    case.hello.me.incarnation = Incarnation(3);
}

fn older_boot(case: &mut Case) {
    case.hello.me.boot.counter -= 1;
}

fn copied_boot(case: &mut Case) {
    case.hello.me.boot.nonce += 1;
}
