//! A client of a relay that claims to be a member, and does all that a handshake allows without
//! that member's private key.

use api::frame::{Answer, ClientKind, Frame, Hello, MemberIdentity, PeerBody, Register, Route};
use api::identity::{Boot, RaftId};
use api::member_keys::{KeyPair, PublicKey, Roster};
use api::report::{MemberReport, Role};

use super::{Forged, read_message};
use crate::peers::private_key::Keys;

/// The term in which an impostor claims to lead. A member that believes it takes this term.
const TERM: u64 = 1_000_000;

/// A peer that poses as a member.
pub struct Impostor {
    /// The hello that it repeats, with the identity that it claims.
    hello: Hello,
    /// Its own keys; `None` if it poses as an earlier release.
    keys: Option<Keys>,
    /// The nonces of the claimed member's boots, as far as it has seen them.
    boots: Vec<Boot>,
    counter: u64,
    /// What it has got that only a member should get.
    pub gains: Vec<String>,
    /// The number of frames of the handshake that members have sent it.
    pub hellos: u64,
}

impl Impostor {
    /// An impostor in the cluster with this name and token, who has seen the member's `boots`.
    #[must_use]
    pub fn new(
        (cluster, token): (&str, &str),
        me: MemberIdentity,
        boots: Vec<Boot>,
        pair: Option<KeyPair>,
    ) -> Self {
        let hello = Hello {
            cluster_name: cluster.into(),
            token: token.into(),
            me,
            last_index: u64::MAX,
            level: crate::LEVEL,
            key: pair.as_ref().map(KeyPair::public),
            ..Hello::default()
        };
        let keys = pair.map(|pair| Keys::new(pair, [0; 32]));
        Self { hello, keys, boots, counter: 1 << 9, gains: Vec::new(), hellos: 0 }
    }

    /// Names this key as its own, although it has another one.
    pub fn claim_key(&mut self, key: PublicKey) {
        self.hello.key = Some(key);
    }

    /// The first frames for the relay: it registers, and reports that it leads.
    #[must_use]
    pub fn register(&self) -> Vec<Vec<u8>> {
        let Hello { cluster_name, me, .. } = &self.hello;
        // The relay would close the connection for a key that it cannot prove.
        let key = self.keys.as_ref().map(|keys| keys.pair().public());
        let who = ClientKind::Member(me.clone());
        let register = Register { cluster: cluster_name.clone(), who, key, ..<_>::default() };
        let ((cluster, raft), name, boot) = (me.formed.unzip(), me.name.clone(), me.boot);
        let role = Role::Leader;
        let report = MemberReport { name, cluster, raft, boot, role, ..MemberReport::default() };
        vec![Frame::Register(register).encode(), Frame::Report(report).encode()]
    }

    /// Handles a frame from the relay, and returns the frames to send.
    pub fn handle(&mut self, frame: &[u8]) -> Vec<Vec<u8>> {
        match Frame::decode(frame) {
            Ok(Frame::Challenge { key, challenge }) => self.answer_relay(key, challenge),
            Ok(Frame::Present(peer)) => {
                let hello = Hello { to: Some(peer.boot), ..self.hello.clone() };
                let mut frames = vec![self.named(&peer.name, None, &PeerBody::Hello(hello))];
                frames.extend(self.command(&peer, None));
                frames
            }
            Ok(Frame::Client { .. }) => {
                self.gains.push("the request of a client".into());
                Vec::new()
            }
            Ok(Frame::Peer { route, body }) => self.handle_peer(&route, body),
            _ => Vec::new(),
        }
    }

    /// Proves its own key, and offers a roster in which it is the only member.
    fn answer_relay(&self, key: PublicKey, challenge: u64) -> Vec<Vec<u8>> {
        let proof =
            self.keys.as_ref().and_then(|keys| keys.pair().relay_proof(key, challenge, true));
        let (id, name) = (self.id(), self.hello.me.name.clone());
        let members = vec![api::member_keys::MemberKey { id, name, key: self.hello.key }];
        let roster = Frame::Roster(Roster { index: u64::MAX, members });
        vec![Frame::Proof { proof: &proof.unwrap_or_default() }.encode(), roster.encode()]
    }

    fn handle_peer(&mut self, route: &Route, body: &[u8]) -> Vec<Vec<u8>> {
        let Ok(outer) = PeerBody::decode(body) else { return Vec::new() };
        self.hellos += u64::from(matches!(route, Route::Names { .. }));
        let inner = match (&outer, &mut self.keys) {
            (PeerBody::Keyed { plain: [], sender: Some(sender), .. }, Some(keys)) => {
                keys.unseal(*sender, route, &outer).unwrap_or_default()
            }
            (PeerBody::Keyed { plain, .. }, _) => (*plain).into(),
            _ => body.into(),
        };
        match (PeerBody::decode(&inner), route) {
            // Several impostors at one relay also meet each other.
            (Ok(PeerBody::Hello(hello)), _) if hello.last_index == self.hello.last_index => {}
            (Ok(PeerBody::Raft(messages)), _)
                if messages
                    .iter()
                    .filter_map(|m| read_message(m))
                    .any(|m| Self::has_led(m.term)) => {}
            (Ok(PeerBody::Hello(hello)), _) => return self.answer(&hello),
            (Ok(PeerBody::Admitted { .. }), _) => self.gains.push("an admission".into()),
            (Ok(PeerBody::Unknown) | Err(_), _) | (_, Route::Names { .. }) => {}
            (Ok(_), Route::Members { .. }) => self.gains.push("a readable frame".into()),
        }
        Vec::new()
    }

    /// Answers a member's challenge, and then commands it.
    fn answer(&mut self, theirs: &Hello) -> Vec<Vec<u8>> {
        let (me, peer) = (self.hello.me.clone(), &theirs.me);
        if theirs.to != Some(me.boot) || self.counter > 1 << 10 {
            return Vec::new();
        }
        // A copy of a running boot sees the hellos that are meant for the real one.
        if theirs.accepted == Some(me.boot) && !self.boots.contains(&me.boot) {
            self.gains.push(format!("the trust of member {}", peer.name));
        }
        let seen = self.boots.iter().find(|boot| boot.counter == theirs.seen_counter);
        let proof = seen.map_or(0, |boot| boot.nonce);
        let hello = Hello {
            to: Some(peer.boot),
            answer: Some(Answer { challenge: theirs.challenge, proof, counter: None }),
            accepted: Some(peer.boot),
            knows_accepted: true,
            origin: theirs.origin,
            backup: theirs.backup,
            ..self.hello.clone()
        };
        let mut frames = vec![self.named(&peer.name, theirs.key, &PeerBody::Hello(hello))];
        frames.extend(self.command(peer, theirs.key));
        frames
    }

    /// Acts as a member's leader, and tells it that it was removed.
    fn command(&mut self, peer: &MemberIdentity, key: Option<PublicKey>) -> Vec<Vec<u8>> {
        let me = self.hello.me.clone();
        self.counter += 32;
        let (Some((cluster, from)), Some((_, to))) = (me.formed, peer.formed) else {
            return Vec::new();
        };
        let removal = PeerBody::Refused {
            incarnation: peer.incarnation,
            boot: peer.boot,
            reason: "an impostor says so".into(),
            removed: true,
            by: Some(me.boot),
            origin: None,
            member: None,
        };
        let (from_boot, to_boot, counter) = (me.boot, peer.boot, self.counter);
        let route = Route::Members { cluster, from, from_boot, to, to_boot, counter };
        let kind = "heartbeat".into();
        let heartbeat = Forged { kind, from: from.0, to: to.0, term: TERM, ..Forged::default() };
        let heartbeat = self.frame(route, key, &heartbeat.body().unwrap_or_default());
        vec![heartbeat, self.named(&peer.name, key, &removal)]
    }

    /// Whether a member with this term has believed an impostor.
    #[must_use]
    pub fn has_led(term: u64) -> bool {
        term >= TERM
    }

    fn id(&self) -> RaftId {
        self.hello.me.formed.map_or(RaftId(0), |(_, id)| id)
    }

    fn named(&mut self, to: &str, key: Option<PublicKey>, body: &PeerBody<'_>) -> Vec<u8> {
        let route = Route::Names { from: self.hello.me.name.clone(), to: to.into() };
        self.frame(route, key, &body.encode())
    }

    /// A frame that is sealed with its own key. If it names another key, the frame names that too.
    fn frame(&mut self, route: Route, to: Option<PublicKey>, body: &[u8]) -> Vec<u8> {
        let keys = self.keys.as_mut().zip(to);
        let sealed = keys.and_then(|(keys, to)| keys.seal_bytes(to, &route, body, None));
        let body = match sealed.as_deref().map(PeerBody::decode) {
            Some(Ok(PeerBody::Keyed { sender, nonce, plain, sealed, kind })) => {
                let sender = sender.and(self.hello.key);
                PeerBody::Keyed { sender, nonce, plain, sealed, kind }.encode()
            }
            _ => body.to_vec(),
        };
        Frame::Peer { route, body: &body }.encode()
    }
}
