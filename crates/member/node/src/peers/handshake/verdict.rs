//! Judges a hello by what this member knows, and changes nothing. The first check that a hello
//! fails gives its [`Verdict`], so their order is a part of the protocol.
//!
//! ```text
//!  who sends it, and to whom? ──► Removed, Stranger, ForAnotherBoot
//!      ▼
//!  may the two talk? ───────────► OldRelease, Late, OtherHistory
//!      ▼
//!  whose key is it? ────────────► Impostor, ChangedKey, Introduction
//!      ▼ the key is proven
//!  may their logs meet? ────────► OtherBeginning, NotInRoster
//!      ▼ the handshake goes on
//!  who has a cluster? ──────────► BothUnformed, FormedPeer, Newcomer, WrongDirectory, Member
//! ```
//!
//! Whether a hello answers the challenge is not judged here, because a handshake that begins with
//! this hello has yet to draw one.

use api::frame::Hello;
use api::member_keys::{PublicKey, Trust};

use super::Handshaker;
use super::old_release::supported_key;
use crate::host::config::LinkId;
use crate::peers::Handshake;

/// What a hello is to this member. A key in a verdict is the one in the hello.
#[derive(Debug, PartialEq, Eq)]
pub(super) enum Verdict {
    /// The sender was removed from this cluster, and may be told so.
    Removed,
    /// The sender is no member, and cannot become one.
    Stranger,
    /// The hello is for an earlier boot of this member, or for a copy of its directory.
    ForAnotherBoot,
    /// The sender runs a release before 0.6.0.
    OldRelease(Rejection),
    /// The hello was sent before the sender's cluster formed, and a later one has overtaken it.
    Late,
    /// The sender has the id of this cluster, but continues another history.
    OtherHistory { reason: String, ends_handshake: bool },
    /// The sender gives the id of a member, with another key or name.
    Impostor,
    /// The sender gives the active boot of a peer, with another key.
    ChangedKey,
    /// The sender names a key without proving it.
    Introduction(PublicKey),
    /// The sender has another cluster name, token or backup.
    OtherBeginning { key: PublicKey, rejection: Rejection, reason: String },
    /// The sender may be a member that has joined after this member's roster was made.
    NotInRoster(PublicKey),
    /// Neither side has a cluster, so they may form one.
    BothUnformed(PublicKey),
    /// The sender has a cluster, and this member has none yet.
    FormedPeer(PublicKey),
    /// This member has a cluster, and the sender has none yet.
    Newcomer(PublicKey),
    /// The sender's directory is of another cluster, or has replaced or copied that of a member.
    WrongDirectory { key: PublicKey, reason: String },
    /// The sender is a member of this cluster, if it answers the challenge.
    Member(PublicKey),
}

/// How a peer is turned away.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Rejection {
    /// It gets no answer.
    Ignore,
    /// Its link is closed, if that is a direct one.
    Close,
    /// It gets a refusal, which stops it.
    Refuse,
}

impl Handshaker<'_> {
    /// Judges a hello. `is_proven` says whether its sender has proven the key in it.
    pub(super) fn judge(&self, link: LinkId, hello: &Hello, is_proven: bool) -> Verdict {
        let sender = &hello.me;
        let is_introduction = !is_proven;
        let other_history = self.other_history(hello);

        // A member that a fork has removed may still run in the original cluster, and would stop.
        let is_ours = other_history.is_none() && !is_introduction;
        if self.was_removed(sender) && (is_ours || self.may_notify_removed(link)) {
            return Verdict::Removed;
        }
        if !self.may_handshake(sender) && !self.is_invited(hello) {
            return Verdict::Stranger;
        }
        if hello.to.is_some_and(|boot| boot != self.identity.boot()) {
            return Verdict::ForAnotherBoot;
        }

        // Anybody can forge an old hello, so it must reach nothing that changes a handshake.
        let Some(key) = supported_key(hello) else {
            return Verdict::OldRelease(self.judge_old_release(link, is_proven));
        };

        // A boot stays formed, so such a hello is late. It would end the handshake on this link,
        // on which the peer would go on sending.
        let peer = self.peers.by_name.get(&sender.name);
        let handshake = peer.and_then(|peer| peer.handshakes.get(&(sender.boot, link)));
        let active = peer.and_then(|peer| peer.active.as_ref());
        let active_key = active.filter(|it| it.boot == sender.boot).map(|it| it.key);
        let is_formed = active_key.is_some() || handshake.is_some_and(Handshake::is_verified);
        if sender.formed.is_none() && is_formed {
            return Verdict::Late;
        }

        // Only the active boot itself may end its handshake, or a stranger could cut it off.
        if let Some(reason) = other_history {
            let ends_handshake = active_key.is_none_or(|active| is_proven && active == key);
            return Verdict::OtherHistory { reason, ends_handshake };
        }

        // A member and a boot keep their keys, so a wrong one needs no proof to be turned away.
        let trust = self.trust(link, sender, key);
        if trust == Trust::Impostor {
            return Verdict::Impostor;
        }
        if active_key.is_some_and(|active| active != key) {
            return Verdict::ChangedKey;
        }
        if is_introduction {
            return Verdict::Introduction(key);
        }

        // No newer roster can help a peer with another beginning, so that is checked first.
        if let Some((rejection, reason)) = self.judge_beginning(hello) {
            return Verdict::OtherBeginning { key, rejection, reason };
        }
        if trust == Trust::Unknown {
            return Verdict::NotInRoster(key);
        }

        match (sender.formed, self.identity.formation()) {
            (None, None) => Verdict::BothUnformed(key),
            (Some(_), None) => Verdict::FormedPeer(key),
            (None, Some(_)) => Verdict::Newcomer(key),
            (Some(_), Some(_)) => match self.check_directory(hello) {
                Ok(()) => Verdict::Member(key),
                Err(reason) => Verdict::WrongDirectory { key, reason },
            },
        }
    }
}
