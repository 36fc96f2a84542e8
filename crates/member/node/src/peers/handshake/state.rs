//! The state machine of one handshake. Only hellos move it forward.
//!
//! ```text
//!  a link announces a boot, or a hello names it
//!      │
//!      ▼
//!  Introduced ◄───────────── from the answered states: a new roster does not trust the key
//!      │ a hello proves a key
//!      ▼
//!   Proven ◄──────────────── from the answered states: a hello proves another key,
//!      │                     or the active boot sends an invalid frame
//!      │ a hello answers the challenge
//!      ├───────────────────────────────────────────┐
//!      │ while this member has no cluster          │ both are members of this cluster
//!      ├─────────────┐                             │
//!      ▼             ▼                             ▼
//!   Unformed ◄──► Answered ─────────────► Verified { accepts_us: false }
//!                      a later answer,             │ an answer says that the peer has
//!                      once both are members       ▼ accepted this boot
//!                                         Verified { accepts_us: true }
//! ```
//!
//! A handshake is for one identity. So when the peer's cluster forms, a new handshake with a new
//! challenge replaces it.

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

/// How much a peer has shown of itself by one link.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum State {
    /// Nothing is proven: anybody could have named this boot, and its key.
    Introduced,
    /// The peer has proven its key, but by a hello that may be a replay.
    Proven,
    /// The peer has answered the challenge while this member had no cluster, and so could not tell
    /// a member from a stranger.
    Answered,
    /// Like `Answered`, and by its last hello the peer is ready to form a cluster with this member.
    Unformed,
    /// The peer has answered as a trusted member of this cluster. Only such a handshake carries the
    /// frames of an active boot.
    Verified {
        /// Whether the peer has accepted this boot of this member, too.
        accepts_us: bool,
    },
}

/// The handshake with a boot of a peer by one link. It may not be complete yet.
#[derive(Clone, Debug)]
pub(crate) struct Handshake {
    /// Whether the link leads to the peer itself, and not to a relay.
    pub(crate) direct: bool,
    pub(crate) identity: MemberIdentity,
    pub(crate) opening: Opening,
    state: State,
    /// The key that the peer has named; `None` before its first hello.
    pub(crate) key: Option<PublicKey>,
    /// Whether the link's other end has announced this boot, and so will report its end.
    pub(crate) is_announced: bool,
    /// The challenge that the peer's hello must answer.
    pub(crate) challenge: u64,
    /// The challenge and `seen_counter` in the peer's last hello, kept to resend a lost answer.
    pub(crate) peer_challenge: Option<(u64, u64)>,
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
            state: State::Introduced,
            key,
            is_announced: false,
            challenge,
            peer_challenge: None,
            level: 0,
            hello_sent_at: Time::default(),
            retries: 0,
            awaits_admission: false,
        }
    }

    /// Whether the peer has proven its key.
    pub(crate) fn is_proven(&self) -> bool {
        self.state != State::Introduced
    }

    /// Whether the peer has answered the challenge, as a member or not.
    pub(crate) fn is_answered(&self) -> bool {
        matches!(self.state, State::Answered | State::Unformed | State::Verified { .. })
    }

    /// Whether the peer is ready to form a cluster with this member.
    pub(crate) fn is_unformed(&self) -> bool {
        self.state == State::Unformed
    }

    /// Whether the peer has answered as a trusted member of this cluster.
    pub(crate) fn is_verified(&self) -> bool {
        matches!(self.state, State::Verified { .. })
    }

    /// Whether the peer is verified, and has accepted this boot of this member.
    pub(crate) fn accepts_us(&self) -> bool {
        self.state == State::Verified { accepts_us: true }
    }

    /// Records a key that a hello only names. Anybody can send that, so a proven key stays.
    pub(crate) fn introduce(&mut self, key: PublicKey) {
        if self.state == State::Introduced {
            self.set_key(key);
        }
    }

    /// Records the key that a hello has proven.
    pub(crate) fn prove(&mut self, key: PublicKey) {
        self.set_key(key);
        if self.state == State::Introduced {
            self.state = State::Proven;
        }
    }

    /// Records an answer that arrives while this member has no cluster. `is_ready` says whether
    /// the peer is ready to form one with it.
    pub(crate) fn answer(&mut self, is_ready: bool) {
        debug_assert!(self.is_proven() && !self.is_verified(), "an answer in {:?}", self.state);
        self.state = if is_ready { State::Unformed } else { State::Answered };
    }

    /// Records a hello without an answer, while this member has no cluster. The peer counts for
    /// forming one again when it answers.
    pub(crate) fn miss_answer(&mut self) {
        if self.state == State::Unformed {
            self.state = State::Answered;
        }
    }

    /// Records the answer of a trusted member of this cluster. Hellos may be reordered, so none
    /// takes back `accepts_us`.
    pub(crate) fn verify(&mut self, accepts_us: bool) {
        debug_assert!(self.is_proven() && !self.is_unformed(), "an answer in {:?}", self.state);
        self.state = State::Verified { accepts_us: accepts_us || self.accepts_us() };
    }

    /// Voids the peer's answer, and asks for one to this challenge. A proven key stays proven.
    pub(crate) fn reset(&mut self, challenge: u64) {
        (self.challenge, self.peer_challenge) = (challenge, None);
        if self.is_answered() {
            self.state = State::Proven;
        }
    }

    /// Like [`Self::reset`], but also forgets the key.
    pub(crate) fn distrust(&mut self, challenge: u64) {
        self.reset(challenge);
        (self.state, self.key) = (State::Introduced, None);
    }

    pub(crate) fn end_deferral(&mut self) {
        if self.opening == Opening::Deferred {
            self.opening = Opening::Late;
        }
    }

    fn set_key(&mut self, key: PublicKey) {
        // What the owner of another key has answered is void.
        if self.key != Some(key) {
            self.reset(self.challenge);
        }
        self.key = Some(key);
    }
}

#[cfg(test)]
mod tests {
    use super::State::{Answered, Introduced, Proven, Unformed, Verified};
    use super::*;

    const KEY: PublicKey = PublicKey([1; 32]);
    const OTHER_KEY: PublicKey = PublicKey([2; 32]);
    const VERIFIED: State = Verified { accepts_us: false };
    const ACCEPTED: State = Verified { accepts_us: true };

    fn after(state: State, event: impl Fn(&mut Handshake)) -> Handshake {
        let mut handshake = Handshake::new(MemberIdentity::default(), Some(KEY), 1);
        handshake.state = state;
        event(&mut handshake);
        handshake
    }

    #[test]
    fn an_introduction_replaces_no_proven_key() {
        let named = after(Introduced, |it| it.introduce(OTHER_KEY));
        assert_eq!((named.state, named.key), (Introduced, Some(OTHER_KEY)));
        for state in [Proven, Answered, Unformed, VERIFIED, ACCEPTED] {
            let kept = after(state, |it| it.introduce(OTHER_KEY));
            assert_eq!((kept.state, kept.key), (state, Some(KEY)));
        }
    }

    #[test]
    fn another_key_a_reset_and_distrust_void_an_answer() {
        for state in [Answered, Unformed, VERIFIED, ACCEPTED] {
            assert_eq!(after(state, |it| it.prove(KEY)).state, state);
            assert_eq!(after(state, |it| it.prove(OTHER_KEY)).state, Proven);
            assert_eq!(after(state, |it| it.reset(2)).state, Proven);
            let distrusted = after(state, |it| it.distrust(2));
            assert_eq!((distrusted.state, distrusted.key), (Introduced, None));
        }
        assert_eq!(after(Introduced, |it| it.reset(2)).state, Introduced);
    }

    #[test]
    fn a_late_hello_takes_back_readiness_but_no_acceptance() {
        assert_eq!(after(Unformed, Handshake::miss_answer).state, Answered);
        assert_eq!(after(Proven, Handshake::miss_answer).state, Proven);
        assert_eq!(after(ACCEPTED, |it| it.verify(false)).state, ACCEPTED);
    }
}
