//! Formats etcd's messages as Go's `encoding/json` does: field names from the protobuf definitions,
//! numbers unquoted, bytes in base64, and unset fields omitted.

use std::fmt::Write;

use api::Bytes;
use api::auth::*;
use api::cluster::*;
use api::kv::*;
use api::lease::*;
use api::maintenance::*;
use api::watch::Event;
use base64::Engine;
use base64::engine::general_purpose::STANDARD;

/// A value that can be formatted as JSON.
pub(crate) trait Json {
    /// Appends the value to `out`. With `hex`, ids are hexadecimal strings.
    fn write(&self, hex: bool, out: &mut String);

    /// Whether the value is unset, and therefore omitted.
    fn is_unset(&self) -> bool {
        false
    }

    /// How an empty list of this type is written, in fields that are never omitted.
    const EMPTY_LIST: &'static str = "null";
}

/// A writer for one JSON object.
pub(crate) struct Object<'a> {
    out: &'a mut String,
    hex: bool,
    is_empty: bool,
}

impl<'a> Object<'a> {
    pub(crate) fn new(hex: bool, out: &'a mut String) -> Self {
        out.push('{');
        Self { out, hex, is_empty: true }
    }

    /// Adds a field, unless it is unset.
    pub(crate) fn put(&mut self, name: &str, value: &(impl Json + ?Sized)) {
        if !value.is_unset() {
            self.put_always(name, value);
        }
    }

    /// Adds a field, even if it is unset.
    pub(crate) fn put_always(&mut self, name: &str, value: &(impl Json + ?Sized)) {
        let comma = if self.is_empty { "" } else { "," };
        write!(self.out, "{comma}\"{name}\":").expect("write to a String");
        self.is_empty = false;
        value.write(self.hex, self.out);
    }

    pub(crate) fn end(self) {
        self.out.push('}');
    }
}

macro_rules! numbers {
    ($($number:ty)*) => {$(
        impl Json for $number {
            fn write(&self, _: bool, out: &mut String) {
                write!(out, "{self}").expect("write to a String");
            }

            fn is_unset(&self) -> bool {
                *self == 0
            }
        }
    )*};
}

numbers!(i32 i64 u32 u64);

impl Json for bool {
    fn write(&self, _: bool, out: &mut String) {
        out.push_str(if *self { "true" } else { "false" });
    }

    fn is_unset(&self) -> bool {
        !self
    }
}

impl Json for str {
    fn write(&self, _: bool, out: &mut String) {
        let mut text = String::new();
        gateway::write_string(self, &mut text);
        for c in text.chars() {
            match c {
                // Go escapes these characters, so that JSON is safe to embed in HTML.
                '<' | '>' | '&' | '\u{2028}' | '\u{2029}' => {
                    write!(out, "\\u{:04x}", u32::from(c)).expect("write to a String");
                }
                c => out.push(c),
            }
        }
    }

    fn is_unset(&self) -> bool {
        self.is_empty()
    }
}

impl Json for String {
    fn write(&self, hex: bool, out: &mut String) {
        self.as_str().write(hex, out);
    }

    fn is_unset(&self) -> bool {
        self.is_empty()
    }
}

impl Json for Bytes {
    fn write(&self, _: bool, out: &mut String) {
        out.push('"');
        STANDARD.encode_string(self, out);
        out.push('"');
    }

    fn is_unset(&self) -> bool {
        self.is_empty()
    }
}

impl<T: Json> Json for Vec<T> {
    fn write(&self, hex: bool, out: &mut String) {
        if self.is_empty() {
            return out.push_str(T::EMPTY_LIST);
        }
        out.push('[');
        for (index, item) in self.iter().enumerate() {
            out.push_str(if index == 0 { "" } else { "," });
            item.write(hex, out);
        }
        out.push(']');
    }

    fn is_unset(&self) -> bool {
        self.is_empty()
    }
}

impl<T: Json> Json for Option<T> {
    fn write(&self, hex: bool, out: &mut String) {
        match self {
            Some(value) => value.write(hex, out),
            None => out.push_str("null"),
        }
    }

    fn is_unset(&self) -> bool {
        self.is_none()
    }
}

/// An id, which may be printed in hexadecimal.
struct Id(u64);

impl Json for Id {
    fn write(&self, hex: bool, out: &mut String) {
        match hex {
            true => write!(out, "\"{:x}\"", self.0),
            false => write!(out, "{}", self.0),
        }
        .expect("write to a String");
    }

    fn is_unset(&self) -> bool {
        self.0 == 0
    }
}

impl Json for ResponseHeader {
    fn write(&self, hex: bool, out: &mut String) {
        let mut object = Object::new(hex, out);
        object.put("cluster_id", &Id(self.cluster_id));
        object.put("member_id", &Id(self.member_id));
        object.put("revision", &self.revision);
        object.put("raft_term", &self.raft_term);
        object.end();
    }

    fn is_unset(&self) -> bool {
        *self == Self::default()
    }
}

impl Json for Member {
    fn write(&self, hex: bool, out: &mut String) {
        let mut object = Object::new(hex, out);
        object.put("ID", &Id(self.id));
        object.put("name", &self.name);
        object.put("peerURLs", &self.peer_urls);
        object.put("clientURLs", &self.client_urls);
        object.put("isLearner", &self.is_learner);
        object.end();
    }
}

impl Json for Invitation {
    fn write(&self, hex: bool, out: &mut String) {
        let mut object = Object::new(hex, out);
        object.put("ID", &Id(self.id));
        object.put("key", &self.key);
        object.put("uses", &i64::from(self.uses));
        object.put("lease", &self.lease);
        object.put("isLearner", &self.is_learner);
        object.end();
    }
}

macro_rules! objects {
    ($($message:ident { $($field:ident: $name:literal),* $(,)? })*) => {$(
        impl Json for $message {
            fn write(&self, hex: bool, out: &mut String) {
                let mut object = Object::new(hex, out);
                $(object.put($name, &self.$field);)*
                object.end();
            }
        }
    )*};
}

objects! {
    KeyValue {
        key: "key", create_revision: "create_revision", mod_revision: "mod_revision",
        version: "version", value: "value", lease: "lease",
    }
    Event { kind: "type", kv: "kv", prev_kv: "prev_kv" }
    RangeResponse { header: "header", kvs: "kvs", more: "more", count: "count" }
    PutResponse { header: "header", prev_kv: "prev_kv" }
    DeleteRangeResponse { header: "header", deleted: "deleted", prev_kvs: "prev_kvs" }
    TxnResponse { header: "header", succeeded: "succeeded", responses: "responses" }
    LeaseRevokeResponse { header: "header" }
    MemberListResponse { header: "header", members: "members" }
    MemberAddResponse {
        header: "header", member: "member", members: "members", invitation: "invitation",
    }
    MemberRemoveResponse { header: "header", members: "members" }
    MemberUpdateResponse { header: "header", members: "members" }
    MemberPromoteResponse { header: "header", members: "members" }
    AlarmMember { member_id: "memberID", alarm: "alarm" }
    AlarmResponse { header: "header", alarms: "alarms" }
    MoveLeaderResponse { header: "header" }
    DowngradeResponse { header: "header", version: "version" }
    DowngradeInfo { enabled: "enabled", target_version: "targetVersion" }
    AuthStatusResponse { header: "header", enabled: "enabled", auth_revision: "authRevision" }
    AuthUserGetResponse { header: "header", roles: "roles" }
    AuthUserListResponse { header: "header", users: "users" }
    AuthRoleGetResponse { header: "header", perm: "perm" }
    AuthRoleListResponse { header: "header", roles: "roles" }
    Permission { perm_type: "permType", key: "key", range_end: "range_end" }
    AuthUserAddResponse { header: "header" }
    AuthUserDeleteResponse { header: "header" }
    AuthUserChangePasswordResponse { header: "header" }
    AuthUserGrantRoleResponse { header: "header" }
    AuthUserRevokeRoleResponse { header: "header" }
    AuthRoleAddResponse { header: "header" }
    AuthRoleDeleteResponse { header: "header" }
    AuthRoleGrantPermissionResponse { header: "header" }
    AuthRoleRevokePermissionResponse { header: "header" }
    HashKvResponse {
        header: "header", hash: "hash", compact_revision: "compact_revision",
        hash_revision: "hash_revision",
    }
    StatusResponse {
        header: "header", version: "version", db_size: "dbSize", leader: "leader",
        raft_index: "raftIndex", raft_term: "raftTerm", raft_applied_index: "raftAppliedIndex",
        errors: "errors", db_size_in_use: "dbSizeInUse", is_learner: "isLearner",
        storage_version: "storageVersion", db_size_quota: "dbSizeQuota",
        downgrade_info: "downgradeInfo",
    }
}

impl Json for LeaseStatus {
    fn write(&self, hex: bool, out: &mut String) {
        let mut object = Object::new(hex, out);
        object.put("id", &self.id);
        object.end();
    }

    const EMPTY_LIST: &'static str = "[]";
}

/// Wraps the response to one operation of a transaction, as in `{"Response":{"response_put":…}}`.
impl Json for ResponseOp {
    fn write(&self, hex: bool, out: &mut String) {
        out.push_str("{\"Response\":");
        let mut object = Object::new(hex, out);
        match self {
            Self::Range(answer) => object.put("response_range", answer),
            Self::Put(answer) => object.put("response_put", answer),
            Self::DeleteRange(answer) => object.put("response_delete_range", answer),
            Self::Txn(answer) => object.put("response_txn", answer),
            Self::Nothing => {}
        }
        object.end();
        out.push('}');
    }
}

/// Formats a response with the header's fields inlined. `rest` writes the remaining fields.
pub(super) fn flat(header: &ResponseHeader, rest: impl FnOnce(&mut Object<'_>)) -> String {
    let mut out = String::new();
    let mut object = Object::new(false, &mut out);
    object.put("cluster_id", &header.cluster_id);
    object.put("member_id", &header.member_id);
    object.put("revision", &header.revision);
    object.put("raft_term", &header.raft_term);
    rest(&mut object);
    object.end();
    out
}
