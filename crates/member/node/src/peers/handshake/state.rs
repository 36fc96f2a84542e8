//! What a member knows of one handshake.

use api::frame::MemberIdentity;
use api::member_keys::PublicKey;

use crate::clock::Time;

/// When this member greets a peer: see [`super::deferral`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Opening {
    /// As soon as the peer is reachable.
    AtOnce,
    /// Not yet: both are guests without a vote.
    Deferred,
    /// The deferred handshake has become necessary.
    Late,
}

/// The handshake with a boot of a peer by one link. It may not be complete yet.
#[derive(Clone, Debug)]
pub(crate) struct Handshake {
    /// Whether the link leads to the peer itself, and not to a relay.
    pub(crate) direct: bool,
    pub(crate) identity: MemberIdentity,
    pub(crate) opening: Opening,
    /// The key that the peer has named; `None` before its first hello.
    pub(crate) key: Option<PublicKey>,
    /// Whether the peer has proven that key.
    pub(crate) is_proven: bool,
    /// Whether the peer has answered as a trusted member of this cluster, with that key. Only such
    /// a handshake carries the frames of an active boot.
    pub(crate) is_verified: bool,
    /// Whether the link's other end has announced this boot, and so will report its end.
    pub(crate) is_announced: bool,
    /// The challenge that the peer's hello must answer.
    pub(crate) challenge: u64,
    /// Whether the peer has answered the challenge by this link.
    pub(crate) answered: bool,
    /// The challenge and `seen_counter` in the peer's last hello, kept to resend a lost answer.
    pub(crate) peer_challenge: Option<(u64, u64)>,
    /// Whether the peer has answered the challenge and belongs to no cluster yet.
    pub(crate) unformed: bool,
    /// Whether the peer has answered the challenge and accepts this boot of this member.
    pub(crate) accepts_us: bool,
    /// The feature level of the peer's build, once the peer has sent a hello.
    pub(crate) level: u32,
    /// The time at which the last hello was sent to the peer.
    pub(crate) hello_sent_at: Time,
    /// The number of retries since the peer's last hello.
    pub(crate) retries: u32,
    /// Whether the peer has an invitation, and repeats its hellos until it is admitted.
    pub(crate) awaits_admission: bool,
}

impl Handshake {
    pub(crate) fn new(identity: MemberIdentity, key: Option<PublicKey>, challenge: u64) -> Self {
        Self {
            direct: false,
            identity,
            opening: Opening::AtOnce,
            key,
            is_proven: false,
            is_verified: false,
            is_announced: false,
            challenge,
            answered: false,
            peer_challenge: None,
            unformed: false,
            accepts_us: false,
            level: 0,
            hello_sent_at: Time::default(),
            retries: 0,
            awaits_admission: false,
        }
    }

    pub(crate) fn end_deferral(&mut self) {
        if self.opening == Opening::Deferred {
            self.opening = Opening::Late;
        }
    }

    /// Begins again, with this challenge.
    pub(crate) fn reset(&mut self, challenge: u64) {
        (self.challenge, self.peer_challenge) = (challenge, None);
        (self.answered, self.accepts_us, self.unformed) = (false, false, false);
        self.is_verified = false;
    }
}
