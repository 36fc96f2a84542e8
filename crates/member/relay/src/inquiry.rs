//! Lets a member that is turned away learn whether it was removed. A relay's own word would not do,
//! because a removed guest deletes its copy. So the relay asks a member, and passes on its notice.
//!
//! ```text
//!  turned away              relay                       the host's member
//!  ├──Register{key}────────►├──Inquiry─────────────────►│
//!  │◄─Present, the notice───┤◄─InquiryAnswer────────────┤  only if it was removed
//!  │◄─Refused───────────────┤
//! ```
//!
//! The connection never enters the room. Nothing that it sends is passed on, it gets one answer,
//! and it ends with that, or at the host's next check.

use api::Bytes;
use api::frame::{CloseCode, Frame, MemberIdentity};
use api::member_keys::PublicKey;

use crate::io::AccessPolicy;
use crate::outputs::{Outputs, Refusal};
use crate::room::Room;

/// The state of a connection that waits for an answer.
pub(crate) struct Inquiry {
    /// The connection of the member that was asked.
    pub(crate) asked: u64,
    /// That member. The notice counts only if its receiver knows the member's name and key.
    sender: MemberIdentity,
    /// The refusal for a member that is not known to be removed.
    refusal: Refusal,
}

impl Inquiry {
    /// Asks the host's own member about the one that has registered on `conn`.
    pub(crate) fn begin(
        room: Option<&Room>,
        (conn, member, key): (u64, MemberIdentity, PublicKey),
        refusal: Refusal,
        out: &mut Outputs,
    ) -> Result<Self, Refusal> {
        let room = room.ok_or_else(unanswered)?;
        let is_hosts = |conn: &u64| room.policies.get(conn) == Some(&AccessPolicy::All);
        let mut members = room.members.iter().filter(|(conn, it)| is_hosts(conn) && !it.full);
        let (&asked, sender) = members.next().ok_or_else(unanswered)?;
        out.send(asked, &Frame::Inquiry { conn, member, key });
        Ok(Self { asked, sender: sender.identity.clone(), refusal })
    }

    /// Passes on the notice of an answer, if it has one. Returns why the connection ends.
    pub(crate) fn end(self, conn: u64, notice: &[u8], out: &mut Outputs) -> Refusal {
        if notice.is_empty() {
            return self.refusal;
        }
        out.send(conn, &Frame::Present(self.sender));
        out.send_encoded(conn, Bytes::copy_from_slice(notice));
        Refusal::new(CloseCode::Uninvited, "a removed member needs a new invitation")
    }
}

/// The refusal for a connection that has got no answer.
pub(crate) fn unanswered() -> Refusal {
    Refusal::new(CloseCode::Full, "no member of the cluster answers; try again")
}
