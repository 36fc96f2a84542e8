//! Turns away the members of releases before 0.6.0. Their hellos get no answer, so they are never
//! connected, and have nothing by which to judge this member.
//!
//! Anybody can write a first hello, or remove a field from one. So such a hello changes no
//! handshake, and stops nobody.

use api::frame::Hello;
use api::member_keys::PublicKey;

use super::verdict::Rejection;
use super::{Action, Handshaker, refusal};
use crate::host::config::LinkId;

/// The key that a hello names, unless its sender runs a release before 0.6.0.
pub(super) fn supported_key(hello: &Hello) -> Option<PublicKey> {
    hello.key.filter(|_| hello.drops_copies)
}

impl Handshaker<'_> {
    /// How to turn away a hello that has no [`supported_key`]. `is_proven` says whether its sender
    /// has proven the key in it.
    pub(super) fn judge_old_release(&self, link: LinkId, is_proven: bool) -> Rejection {
        match self.peers.is_direct(link) {
            true if self.peers.is_verified(link) => Rejection::Ignore,
            true => Rejection::Close,
            // A refusal stops its receiver, which may serve with others of its release. Only a
            // leader knows that the majority needs none of them.
            false if is_proven && self.leads => Rejection::Refuse,
            false => Rejection::Ignore,
        }
    }

    /// Turns away the sender of such a hello, and tells the operator.
    pub(super) fn reject_old_release(
        &mut self,
        link: LinkId,
        hello: &Hello,
        rejection: Rejection,
    ) -> Vec<Action> {
        let name = &hello.me.name;
        let reason = format!(
            "member {name:?} runs a release before 0.6.0: upgrade the cluster to 0.6.0 first, or \
             stop all such members and start them with the newest release, or reload their pages. \
             Their data is kept"
        );
        let answer = match rejection {
            Rejection::Ignore => None,
            Rejection::Close => Some(Action::Close(link, reason.clone())),
            Rejection::Refuse => {
                let refusal = refusal(self.identity, &hello.me, reason.clone().into(), None);
                self.send(link, (name, hello.key), &refusal)
            }
        };
        answer.into_iter().chain([Action::Warn(reason)]).collect()
    }
}
