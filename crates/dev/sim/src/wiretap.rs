//! What the operator of a hostile hub sees of the frames that pass it, and how it alters them.

use std::collections::BTreeMap;

use api::frame::{Frame, PeerBody, Route};
use api::noise::OrderedSession;

/// The changes that a hub makes to frames that nothing authenticates.
#[derive(Clone, Copy, Default)]
pub(crate) struct Tampering {
    /// Introductions ask for the nonce of no boot.
    pub(crate) forgets_boots: bool,
    /// Introductions say that their sender does not know Noise.
    pub(crate) downgrades_members: bool,
    /// Challenges lack their initiation, as if another relay had passed them on without it.
    pub(crate) downgrades_relay: bool,
    /// A request comes before each challenge, as if another relay had added it.
    pub(crate) precedes_challenge: bool,
}

impl Tampering {
    /// The altered frame, if this one is to be altered.
    pub(crate) fn alter(self, frame: &[u8]) -> Option<Vec<u8>> {
        if !(self.forgets_boots || self.downgrades_members || self.downgrades_relay) {
            return None;
        }
        match Frame::decode(frame).ok()? {
            Frame::Challenge { key, challenge, .. } if self.downgrades_relay => {
                Some(Frame::Challenge { key, challenge, initiation: &[] }.encode())
            }
            Frame::Peer { route, body } => {
                let Ok(PeerBody::Hello(mut hello)) = PeerBody::decode(body) else { return None };
                hello.seen_counter *= u64::from(!self.forgets_boots);
                hello.handshake *= u32::from(!self.downgrades_members);
                Some(Frame::Peer { route, body: &PeerBody::Hello(hello).encode() }.encode())
            }
            _ => None,
        }
    }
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
    /// The members that know Noise.
    with_noise: Vec<String>,
    /// What has made a member's frames weaker than they must be.
    pub(crate) weakness: Option<String>,
}

impl Wiretap {
    pub(crate) fn new(with_noise: Vec<String>) -> Self {
        Self { with_noise, ..Self::default() }
    }

    pub(crate) fn knows_noise(&self, machine: &str) -> bool {
        self.with_noise.iter().any(|known| known == machine)
    }

    pub(crate) fn roll_back(&mut self, machine: &str) {
        self.with_noise.retain(|known| known != machine);
    }

    /// Examines a frame that a machine has sent on a connection.
    pub(crate) fn receive(&mut self, (machine, conn): (&str, u64), bytes: &[u8], to: Option<&str>) {
        let knows_noise = |name: &str| self.with_noise.iter().any(|known| known == name);
        let mut weaken = |what| self.weakness = Some(format!("{machine} has sent {what}"));
        let nonce = match Frame::decode(bytes) {
            Ok(Frame::Proof { proof: [_, ..], .. }) if knows_noise(machine) => {
                return weaken("a proof that another relay can use");
            }
            Ok(Frame::Proof { .. }) if self.preceded.contains(&conn) => {
                return weaken("a proof for a link that has served another relay");
            }
            Ok(Frame::Piece { body: [], .. }) => return,
            _ if self.preceded.contains(&conn) => return,
            Ok(frame) if OrderedSession::protects(&frame) && knows_noise(machine) => {
                return weaken("an answer or a roster that another relay can read");
            }
            Ok(Frame::Encrypted { nonce, .. }) => [conn, nonce].map(u64::to_be_bytes).concat(),
            Ok(Frame::Peer { route, body }) => match (route, PeerBody::decode(body)) {
                (Route::Members { .. }, Ok(PeerBody::Keyed { .. }))
                    if knows_noise(machine) && to.is_some_and(knows_noise) =>
                {
                    return weaken("the older envelope to a member that knows Noise");
                }
                (_, Ok(PeerBody::Keyed { nonce, .. })) => nonce.to_vec(),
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
                _ => return,
            },
            _ => return,
        };
        if self.by_nonce.entry(nonce).or_insert_with(|| bytes.to_vec()) != bytes {
            weaken("two frames with one key and one nonce");
        }
    }
}
