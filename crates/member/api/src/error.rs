//! The error catalogue: etcd's own errors with their gRPC code and text, and the few that only
//! Kvorum has.
//!
//! Most codes and texts are those of `api/v3rpc/rpctypes/error.go` in etcd 3.7. The name of a
//! variant is the error's `kind` in the npm package, and its comment the advice in the manual.

use prost::Message;

use crate::KindEntry;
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
    ($($(#[doc = $doc:literal])* $name:ident => $code:ident, $text:literal;)*) => {
        /// One error, as a client of etcd sees it.
        #[derive(Clone, Debug, PartialEq, Eq)]
        pub enum Error {
            $($(#[doc = $doc])* $name,)*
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
            /// The errors with a fixed text. Only tests use this list, so no program contains it.
            pub const ENTRIES: &[KindEntry] = &[$(KindEntry {
                name: stringify!($name),
                about: concat!($($doc),*).trim_ascii(),
                texts: &[$text],
            },)*];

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
    /// A request without a key. Give it one.
    EmptyKey => InvalidArgument, "etcdserver: key is not provided";
    /// A put keeps the value or the lease of a key that does not exist, or an operation of a
    /// transaction is empty. Put the key with a value first.
    KeyNotFound => InvalidArgument, "etcdserver: key not found";
    /// A put keeps the old value, and has a new one. Leave out one of them.
    ValueProvided => InvalidArgument, "etcdserver: value is provided";
    /// A put keeps the old lease, and has a new one. Leave out one of them.
    LeaseProvided => InvalidArgument, "etcdserver: lease is provided";
    /// A transaction has too many operations. Split it.
    TooManyOps => InvalidArgument, "etcdserver: too many operations in txn request";
    /// A transaction writes one key twice. Keep only the last write.
    DuplicateKey => InvalidArgument, "etcdserver: duplicate key given in txn request";
    /// A sort order or target does not exist. Correct it.
    InvalidSortOption => InvalidArgument, "etcdserver: invalid sort option";
    /// The revision has been compacted. Read at the newest one, and watch from there.
    Compacted => OutOfRange, "etcdserver: mvcc: required revision has been compacted";
    /// The revision does not exist yet. Read at the newest one.
    FutureRev => OutOfRange, "etcdserver: mvcc: required revision is a future revision";
    /// The quota is reached, or a disk is full. At the quota, delete keys, compact, and disarm the
    /// alarm; a store does the last two by itself. The alarm of a full disk is disarmed once
    /// the disk has room.
    NoSpace => ResourceExhausted, "etcdserver: mvcc: database space exceeded";
    /// The lease has expired, was revoked, or never existed. Grant a new one, and put its keys
    /// again.
    LeaseNotFound => NotFound, "etcdserver: requested lease not found";
    /// A lease with this id exists already. Let the cluster choose the id.
    LeaseExist => FailedPrecondition, "etcdserver: lease already exists";
    /// The lease is too long. Choose a shorter one.
    LeaseTtlTooLarge => OutOfRange, "etcdserver: too large lease TTL";
    /// Authentication cannot be enabled without the user `root`. Add it.
    RootUserNotExist => FailedPrecondition, "etcdserver: root user does not exist";
    /// Authentication cannot be enabled, because the user `root` lacks the role `root`. Grant it.
    RootRoleNotExist => FailedPrecondition, "etcdserver: root user does not have root role";
    /// A user with this name exists. Choose another name.
    UserAlreadyExist => FailedPrecondition, "etcdserver: user name already exists";
    /// A user has no name, or a request has no login while authentication is enabled. Log in.
    UserEmpty => InvalidArgument, "etcdserver: user name is empty";
    /// The user does not exist. Add it first.
    UserNotFound => FailedPrecondition, "etcdserver: user name not found";
    /// A role with this name exists. Choose another name.
    RoleAlreadyExist => FailedPrecondition, "etcdserver: role name already exists";
    /// The role does not exist. Add it first.
    RoleNotFound => FailedPrecondition, "etcdserver: role name not found";
    /// A role has no name. Give it one.
    RoleEmpty => InvalidArgument, "etcdserver: role name is empty";
    /// The password is wrong, or the user does not exist. Check both.
    AuthFailed => InvalidArgument,
        "etcdserver: authentication failed, invalid user ID or password";
    /// The user has no password. Log in with its certificate.
    NoPasswordUser => Unknown,
        "auth: authentication failed, password was given for no password user";
    /// The password has more than the 72 bytes that bcrypt can hash. Shorten it.
    PasswordTooLong => Unknown, "bcrypt: password length exceeds 72 bytes";
    /// A request to grant a permission lacks the field `perm`. Add it.
    PermissionNotGiven => InvalidArgument, "etcdserver: permission not given";
    /// The user's roles, the token or a store's rule forbid the request. Do not repeat it.
    PermissionDenied => PermissionDenied, "etcdserver: permission denied";
    /// The user does not have this role. There is nothing to revoke.
    RoleNotGranted => FailedPrecondition, "etcdserver: role is not granted to the user";
    /// The role does not have this permission. There is nothing to revoke.
    PermissionNotGranted => FailedPrecondition,
        "etcdserver: permission is not granted to the role";
    /// A login while authentication is disabled. Go on without one.
    AuthNotEnabled => FailedPrecondition, "etcdserver: authentication is not enabled";
    /// The token was never issued, or has expired. Get a new one.
    InvalidAuthToken => Unauthenticated, "etcdserver: invalid auth token";
    /// A change would remove root's access, or a permission has an invalid key range. Correct it.
    InvalidAuthMgmt => InvalidArgument, "etcdserver: invalid auth management";
    /// Users, roles or permissions have changed since the request was accepted. Log in again, and
    /// repeat it.
    AuthOldRevision => InvalidArgument, "etcdserver: revision of auth store is old";
    /// The request is too large. Split the value, or the transaction.
    RequestTooLarge => InvalidArgument, "etcdserver: request is too large";
    /// The member has too many requests in progress. Make fewer at a time, and repeat this one.
    TooManyRequests => ResourceExhausted, "etcdserver: too many requests";
    /// The member does not exist. List the members for its id.
    MemberNotFound => NotFound, "etcdserver: member not found";
    /// The target of a downgrade is not a version. Correct it.
    WrongDowngradeVersionFormat => InvalidArgument,
        "etcdserver: wrong downgrade target version format";
    /// The target of a downgrade is not the version before this one. Correct it.
    InvalidDowngradeTargetVersion => InvalidArgument,
        "etcdserver: invalid downgrade target version";
    /// Another member has one of these URLs. Remove that member, or choose other URLs.
    PeerUrlExist => FailedPrecondition, "etcdserver: Peer URLs already exists";
    /// The URLs of a member are invalid. Correct them.
    MemberBadUrls => InvalidArgument, "etcdserver: given member URLs are invalid";
    /// The change would leave fewer started members than a majority needs. Start the others first.
    MemberNotEnoughStarted => FailedPrecondition,
        "etcdserver: re-configuration failed due to not enough started members";
    /// The member to promote is a voter already. There is nothing to do.
    MemberNotLearner => FailedPrecondition, "etcdserver: can only promote a learner member";
    /// The learner to promote is too far behind the leader. Try again later.
    LearnerNotReady => FailedPrecondition,
        "etcdserver: can only promote a learner member which is in sync with leader";
    /// The cluster would have more learners than `--max-learners` allows. Promote or remove one.
    TooManyLearners => FailedPrecondition, "etcdserver: too many learner members in cluster";
    /// A learner does not serve this request. Ask a voter.
    NotSupportedForLearner => FailedPrecondition, "etcdserver: rpc not supported for learner";
    /// Too few members have been connected to the leader for the last five seconds. Try again
    /// later.
    Unhealthy => Unavailable, "etcdserver: unhealthy cluster";
    /// Some member runs a version that does not know the request. Finish the upgrade.
    NotCapable => FailedPrecondition, "etcdserver: not capable";
    /// The cluster has no leader. Try again, and check that a majority of the voters runs.
    NoLeader => Unavailable, "etcdserver: no leader";
    /// Only the leader can answer this request. Ask it.
    NotLeader => FailedPrecondition, "etcdserver: not leader";
    /// The target of a leadership transfer is not a voter, or does not exist. Choose another one.
    BadLeaderTransferee => FailedPrecondition, "etcdserver: bad leader transferee";
    /// The leader changed while a read waited. Repeat the read.
    LeaderChanged => Unavailable, "etcdserver: leader changed";
    /// The member is stopping. Ask another one.
    Stopped => Unavailable, "etcdserver: server stopped";
    /// No answer came in time, and a write may have been applied. Read the key before you repeat
    /// the write.
    Timeout => Unavailable, "etcdserver: request timed out";
    /// Like `Timeout`, when the leader was lost meanwhile.
    TimeoutLeaderFail => Unavailable,
        "etcdserver: request timed out, possibly due to previous leader failure";
    /// Like `Timeout`, when too few members are connected.
    TimeoutConnectionLost => Unavailable,
        "etcdserver: request timed out, possibly due to connection lost";
    /// The new leader has not taken over in time. Check that it runs, and try again.
    TimeoutLeaderTransfer => Unknown,
        "etcdserver: request timed out, leader transfer took too long";
    /// The data of this cluster is damaged. Replace the member that the alarm names.
    Corrupt => DataLoss, "etcdserver: corrupt cluster";
    /// The caller has cancelled the request. A write may have been applied.
    Canceled => Canceled, "etcdserver: request canceled";
    /// The range of a watch can hold no key, because its end is not after its start. Correct it.
    WatchEmptyRange => InvalidArgument, "mvcc: watcher range is empty";
    /// The stream uses this watch id already. Let the member choose the id.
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
