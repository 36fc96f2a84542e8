//! The error catalogue: etcd's own errors with their gRPC code and text, and the few that only
//! Kvorum has.
//!
//! Most codes and texts are those of `api/v3rpc/rpctypes/error.go` in etcd 3.7.

use prost::Message;

use crate::through::message_through;

/// The result of a request.
pub type Result<T, E = Error> = std::result::Result<T, E>;

/// gRPC status codes, by their number on the wire.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[repr(u8)]
pub enum Code {
    /// The caller has cancelled the request.
    Canceled = 1,
    /// An error without a more exact code.
    Unknown = 2,
    /// The request is invalid in every state of the cluster.
    InvalidArgument = 3,
    /// The deadline passed.
    DeadlineExceeded = 4,
    /// The request names something that does not exist.
    NotFound = 5,
    /// The user has no permission.
    PermissionDenied = 7,
    /// A limit is reached.
    ResourceExhausted = 8,
    /// The state of the cluster forbids the request now.
    FailedPrecondition = 9,
    /// The store does not have this revision.
    OutOfRange = 11,
    /// This version does not support the request.
    Unimplemented = 12,
    /// A broken invariant.
    Internal = 13,
    /// The service is not available now. The client may try again, perhaps with another member.
    Unavailable = 14,
    /// Data is damaged.
    DataLoss = 15,
    /// The user is not logged in.
    Unauthenticated = 16,
}

impl Code {
    const ALL: [Self; 14] = [
        Self::Canceled,
        Self::Unknown,
        Self::InvalidArgument,
        Self::DeadlineExceeded,
        Self::NotFound,
        Self::PermissionDenied,
        Self::ResourceExhausted,
        Self::FailedPrecondition,
        Self::OutOfRange,
        Self::Unimplemented,
        Self::Internal,
        Self::Unavailable,
        Self::DataLoss,
        Self::Unauthenticated,
    ];

    /// The code with this number; [`Code::Unknown`] if there is none.
    pub fn of(number: u32) -> Self {
        Self::ALL.into_iter().find(|code| *code as u32 == number).unwrap_or(Self::Unknown)
    }
}

macro_rules! catalogue {
    ($($(#[$doc:meta])* $name:ident => $code:ident, $text:literal;)*) => {
        /// One error, as a client of etcd sees it.
        #[derive(Clone, Debug, PartialEq, Eq)]
        pub enum Error {
            $($(#[$doc])* $name,)*
            /// The request cannot be served now. The text says why and what to do.
            Unavailable(String),
            /// The request is invalid, and etcd has no error for this.
            Invalid(String),
            /// This version of Kvorum does not support the request. The text says what is missing.
            Unimplemented(String),
            /// Data of this member is corrupt or unreadable; the text says which data. Other
            /// members may be healthy.
            Damaged(String),
            /// Any other error, such as one that only a newer version of Kvorum knows.
            Other(Code, String),
        }

        impl Error {
            /// The gRPC code of the error.
            pub fn code(&self) -> Code {
                match self {
                    $(Self::$name => Code::$code,)*
                    Self::Unavailable(_) => Code::Unavailable,
                    Self::Invalid(_) => Code::InvalidArgument,
                    Self::Unimplemented(_) => Code::Unimplemented,
                    Self::Damaged(_) => Code::DataLoss,
                    Self::Other(code, _) => *code,
                }
            }

            /// The text of the error: etcd's own where etcd has this error.
            pub fn text(&self) -> &str {
                match self {
                    $(Self::$name => $text,)*
                    Self::Unavailable(text)
                    | Self::Invalid(text)
                    | Self::Unimplemented(text)
                    | Self::Damaged(text)
                    | Self::Other(_, text) => text,
                }
            }

            /// The error with this code and text.
            pub fn of(code: Code, text: String) -> Self {
                let known = [$(Self::$name,)*].into_iter().find(|error| error.text() == text);
                match (known, code) {
                    (Some(known), _) => known,
                    (None, Code::Unavailable) => Self::Unavailable(text),
                    (None, Code::InvalidArgument) => Self::Invalid(text),
                    (None, Code::Unimplemented) => Self::Unimplemented(text),
                    (None, Code::DataLoss) => Self::Damaged(text),
                    (None, code) => Self::Other(code, text),
                }
            }
        }
    };
}

catalogue! {
    /// A request without a key.
    EmptyKey => InvalidArgument, "etcdserver: key is not provided";
    /// `ignore_value` or `ignore_lease` with a key that does not exist; also an operation of a
    /// transaction without a request.
    KeyNotFound => InvalidArgument, "etcdserver: key not found";
    /// `ignore_value` together with a value.
    ValueProvided => InvalidArgument, "etcdserver: value is provided";
    /// `ignore_lease` together with a lease.
    LeaseProvided => InvalidArgument, "etcdserver: lease is provided";
    /// More operations than [`TXN_OPS`](crate::limits::TXN_OPS).
    TooManyOps => InvalidArgument, "etcdserver: too many operations in txn request";
    /// Two writes to one key in one transaction.
    DuplicateKey => InvalidArgument, "etcdserver: duplicate key given in txn request";
    /// A sort order or target that does not exist.
    InvalidSortOption => InvalidArgument, "etcdserver: invalid sort option";
    /// A revision below the compact revision.
    Compacted => OutOfRange, "etcdserver: mvcc: required revision has been compacted";
    /// A revision that does not exist yet.
    FutureRev => OutOfRange, "etcdserver: mvcc: required revision is a future revision";
    /// The quota is reached.
    NoSpace => ResourceExhausted, "etcdserver: mvcc: database space exceeded";
    /// A lease that does not exist.
    LeaseNotFound => NotFound, "etcdserver: requested lease not found";
    /// A lease with this id exists already.
    LeaseExist => FailedPrecondition, "etcdserver: lease already exists";
    /// A lease longer than [`LEASE_SECONDS`](crate::limits::LEASE_SECONDS).
    LeaseTtlTooLarge => OutOfRange, "etcdserver: too large lease TTL";
    /// Authentication cannot be enabled, because there is no user `root`.
    RootUserNotExist => FailedPrecondition, "etcdserver: root user does not exist";
    /// Authentication cannot be enabled, because the user `root` lacks the role `root`.
    RootRoleNotExist => FailedPrecondition, "etcdserver: root user does not have root role";
    /// A user with this name exists.
    UserAlreadyExist => FailedPrecondition, "etcdserver: user name already exists";
    /// A user without a name; also a request without a login while authentication is enabled.
    UserEmpty => InvalidArgument, "etcdserver: user name is empty";
    /// A user that does not exist.
    UserNotFound => FailedPrecondition, "etcdserver: user name not found";
    /// A role with this name exists.
    RoleAlreadyExist => FailedPrecondition, "etcdserver: role name already exists";
    /// A role that does not exist.
    RoleNotFound => FailedPrecondition, "etcdserver: role name not found";
    /// A role without a name.
    RoleEmpty => InvalidArgument, "etcdserver: role name is empty";
    /// A wrong password, or a user that does not exist.
    AuthFailed => InvalidArgument,
        "etcdserver: authentication failed, invalid user ID or password";
    /// A password login of a user that has only a certificate.
    NoPasswordUser => Unknown,
        "auth: authentication failed, password was given for no password user";
    /// A password that is longer than bcrypt can hash.
    PasswordTooLong => Unknown, "bcrypt: password length exceeds 72 bytes";
    /// A request to grant a permission whose `perm` field is missing.
    PermissionNotGiven => InvalidArgument, "etcdserver: permission not given";
    /// The user may not do this.
    PermissionDenied => PermissionDenied, "etcdserver: permission denied";
    /// A role that the user does not have.
    RoleNotGranted => FailedPrecondition, "etcdserver: role is not granted to the user";
    /// A permission that the role does not have.
    PermissionNotGranted => FailedPrecondition,
        "etcdserver: permission is not granted to the role";
    /// A login while authentication is disabled.
    AuthNotEnabled => FailedPrecondition, "etcdserver: authentication is not enabled";
    /// A token that was never issued, or has expired.
    InvalidAuthToken => Unauthenticated, "etcdserver: invalid auth token";
    /// A change that would remove root's access, or a permission with an invalid key range.
    InvalidAuthMgmt => InvalidArgument, "etcdserver: invalid auth management";
    /// Users, roles or permissions have changed since the request was accepted.
    AuthOldRevision => InvalidArgument, "etcdserver: revision of auth store is old";
    /// More than [`REQUEST_BYTES`](crate::limits::REQUEST_BYTES).
    RequestTooLarge => InvalidArgument, "etcdserver: request is too large";
    /// The member has too many requests in progress.
    TooManyRequests => ResourceExhausted, "etcdserver: too many requests";
    /// A member that does not exist.
    MemberNotFound => NotFound, "etcdserver: member not found";
    /// The target of a downgrade is not a version.
    WrongDowngradeVersionFormat => InvalidArgument,
        "etcdserver: wrong downgrade target version format";
    /// The target of a downgrade is not the version before this one.
    InvalidDowngradeTargetVersion => InvalidArgument,
        "etcdserver: invalid downgrade target version";
    /// Another member has one of these URLs.
    PeerUrlExist => FailedPrecondition, "etcdserver: Peer URLs already exists";
    /// Invalid URLs of a member.
    MemberBadUrls => InvalidArgument, "etcdserver: given member URLs are invalid";
    /// The change would leave fewer started members than a majority needs.
    MemberNotEnoughStarted => FailedPrecondition,
        "etcdserver: re-configuration failed due to not enough started members";
    /// The member to promote is a voter already.
    MemberNotLearner => FailedPrecondition, "etcdserver: can only promote a learner member";
    /// The learner to promote is too far behind the leader.
    LearnerNotReady => FailedPrecondition,
        "etcdserver: can only promote a learner member which is in sync with leader";
    /// The cluster would have more learners than `--max-learners` allows.
    TooManyLearners => FailedPrecondition, "etcdserver: too many learner members in cluster";
    /// A request that a learner refuses.
    NotSupportedForLearner => FailedPrecondition, "etcdserver: rpc not supported for learner";
    /// Too few members have been connected to the leader for the last five seconds.
    Unhealthy => Unavailable, "etcdserver: unhealthy cluster";
    /// Some member runs a version that does not know the request.
    NotCapable => FailedPrecondition, "etcdserver: not capable";
    /// The cluster has no leader.
    NoLeader => Unavailable, "etcdserver: no leader";
    /// A request that only the leader can answer, sent to another member.
    NotLeader => FailedPrecondition, "etcdserver: not leader";
    /// The target of a leadership transfer is not a voter, or does not exist.
    BadLeaderTransferee => FailedPrecondition, "etcdserver: bad leader transferee";
    /// The leader changed while a read waited.
    LeaderChanged => Unavailable, "etcdserver: leader changed";
    /// The member is stopping.
    Stopped => Unavailable, "etcdserver: server stopped";
    /// No answer in time. A write may or may not have happened.
    Timeout => Unavailable, "etcdserver: request timed out";
    /// Like `Timeout`, when the leader was lost meanwhile.
    TimeoutLeaderFail => Unavailable,
        "etcdserver: request timed out, possibly due to previous leader failure";
    /// Like `Timeout`, when too few members are connected.
    TimeoutConnectionLost => Unavailable,
        "etcdserver: request timed out, possibly due to connection lost";
    /// The new leader has not taken over in time.
    TimeoutLeaderTransfer => Unknown,
        "etcdserver: request timed out, leader transfer took too long";
    /// The data of this cluster is damaged.
    Corrupt => DataLoss, "etcdserver: corrupt cluster";
    /// The caller has cancelled the request.
    Canceled => Canceled, "etcdserver: request canceled";
    /// A watch on a range that can hold no key, because its end is not after its start.
    WatchEmptyRange => InvalidArgument, "mvcc: watcher range is empty";
    /// A watch id that its stream uses already.
    WatchDuplicateId => InvalidArgument, "mvcc: duplicate watch ID provided on the WatchStream";
}

impl std::fmt::Display for Error {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str(self.text())
    }
}

impl std::error::Error for Error {}

impl Default for Error {
    fn default() -> Self {
        Self::Other(Code::Unknown, String::new())
    }
}

#[derive(Clone, PartialEq, Message)]
struct Wire {
    #[prost(uint32, tag = "1")]
    code: u32,
    #[prost(string, tag = "2")]
    text: String,
}

impl From<&Error> for Wire {
    fn from(error: &Error) -> Self {
        Self { code: error.code() as u32, text: error.text().to_owned() }
    }
}

impl From<Wire> for Error {
    fn from(Wire { code, text }: Wire) -> Self {
        Self::of(Code::of(code), text)
    }
}

message_through!(Error, Wire);

impl Error {
    /// The errors for a token that has ended or is missing. Such a request had no effect, and can
    /// be sent again after a login.
    pub const OF_LOGINS: [Self; 3] =
        [Self::InvalidAuthToken, Self::AuthOldRevision, Self::UserEmpty];
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn errors_round_trip() {
        let other = Error::Other(Code::NotFound, "etcdserver: of a newer member".into());
        let own = Error::Unavailable("open the page".into());
        for error in [Error::FutureRev, Error::Corrupt, own, other] {
            let bytes = error.encode_to_vec();
            assert_eq!(bytes.len(), error.encoded_len());
            assert_eq!(Error::decode(&*bytes), Ok(error));
        }
    }
}
