//! Whether a write that has ended with an error may have been applied.
//!
//! This is the only list of such errors. The simulator checks it against the committed log, and
//! `cargo xtask fix` copies it into the npm package and the manual.

use crate::{Code, Error, ErrorKind};

impl Error {
    /// Whether a write with this error may have taken effect, or may still take effect. If not, it
    /// is safe to send the write again.
    ///
    /// The answer is that for one request. It holds for the error of a call, and not for the error
    /// that ends a session: that says nothing about the calls that were in flight.
    #[must_use]
    pub fn may_have_been_applied(&self) -> bool {
        match self {
            // The wait for the answer has ended, and the proposal or the transfer goes on.
            Self::Timeout
            | Self::TimeoutLeaderFail
            | Self::TimeoutConnectionLost
            | Self::TimeoutLeaderTransfer
            | Self::Stopped
            | Self::Canceled => true,

            // These have the code of a timeout, but no proposal precedes them. `NoLeader` refuses
            // a call that requires a leader at the entrance, `Unhealthy` fails the check before a
            // change of members, and `LeaderChanged` ends only reads.
            Self::NoLeader | Self::Unhealthy | Self::LeaderChanged => false,

            // An alarm refuses the write, before it is proposed or when its entry is applied.
            // etcd itself applies the one write that raises `NoSpace`.
            Self::NoSpace | Self::Corrupt => false,

            // The member that was asked does not take the request.
            Self::RequestTooLarge
            | Self::TooManyRequests
            | Self::NotSupportedForLearner
            | Self::NotCapable
            | Self::NotLeader => false,

            // The request is malformed.
            Self::EmptyKey
            | Self::ValueProvided
            | Self::LeaseProvided
            | Self::TooManyOps
            | Self::DuplicateKey
            | Self::InvalidSortOption
            | Self::LeaseTtlTooLarge
            | Self::RoleEmpty
            | Self::PasswordTooLong
            | Self::PermissionNotGiven
            | Self::MemberBadUrls
            | Self::WrongDowngradeVersionFormat
            | Self::InvalidDowngradeTargetVersion
            | Self::WatchEmptyRange
            | Self::WatchDuplicateId => false,

            // The caller is not allowed to make the request, which is checked before any change.
            Self::UserEmpty
            | Self::AuthFailed
            | Self::NoPasswordUser
            | Self::AuthNotEnabled
            | Self::InvalidAuthToken
            | Self::AuthOldRevision
            | Self::PermissionDenied => false,

            // The request does not fit the keys, leases, users or members. An entry is applied
            // wholly or not at all, so it has changed nothing.
            Self::KeyNotFound
            | Self::Compacted
            | Self::FutureRev
            | Self::LeaseNotFound
            | Self::LeaseExist
            | Self::RootUserNotExist
            | Self::RootRoleNotExist
            | Self::UserAlreadyExist
            | Self::UserNotFound
            | Self::RoleAlreadyExist
            | Self::RoleNotFound
            | Self::RoleNotGranted
            | Self::PermissionNotGranted
            | Self::InvalidAuthMgmt
            | Self::MemberNotFound
            | Self::PeerUrlExist
            | Self::MemberNotEnoughStarted
            | Self::MemberNotLearner
            | Self::LearnerNotReady
            | Self::TooManyLearners
            | Self::BadLeaderTransferee => false,

            // An error with a free text follows its code, except for these kinds.
            Self::Unavailable(text)
            | Self::Invalid(text)
            | Self::Unimplemented(text)
            | Self::Damaged(text)
            | Self::Other(_, text) => match ErrorKind::of(text) {
                // The relay or the guest has passed the request to nobody.
                Some(ErrorKind::NoMember | ErrorKind::Offline) => false,
                // What has failed came after the write.
                Some(
                    ErrorKind::AppliedWithoutAnswer
                    | ErrorKind::MessageTooLarge
                    | ErrorKind::HistoryNotFreed,
                ) => true,
                _ => !is_refusal(self.code()),
            },
        }
    }
}

/// Whether a code says that the request was refused.
fn is_refusal(code: Code) -> bool {
    match code {
        Code::InvalidArgument
        | Code::NotFound
        | Code::PermissionDenied
        | Code::ResourceExhausted
        | Code::FailedPrecondition
        | Code::OutOfRange
        | Code::Unimplemented
        | Code::Unauthenticated => true,

        // The answer is missing, and the request may have arrived.
        Code::Canceled | Code::DeadlineExceeded | Code::Unavailable => false,

        // Something has broken at an unknown step. An entry that a damaged member fails to apply
        // is committed, and the other members apply it.
        Code::Unknown | Code::Internal | Code::DataLoss => false,
    }
}

#[cfg(test)]
mod tests {
    use crate::{Code, Error};

    #[test]
    fn the_code_does_not_decide_for_etcds_errors() {
        assert_eq!(Error::NoLeader.code(), Error::Timeout.code());
        assert!(Error::Timeout.may_have_been_applied() && !Error::NoLeader.may_have_been_applied());

        let damaged = Error::Damaged("a page is unreadable".into());
        assert_eq!(Error::Corrupt.code(), damaged.code());
        assert!(damaged.may_have_been_applied() && !Error::Corrupt.may_have_been_applied());
    }

    #[test]
    fn an_unknown_error_is_a_refusal_only_by_its_code() {
        let other = |code| Error::of(code, "etcdserver: of a newer member".into());
        assert!(!other(Code::FailedPrecondition).may_have_been_applied());
        assert!(other(Code::Unavailable).may_have_been_applied());
        assert!(other(Code::of(99)).may_have_been_applied());
    }

    #[test]
    fn a_failure_after_the_write_is_no_refusal() {
        for text in [
            "kvorum: the write was applied, but this member has no memory for an answer",
            "kvorum: the history is compacted, but the disk has no space to store that",
        ] {
            assert!(Error::of(Code::ResourceExhausted, text.into()).may_have_been_applied());
        }
    }

    /// A relay of 0.6.0 may forward the next request of the session for which it had no member.
    #[test]
    fn no_member_at_a_relay_of_0_6_0_proves_nothing() {
        let text = "no member of cluster \"default\" is connected: open http://page/ in the \
                    browser that holds it";
        assert!(Error::Unavailable(text.into()).may_have_been_applied());
    }
}
