//! Why a member has halted or is refused: a kind for programs, and a text for the user.

use serde::{Deserialize, Serialize};

use crate::ErrorKind;
use crate::borrowed::{Field, Value};

/// Stands between the name of a member that refuses another one, and its reason.
const REFUSES: &str = " refuses it: ";

/// Why a member has halted, or why its peers or a relay refuse it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Reason {
    /// What a host decides by; `None` if it can only show the text.
    pub kind: Option<ErrorKind>,
    /// The cause and the remedy, for the user.
    pub text: String,
}

impl Reason {
    /// A reason of this kind. Clients and members of 0.6.0 get only its text, so that must begin
    /// as [`ErrorKind`] lists it.
    pub fn new(kind: ErrorKind, text: String) -> Self {
        debug_assert_eq!(ErrorKind::of(&text), Some(kind), "{text}");
        Self { kind: Some(kind), text }
    }

    /// The reason in a frame. Members and relays of 0.6.0 send no kind, so their text decides.
    pub fn received(kind: Option<ErrorKind>, text: String) -> Self {
        Self { kind: kind.or_else(|| ErrorKind::of(&text)), text }
    }

    /// This reason, as the member with this name gives it to a peer.
    #[must_use]
    pub fn given_by(self, member: &str) -> Self {
        Self { text: ["member ", member, REFUSES, &self.text].concat(), ..self }
    }

    /// Whether the cluster no longer has the member: see [`ErrorKind::is_removal`].
    #[must_use]
    pub fn is_removal(&self) -> bool {
        self.kind.is_some_and(ErrorKind::is_removal)
    }
}

/// The text of a reason without what [`Reason::given_by`] has put before it.
pub(crate) fn without_refuser(text: &str) -> &str {
    let parts = text.strip_prefix("member ").and_then(|rest| rest.split_once(REFUSES));
    parts.map_or(text, |(_, reason)| reason)
}

/// A reason without a kind. The text is not read.
impl From<String> for Reason {
    fn from(text: String) -> Self {
        Self { kind: None, text }
    }
}

/// A reason without a kind. The text is not read.
impl From<&str> for Reason {
    fn from(text: &str) -> Self {
        text.to_owned().into()
    }
}

impl std::fmt::Display for Reason {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str(&self.text)
    }
}

/// A kind in a frame is its number. A kind that only a newer version knows counts as none.
impl Field<'_> for Option<ErrorKind> {
    fn len(&self, number: u32) -> usize {
        self.map(|kind| kind as u64).len(number)
    }

    fn encode_field(&self, number: u32, out: &mut Vec<u8>) {
        self.map(|kind| kind as u64).encode_field(number, out);
    }

    fn merge_value(&mut self, value: Value<'_>) -> Option<()> {
        let Value::Number(number) = value else { return None };
        *self = ErrorKind::numbered(number);
        Some(())
    }
}

#[cfg(test)]
mod tests {
    use prost::Message;

    use super::Reason;
    use crate::ErrorKind::{self, *};
    use crate::frame::{CloseCode, Frame};
    use crate::report::{MemberReport, Role};

    /// The reason that arrives when a relay's refusal, or a report, is sent with this one.
    fn after_sending(sent: &Reason) -> Reason {
        let (code, reason) = (CloseCode::Foreign, sent.text.clone());
        let bytes = Frame::Refused { code, reason, kind: sent.kind }.encode();
        let Ok(Frame::Refused { reason, kind, .. }) = Frame::decode(&bytes) else {
            panic!("not a refusal");
        };
        let received = Reason::received(kind, reason);

        let report = MemberReport { role: Role::Halted(sent.clone()), ..<_>::default() };
        let role = MemberReport::decode(&*report.encode_to_vec()).map(|report| report.role);
        assert_eq!(role, Ok(Role::Halted(received.clone())));
        received
    }

    #[test]
    fn a_kind_arrives_whatever_the_text_says() {
        for text in ["reworded", "the member has been permanently removed"] {
            let reason = Reason { kind: Some(NameTaken), text: text.into() }.given_by("a");
            assert_eq!(after_sending(&reason), reason);
        }
    }

    #[test]
    fn the_sentences_of_0_6_0_have_their_kinds() {
        let removed = "the member has been permanently removed from the cluster 1f. To rejoin, \
                       give it an empty data directory and add it again: etcdctl member add";
        let forced = format!(
            "{removed}. That cluster was forced from one member's data, so this directory may have \
             newer changes"
        );
        let unverified =
            format!("{removed}. That cluster cannot show that it has all of this copy's changes");
        let sentences: [(&str, Option<ErrorKind>); 8] = [
            (removed, Some(MemberRemoved)),
            (&forced, Some(RemovedAfterRollback)),
            (&unverified, Some(RemovalUnverified)),
            (
                "member 1 refuses it: the invitation was revoked, is used up or has expired; ask \
                 for a new one",
                Some(InvitationExpired),
            ),
            (
                "member 1 refuses it: the cluster has a member ann already; join with another name",
                Some(NameTaken),
            ),
            ("the name \"a\" belongs to cluster 1f; this member is of 2e", Some(ClusterReplaced)),
            ("another cluster has this address now, or this one was wiped", Some(ClusterReplaced)),
            ("member 1 refuses it: the cluster formed with other data of this member", None),
        ];
        for (text, kind) in sentences {
            assert_eq!(after_sending(&text.into()), Reason { kind, text: text.into() });
        }
    }

    #[test]
    fn a_kind_of_a_newer_version_counts_as_none() {
        let (code, reason) = (CloseCode::Foreign, "why".to_owned());
        let mut bytes =
            Frame::Refused { code, reason: reason.clone(), kind: Some(NameTaken) }.encode();
        *bytes.last_mut().expect("the kind is the last field") = 127;
        assert_eq!(Frame::decode(&bytes), Ok(Frame::Refused { code, reason, kind: None }));
    }
}
