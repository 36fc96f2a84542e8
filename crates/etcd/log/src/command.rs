//! Decodes the payloads of etcd's log entries.

use std::collections::BTreeSet;

use api::Bytes;
use api::session::Request;

use crate::fields::{Fields, Value};
use crate::members::Member;

/// The effect of an entry.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Change {
    /// No change of the store: a leader's first entry, a cluster version update, or a login.
    Nothing,
    /// A change of the store, of users or of alarms.
    Command(Command),
    /// A change of the cluster's members.
    Member {
        /// raft's `ConfChangeType`: 0 adds a voter or promotes a learner; 1 removes the member;
        /// 2 changes its addresses; 3 adds a learner.
        kind: u64,
        /// The member's id.
        id: u64,
        /// The member in etcd's JSON; empty if it is removed.
        member: Bytes,
    },
    /// A member publishes its name, as it does at each start.
    Name {
        /// The member's id.
        id: u64,
        /// The member's name.
        name: String,
    },
}

impl Change {
    /// Whether this change publishes the name of a member.
    pub(crate) fn names(&self, member: u64) -> bool {
        matches!(self, Self::Name { id, .. } if *id == member)
    }
}

/// An operation, and the user who requested it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Command {
    /// The operation.
    pub request: Request,
    /// The user; empty without a login.
    pub user: String,
    /// The revision of users and roles at which the user's permissions were checked.
    pub auth_revision: u64,
}

/// The number of the field in etcd's `InternalRaftRequest` that names the requesting user.
const HEADER: u64 = 100;
/// The number of the field for a v2 API request. etcd 3 uses these only for member attributes and
/// the cluster version.
const V2: u64 = 2;
/// The number of the field in which etcd 3.6 and later publish the attributes of a member.
const MEMBER_ATTRIBUTES: u64 = 1301;

/// The field number of each operation in `InternalRaftRequest`, and its variant of [`Request`].
const CALLS: &[(u64, &str)] = &[
    (4, "Put"),
    (5, "DeleteRange"),
    (6, "Txn"),
    (7, "Compact"),
    (8, "LeaseGrant"),
    (9, "LeaseRevoke"),
    (10, "Alarm"),
    (1000, "AuthEnable"),
    (1011, "AuthDisable"),
    (1100, "UserAdd"),
    (1101, "UserDelete"),
    (1103, "UserChangePassword"),
    (1104, "UserGrantRole"),
    (1105, "UserRevokeRole"),
    (1200, "RoleAdd"),
    (1201, "RoleDelete"),
    (1203, "RoleGrantPermission"),
    (1204, "RoleRevokePermission"),
];

/// Fields that do not change the store: request ids, reads, lease checkpoints (a new leader
/// restarts the TTLs), logins (tokens end with the process), cluster versions and member
/// attributes.
const IGNORED_FIELDS: &[u64] =
    &[1, 3, 11, HEADER, 1012, 1013, 1102, 1106, 1107, 1202, 1300, 1301, 1302, 9900];

/// Decodes a normal entry; `None` if it is invalid or has an unknown field.
pub(crate) fn command(data: &Bytes) -> Option<Change> {
    if data.is_empty() {
        return Some(Change::Nothing);
    }
    let fields = Fields::read(data)?;
    // Ignore v2 requests. This also matches one that is not wrapped in an `InternalRaftRequest`,
    // because its method name has the same field number.
    if !fields.bytes(V2).is_empty() {
        return Some(Change::Nothing);
    }
    let header = Fields::read(&fields.bytes(HEADER))?;
    let mut change = Change::Nothing;
    for (field, value) in fields.iter().filter(|(field, _)| !IGNORED_FIELDS.contains(field)) {
        let (_, call) = CALLS.iter().find(|(known, _)| known == field)?;
        let Value::Bytes(message) = value else { return None };
        change = Change::Command(Command {
            request: Request::named(call, message)?,
            user: String::from_utf8(header.bytes(2).into()).ok()?,
            auth_revision: header.number(3),
        });
    }
    Some(change)
}

/// Decodes a normal entry if it publishes a member's name.
pub(crate) fn name(data: &Bytes) -> Option<Change> {
    let fields = Fields::read(data)?;
    let request = fields.bytes(V2);
    if request.is_empty() {
        let set =
            Fields::read(&fields.bytes(MEMBER_ATTRIBUTES)).filter(|set| set.number(1) != 0)?;
        let name = String::from_utf8(Fields::read(&set.bytes(2))?.bytes(1).into()).ok()?;
        return Some(Change::Name { id: set.number(1), name });
    }
    let request = if request == "PUT" { fields } else { Fields::read(&request)? };
    let path = request.bytes(3);
    let id =
        str::from_utf8(&path).ok()?.strip_prefix("/0/members/")?.strip_suffix("/attributes")?;
    let Member { name, .. } = serde_json::from_slice(&request.bytes(4)).ok()?;
    Some(Change::Name { id: u64::from_str_radix(id, 16).ok()?, name })
}

/// Applies a normal entry to the paths of users' keys, if it is a write of the v2 API. Conditions
/// and expiry are ignored, so a key may be listed that does not exist.
pub(crate) fn apply_v2(data: &Bytes, index: u64, keys: &mut BTreeSet<String>) -> Option<()> {
    let is_write = |method: &Bytes| [&b"PUT"[..], b"POST", b"DELETE"].contains(&&**method);
    let fields = Fields::read(data)?;
    let inner = fields.bytes(V2);
    let request = if is_write(&inner) { fields } else { Fields::read(&inner)? };
    let (method, path) = (request.bytes(2), request.bytes(3));
    let path = String::from_utf8_lossy(&path);
    let path = path.strip_prefix("/1").filter(|path| path.starts_with('/'))?.trim_end_matches('/');
    let is_directory = request.number(5) != 0;
    match &*method {
        b"PUT" if !is_directory => drop(keys.insert(path.into())),
        b"POST" if !is_directory => drop(keys.insert(format!("{path}/{index:020}"))),
        b"DELETE" => {
            keys.remove(path);
            // `0` is the character after `/`.
            keys.extract_if(format!("{path}/")..format!("{path}0"), |_| true).for_each(drop);
        }
        _ => {}
    }
    Some(())
}

/// Decodes an entry that changes the members.
pub(crate) fn member(data: &Bytes) -> Option<Change> {
    let change = Fields::read(data)?;
    Some(Change::Member { kind: change.number(2), id: change.number(3), member: change.bytes(4) })
}
