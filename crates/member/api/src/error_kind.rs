//! The kinds of the errors that only Kvorum has. Those of etcd are the variants of [`Error`].
//!
//! On the wire an error is a code and a text, as in etcd and in all releases. So each kind lists
//! how its texts begin, after `kvorum: `; a `*` stands for any text. These beginnings never change.
//! A [`Reason`] travels with the number of its kind, which never changes either.
//!
//! `cargo xtask fix` copies the kinds, with their comments, into the npm package and the manual,
//! and checks that the sources still have the texts.
//!
//! [`Error`]: crate::Error
//! [`Reason`]: crate::Reason

use serde::{Deserialize, Serialize};

use crate::reason::without_refuser;

/// A kind of error, as the npm package and the manual list it.
#[derive(Clone, Copy, Debug)]
pub struct KindEntry {
    /// The name of the variant.
    pub name: &'static str,
    /// The comment of the variant, on one line: what the error means, and what to do.
    pub about: &'static str,
    /// How the texts of such errors begin.
    pub texts: &'static [&'static str],
}

macro_rules! kinds {
    ($($(#[doc = $doc:literal])* $name:ident = $number:literal => $($text:literal),+;)*) => {
        /// What an error or the reason of a halt means.
        #[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
        #[non_exhaustive]
        pub enum ErrorKind {
            $($(#[doc = $doc])* $name = $number,)*
        }

        impl ErrorKind {
            /// All kinds. Only tests use this list, so no program contains it.
            pub const ENTRIES: &[KindEntry] = &[$(KindEntry {
                name: stringify!($name),
                about: concat!($($doc),*).trim_ascii(),
                texts: &[$($text),+],
            },)*];

            /// The kind with this number; `None` if only a newer version knows it.
            pub(crate) fn numbered(number: u64) -> Option<Self> {
                match number {
                    $($number => Some(Self::$name),)*
                    _ => None,
                }
            }
        }

        const TEXTS: &[(ErrorKind, &str)] = &[$($((ErrorKind::$name, $text),)+)*];
    };
}

kinds! {
    /// The answer to a read does not fit in the member's memory. Read the range with `list`.
    AnswerTooLarge = 1 => "this member has no memory to read more than";
    /// The write was applied, but its answer is too large. Do not repeat it.
    AppliedWithoutAnswer = 2 =>
        "the write was applied, but this member has no memory",
        "done, but its answer has";
    /// A message exceeds the limit of a connection, and a write may have been applied. Read with
    /// `list`, or write less at once.
    MessageTooLarge = 3 => "the answer has * bytes, and a link carries at most";
    /// The events of one revision do not fit in the member's memory. Watch from the next revision,
    /// fewer keys, or without `prevKv`.
    EventsTooLarge = 4 => "this member has no memory for the events of revision";
    /// A disk is full. Make room on it.
    DiskFull = 5 =>
        "this member's disk is full", "the disk is full", "no space left", "there is no space";
    /// A disk has no room for this deletion before the next compaction. Delete a smaller range, or
    /// repeat the deletion after a compaction.
    NoSpaceToDelete = 6 => "a member's disk has no space to delete";
    /// A physical compaction was applied, but the history still takes space on disk. Do what the
    /// message says.
    HistoryNotFreed = 16 => "the history is compacted, but";
    /// A hub or relay has no member of the cluster, and has sent nothing. Start a member, and
    /// repeat the request.
    NoMember = 17 => "no member of cluster *, so nothing was sent";
    /// A hub or relay has lost the member that had the request, and a write may have been applied.
    /// Read the key before you repeat the write.
    MemberLost = 18 => "member * before it answered";
    /// A guest does not reach its cluster, and has sent nothing. Read its copy with `serializable`,
    /// and write when it is connected.
    Offline = 19 => "this member does not reach its cluster";
    /// A store has too many leases for another key with a `ttl`. Use a shorter `ttl`, or more
    /// stores.
    TooManyTtls = 7 => "this store * leases, and takes no more keys with a ttl";
    /// A store has too many leases. Attach several keys to one lease.
    TooManyLeases = 8 => "this store * leases; attach several keys";
    /// A replica differs from the cluster that it follows. `kvorum ctl endpoint status` says what
    /// to do.
    ReplicaDiffers = 9 => "this replica differs from";
    /// A cluster that was forced or rolled back has removed this member, whose directory may have
    /// newer changes. Save what you need, and delete the directory.
    RemovedAfterRollback = 10 =>
        "the member has been permanently removed*may have newer changes";
    /// The cluster no longer has this guest, and cannot show that it has all of the guest's
    /// changes. The guest keeps its old copy. Open it with a new invitation.
    RemovalUnverified = 11 =>
        "the member has been permanently removed*cannot show",
        "the cluster does not know this member";
    /// The cluster has removed this member. Open it with a new invitation.
    MemberRemoved = 12 => "the member has been permanently removed";
    /// The invitation was revoked, is used up or has expired. Ask for a new one.
    InvitationExpired = 13 =>
        "the invitation was revoked, is used up or has expired",
        "its directory was admitted by another invitation";
    /// The cluster has a member with this name. Join with another name.
    NameTaken = 14 => "the cluster has a member * already";
    /// Another cluster has this address now. To join it, delete the member's directory.
    ClusterReplaced = 15 =>
        "another cluster has this address now", "the name * belongs to cluster";
}

impl ErrorKind {
    /// The kind of an error or a reason of which only the text has arrived.
    pub fn of(text: &str) -> Option<Self> {
        let text = without_refuser(text.strip_prefix("kvorum: ").unwrap_or(text));
        TEXTS.iter().find(|(_, pattern)| begins_like(text, pattern)).map(|(kind, _)| *kind)
    }

    /// Whether the cluster no longer has the member. Only after [`Self::MemberRemoved`] may a host
    /// delete the member's data.
    #[must_use]
    pub fn is_removal(self) -> bool {
        matches!(self, Self::MemberRemoved | Self::RemovedAfterRollback | Self::RemovalUnverified)
    }
}

fn begins_like(text: &str, pattern: &str) -> bool {
    let mut pieces = pattern.split('*');
    let rest = text.strip_prefix(pieces.next().unwrap_or_default());
    rest.and_then(|rest| pieces.try_fold(rest, |rest, piece| Some(rest.split_once(piece)?.1)))
        .is_some()
}

#[cfg(test)]
mod tests {
    use super::ErrorKind;

    #[test]
    fn only_the_beginning_of_a_text_decides() {
        let taken = "the cluster has a member ann already; join with another name";
        assert_eq!(ErrorKind::of(taken), Some(ErrorKind::NameTaken));
        assert_eq!(ErrorKind::of("the cluster has a member ann"), None);
        let removed = "kvorum: the member has been permanently removed from the cluster";
        assert_eq!(ErrorKind::of(removed), Some(ErrorKind::MemberRemoved));
        assert_eq!(ErrorKind::of(&format!("cannot open {removed:?}")), None);
    }

    #[test]
    fn each_kind_is_found_by_its_number_and_by_each_of_its_texts() {
        for &(kind, pattern) in super::TEXTS {
            assert_eq!(ErrorKind::numbered(kind as u64), Some(kind));
            assert_eq!(ErrorKind::of(&pattern.replace('*', "…")), Some(kind));
        }
    }
}
