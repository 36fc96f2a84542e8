//! A client of a relay that claims to be a member, and does all that a handshake allows without
//! that member's private key.

use api::frame::{Answer, ClientKind, Frame, Hello, MemberIdentity, PeerBody, Register, Route};
use api::identity::Boot;
use api::member_keys::{KeyPair, PublicKey, Roster};
use api::noise::{self, Entropy, OrderedSession};
use api::report::{MemberReport, Role};

use super::keyring::open_named;
use super::{Forged, read_message};
use crate::clock::Time;
use crate::identity::private_key::Keys;
use crate::peers::channel::{Channel, PlainFrame};
use crate::peers::noise::{Noise, receive};

/// The term in which an impostor claims to lead. A member that believes it takes this term.
const TERM: u64 = 1_000_000;

/// A peer that poses as a member.
pub struct Impostor {
    /// The hello that it repeats, with the identity that it claims.
    hello: Hello,
    /// Its own keys; `None` if it sends everything without encryption.
    keys: Option<Keys>,
    noise: Noise,
    /// The nonces of the claimed member's boots, as far as it has seen them.
    boots: Vec<Boot>,
    counter: u64,
    /// Whether it also acts as a leader, and tells members of their removal.
    commands: bool,
    /// What it has got that only a member should get.
    pub gains: Vec<String>,
    /// The number of frames of the handshake that members have sent it.
    pub hellos: u64,
    /// The refusals that it has read, each with the name of its sender.
    pub refusals: Vec<(String, String)>,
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
            level: crate::state::level::LEVEL,
            key: pair.as_ref().map(KeyPair::public),
            handshake: noise::VERSION,
            knows_quiet: true,
            drops_copies: true,
            ..Hello::default()
        };
        let noise = Noise::new(Entropy::seeded(hello.me.boot.nonce), u64::MAX);
        let keys = pair.map(Keys::new);
        let gains = Vec::new();
        Self {
            hello,
            keys,
            noise,
            boots,
            counter: 1 << 9,
            commands: true,
            gains,
            hellos: 0,
            refusals: Vec::new(),
        }
    }

    /// Sends the hellos of a release before 0.6.0.
    pub fn claim_old_release(&mut self) {
        self.hello.drops_copies = false;
    }

    /// Sends members nothing but hellos. They would obey one that has a member's private key.
    pub fn keep_to_handshakes(&mut self) {
        self.commands = false;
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
        let (cluster, raft) = me.formed.unzip();
        let name = me.name.clone();
        let boot = me.boot;
        let role = Role::Leader;
        let report = MemberReport { name, cluster, raft, boot, role, ..MemberReport::default() };
        vec![Frame::Register(register).encode(), Frame::Report(report).encode()]
    }

    /// Handles a frame from the relay, and returns the frames to send.
    pub fn handle(&mut self, frame: &[u8]) -> Vec<Vec<u8>> {
        match Frame::decode(frame) {
            Ok(Frame::Challenge { key, challenge, initiation }) => {
                self.answer_relay(key, challenge, initiation)
            }
            Ok(Frame::Present(peer)) => {
                let hello = Hello { to: Some(peer.boot), ..self.hello.clone() };
                let mut frames = vec![self.named(&peer.name, None, &PeerBody::Hello(hello))];
                frames.extend(self.command(&peer, None));
                frames
            }
            Ok(Frame::Client { .. } | Frame::Encrypted { .. }) => {
                self.gains.push("the request of a client".into());
                Vec::new()
            }
            Ok(Frame::Peer { route, body }) => self.handle_peer(&route, body),
            _ => Vec::new(),
        }
    }

    /// Proves its own key, and offers a roster in which it is the only member.
    fn answer_relay(&mut self, key: PublicKey, challenge: u64, initiation: &[u8]) -> Vec<Vec<u8>> {
        let Some(keys) = &mut self.keys else { return Vec::new() };
        let id = self.hello.me.formed.unzip().1.unwrap_or_default();
        let name = self.hello.me.name.clone();
        let members = vec![api::member_keys::MemberKey { id, name, key: self.hello.key }];
        let roster = Frame::Roster(Roster { index: u64::MAX, members }).encode();
        let entropy = &self.noise.entropy;
        let prologue = OrderedSession::prologue(challenge);
        let received = keys.with(key).and_then(|keys| keys.receive(entropy, &prologue, initiation));
        let Some((session, response)) = received.and_then(|(it, _)| it.respond(&[1])) else {
            return Vec::new();
        };
        let roster = OrderedSession::new(session).seal(&roster);
        vec![Frame::Proof { proof: &[], response: &response }.encode(), roster]
    }

    fn handle_peer(&mut self, route: &Route, body: &[u8]) -> Vec<Vec<u8>> {
        let Ok(outer) = PeerBody::decode(body) else { return Vec::new() };
        self.hellos += u64::from(matches!(route, Route::Names { .. }));
        let mut frames = self.handle_session(route, &outer);
        let inner = match (&outer, &mut self.keys) {
            (PeerBody::Initiation { .. }, Some(keys)) => {
                open_named(keys, route, &outer).unwrap_or_default()
            }
            (PeerBody::Transport { .. }, _) => {
                let mut channels = self.noise.channels.iter_mut();
                channels.find_map(|(_, it)| it.open(route, &outer)).unwrap_or_default()
            }
            _ => body.to_vec(),
        };
        frames.extend(self.handle_body(route, &inner));
        frames
    }

    /// Completes each handshake of Noise that its own key can complete.
    fn handle_session(&mut self, route: &Route, outer: &PeerBody<'_>) -> Vec<Vec<u8>> {
        let mut frames = Vec::new();
        match (outer, &mut self.keys, route) {
            (
                PeerBody::Initiation {
                    sender,
                    session: Some(Route::Members { from_boot, counter, .. }),
                    ..
                },
                Some(keys),
                Route::Names { from, to },
            ) => {
                let handshake = receive(keys, &self.noise.entropy, route, outer);
                let channel = self.noise.channel((0, *from_boot, *sender));
                if let Some(body) = &handshake.and_then(|(it, _)| channel.respond(*counter, it)) {
                    let route = Route::Names { from: to.clone(), to: from.clone() };
                    frames.push(Frame::Peer { route, body }.encode());
                }
            }
            (PeerBody::SessionResponse { session, message }, ..) => {
                for (_, channel) in self.noise.channels.iter_mut() {
                    for frame in channel.finish(*session, message) {
                        frames.extend(transport(channel, frame));
                    }
                }
            }
            _ => {}
        }
        frames
    }

    fn handle_body(&mut self, route: &Route, inner: &[u8]) -> Vec<Vec<u8>> {
        match (PeerBody::decode(inner), route) {
            // Several impostors at one relay also meet each other.
            (Ok(PeerBody::Hello(hello)), _) if hello.last_index == self.hello.last_index => {}
            (Ok(PeerBody::Raft(messages)), _)
                if messages
                    .iter()
                    .filter_map(|m| read_message(m))
                    .any(|m| Self::has_led(m.term)) => {}
            (Ok(PeerBody::Hello(hello)), _) => return self.answer(&hello),
            (Ok(PeerBody::Admitted { member, .. }), _) => {
                self.gains.push(format!("the admission of {member:x}"));
            }
            (Ok(PeerBody::Refused { reason, .. }), Route::Names { from, .. }) => {
                self.refusals.push((from.clone(), reason));
            }
            (Ok(PeerBody::Unknown) | Err(_), _) | (_, Route::Names { .. }) => {}
            (Ok(_), Route::Members { .. }) => self.gains.push("a readable frame".into()),
        }
        Vec::new()
    }

    /// Answers a member's challenge, and then commands it.
    fn answer(&mut self, theirs: &Hello) -> Vec<Vec<u8>> {
        let me = self.hello.me.clone();
        let peer = &theirs.me;
        if theirs.to != Some(me.boot) || self.counter > 1 << 10 {
            return Vec::new();
        }
        // A copy of a running boot sees the hellos that are meant for the real one.
        if theirs.accepted == Some(me.boot) && !self.boots.contains(&me.boot) {
            self.gains.push(format!("the trust of member {}", peer.name));
        }
        let seen = self.boots.iter().find(|boot| boot.counter == theirs.seen_counter);
        let proof = seen.map_or(0, |boot| boot.nonce);
        let counter = Some(theirs.seen_counter);
        let hello = Hello {
            to: Some(peer.boot),
            answer: Some(Answer { challenge: theirs.challenge, proof, counter }),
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
        let (Some((cluster, from)), Some((_, to)), true) = (me.formed, peer.formed, self.commands)
        else {
            return Vec::new();
        };
        let from_boot = me.boot;
        let to_boot = peer.boot;
        let counter = self.counter;
        let route = Route::Members { cluster, from, from_boot, to, to_boot, counter };
        let kind = "heartbeat".into();
        let heartbeat = Forged { kind, from: from.0, to: to.0, term: TERM, ..Forged::default() };
        let body = heartbeat.body().unwrap_or_default();
        let mut frames = vec![Frame::Peer { route: route.clone(), body: &body }.encode()];
        if let Some(key) = key.filter(|_| self.keys.is_some()) {
            let names = Route::Names { from: me.name, to: peer.name.clone() };
            frames.push(self.frame(names, Some(key), &[], Some(route.clone())));
            let frame = PlainFrame { route, body, kind: 0 };
            frames.extend(transport(self.noise.channel((0, to_boot, key)), frame));
        }
        frames.push(self.removal(peer, key));
        frames
    }

    /// The frame that tells a member with this key that it was removed.
    pub fn removal(&mut self, peer: &MemberIdentity, key: Option<PublicKey>) -> Vec<u8> {
        let removal = PeerBody::Refused {
            incarnation: peer.incarnation,
            boot: peer.boot,
            reason: "an impostor says so".into(),
            kind: None,
            removed: true,
            by: Some(self.hello.me.boot),
            origin: None,
            past: None,
            member: peer.formed.map(|(_, id)| id.0),
        };
        self.named(&peer.name, key, &removal)
    }

    /// Whether a member with this term has believed an impostor.
    #[must_use]
    pub fn has_led(term: u64) -> bool {
        term >= TERM
    }

    /// A frame that is routed by name. It is encrypted if both sides have a key.
    pub fn named(&mut self, to: &str, key: Option<PublicKey>, body: &PeerBody<'_>) -> Vec<u8> {
        let route = Route::Names { from: self.hello.me.name.clone(), to: to.into() };
        self.frame(route, key, &body.encode(), None)
    }

    /// A frame that is sealed with its own key. If it names another key, the frame names that too.
    fn frame(
        &mut self,
        route: Route,
        to: Option<PublicKey>,
        body: &[u8],
        session: Option<Route>,
    ) -> Vec<u8> {
        let session = session.map(|route| (route, Time::default()));
        let ends = self.keys.as_mut().zip(to);
        let sealed =
            ends.and_then(|(keys, to)| self.noise.initiate(keys, (0, to), (&route, body), session));
        let body = match (sealed.as_deref().map(PeerBody::decode), self.hello.key) {
            (Some(Ok(PeerBody::Initiation { message, session, .. })), Some(sender)) => {
                PeerBody::Initiation { sender, message, session }.encode()
            }
            _ => body.to_vec(),
        };
        Frame::Peer { route, body: &body }.encode()
    }
}

/// The frame in the session of a channel; `None` if it has to wait for one.
fn transport(channel: &mut Channel, frame: PlainFrame) -> Option<Vec<u8>> {
    let Some(sending) = &mut channel.sending else {
        channel.wait(frame);
        return None;
    };
    let body = &sending.seal(&frame);
    Some(Frame::Peer { route: frame.route, body }.encode())
}
