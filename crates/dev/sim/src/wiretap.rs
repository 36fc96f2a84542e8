//! What the operator of a hostile hub sees of the frames that pass it, and how it alters them.

use std::collections::BTreeMap;

use api::frame::{Frame, Hello, PeerBody, Route};
use api::noise::OrderedSession;

/// The changes that a hub makes to frames that nothing authenticates.
#[derive(Clone, Copy, Default)]
pub(crate) struct Tampering {
    /// Introductions ask for the nonce of no boot.
    pub(crate) forgets_boots: bool,
    /// Each introduction follows copies of it that seem to come from releases before 0.6.0.
    pub(crate) downgrades_members: bool,
    /// Challenges lack all signs of Noise, as if another relay had passed them on without those.
    pub(crate) downgrades_relay: bool,
    /// A request comes before each challenge, as if another relay had added it.
    pub(crate) precedes_challenge: bool,
}

impl Tampering {
    /// The altered frame, if this one is to be altered.
    pub(crate) fn alter(self, frame: &[u8]) -> Option<Vec<u8>> {
        if !(self.forgets_boots || self.downgrades_relay) {
            return None;
        }
        match Frame::decode(frame).ok()? {
            Frame::Challenge { key, challenge, .. } if self.downgrades_relay => {
                let challenge = challenge & !OrderedSession::CHALLENGE_BIT;
                Some(Frame::Challenge { key, challenge, initiation: &[] }.encode())
            }
            Frame::Peer { route, body } => {
                let Ok(PeerBody::Hello(mut hello)) = PeerBody::decode(body) else { return None };
                hello.seen_counter *= u64::from(!self.forgets_boots);
                Some(Frame::Peer { route, body: &PeerBody::Hello(hello).encode() }.encode())
            }
            _ => None,
        }
    }

    /// The frames that the hub sends before this one.
    pub(crate) fn forge(self, frame: &[u8]) -> Vec<Vec<u8>> {
        if self.downgrades_members
            && let Ok(Frame::Peer { route, body }) = Frame::decode(frame)
            && let Ok(PeerBody::Hello(hello)) = PeerBody::decode(body)
        {
            return old_introductions(&route, hello).into();
        }
        Vec::new()
    }
}

/// The frames with an introduction, as releases before 0.6.0 send it: with a key, and without.
pub(crate) fn old_introductions(route: &Route, hello: Hello) -> [Vec<u8>; 2] {
    let with_key = Hello { knows_quiet: true, drops_copies: false, ..hello };
    let without_key = Hello { key: None, handshake: 0, knows_quiet: false, ..with_key.clone() };
    [with_key, without_key].map(|hello| {
        Frame::Peer { route: route.clone(), body: &PeerBody::Hello(hello).encode() }.encode()
    })
}

/// The frames that have passed a hub.
#[derive(Default)]
pub(crate) struct Wiretap {
    /// The frames that the hub has sent, each with its machine.
    pub(crate) sent: Vec<(String, Vec<u8>)>,
    /// The frames of members, by the key and the nonce with which they are encrypted.
    by_nonce: BTreeMap<Vec<u8>, Vec<u8>>,
    /// The connections on which a request has come before the challenge.
    pub(crate) preceded: Vec<u64>,
    /// What has made a member's frames weaker than they must be.
    pub(crate) weakness: Option<String>,
}

impl Wiretap {
    /// Examines a frame that a machine has sent on a connection.
    pub(crate) fn receive(&mut self, (machine, conn): (&str, u64), bytes: &[u8]) {
        let mut weaken = |what| self.weakness = Some(format!("{machine} has sent {what}"));
        let nonce = match Frame::decode(bytes) {
            Ok(Frame::Proof { proof: [_, ..], .. }) => {
                return weaken("a proof that another relay can use");
            }
            Ok(Frame::Proof { .. }) if self.preceded.contains(&conn) => {
                return weaken("a proof for a link that has served another relay");
            }
            Ok(Frame::Piece { body: [], .. }) => return,
            _ if self.preceded.contains(&conn) => return,
            Ok(frame) if OrderedSession::protects(&frame) => {
                return weaken("an answer or a roster that another relay can read");
            }
            Ok(Frame::Encrypted { nonce, .. }) => [conn, nonce].map(u64::to_be_bytes).concat(),
            Ok(Frame::Peer { route, body }) => match (route, PeerBody::decode(body)) {
                (
                    Route::Members { from_boot, .. },
                    Ok(PeerBody::Transport { session, nonce, .. }),
                ) => [from_boot.nonce, session, nonce].map(u64::to_be_bytes).concat(),
                // These begin with an ephemeral key.
                (
                    _,
                    Ok(
                        PeerBody::Initiation { message, .. }
                        | PeerBody::SessionResponse { message, .. },
                    ),
                ) => message[..32].to_vec(),
                (_, Ok(PeerBody::Hello(Hello { answer: None, .. }))) => return,
                (_, Ok(PeerBody::UnknownSession { .. })) => return,
                _ => return weaken("more than an introduction without encryption"),
            },
            _ => return,
        };
        if self.by_nonce.entry(nonce).or_insert_with(|| bytes.to_vec()) != bytes {
            weaken("two frames with one key and one nonce");
        }
    }
}
