//! Keeps a connection out of its room until the host has admitted it. Until then an *applicant*
//! gets only a challenge, and nobody hears of it.
//!
//! ```text
//!  applicant                relay                       host
//!  ├──Register{key}────────►│
//!  │◄─Challenge─────────────┤
//!  ├──Proof{invitation}────►├──ticket──────────────────►│  asks its own member
//!  │◄─Attached, or Refused──┤◄─Admitted, or Rejected────┤
//! ```

use api::frame::{CloseCode, Frame, Register};
use api::identity::ClusterId;
use api::member_keys::KeyPair;
use api::noise::Entropy;
use api::{ErrorKind, Reason};

use crate::member_keys::{NamedKey, decrypt};
use crate::outputs::{Outputs, Refusal};

/// The payload of a challenge that also asks for the proof of an invitation.
const ASKS_FOR_INVITATION: &[u8] = &[1];

/// A member that has registered on a [gated](crate::AccessPolicy::Gated) connection.
pub(crate) struct Applicant {
    pub(crate) register: Register,
    pub(crate) key: NamedKey,
    /// See [`Relay::ticket`](crate::Relay::ticket).
    pub(crate) ticket: Option<Vec<u8>>,
}

impl Applicant {
    pub(crate) fn challenge(
        conn: u64,
        register: Register,
        own: Option<&(KeyPair, Entropy)>,
        out: &mut Outputs,
    ) -> Result<Self, Refusal> {
        let (own, key) = own.zip(register.key).ok_or_else(|| rejection(None, None))?;
        let key = NamedKey::challenge(conn, (own, key), ASKS_FOR_INVITATION, out);
        Ok(Self { register, key, ticket: None })
    }

    pub(crate) fn frame(
        &mut self,
        conn: u64,
        frame: Frame<'_>,
        out: &mut Outputs,
    ) -> Result<(), Refusal> {
        match decrypt(conn, frame, &mut Vec::new(), out)? {
            Frame::Proof { response, .. } => {
                let proof = self.key.finish(conn, response, out)?;
                let NamedKey { key, challenge, .. } = self.key;
                self.ticket = Some([&key.0[..], &challenge.to_be_bytes(), &proof].concat());
                Ok(())
            }
            Frame::Roster(_) | Frame::Unknown => Ok(()),
            _ => Err(Refusal::malformed("a frame before the admission")),
        }
    }
}

/// What a member of the cluster `theirs` is told when the cluster `ours` does not know it.
pub(crate) fn rejection(theirs: Option<ClusterId>, ours: Option<ClusterId>) -> Refusal {
    let Some(theirs) = theirs else {
        let reason = "the invitation was revoked, is used up or has expired; ask for a new one. \
                      To join this cluster, a member needs Kvorum 0.6.0 or later";
        let reason = Reason::new(ErrorKind::InvitationExpired, reason.into());
        return Refusal::new(CloseCode::Uninvited, reason);
    };
    let (kind, text) = match ours == Some(theirs) {
        true => (
            ErrorKind::RemovalUnverified,
            "the cluster does not know this member: it was rolled back to an older state, or has \
             forgotten its removal. Join as a new member",
        ),
        false => (
            ErrorKind::ClusterReplaced,
            "another cluster has this address now; to join it, delete this member's directory",
        ),
    };
    Refusal::new(CloseCode::Foreign, Reason::new(kind, text.into()))
}
