//! The machine-readable formats of each response: `fields` (`"Name" : value`), JSON and protobuf.

use api::Message as _;
use api::auth::*;
use api::cluster::*;
use api::kv::*;
use api::lease::*;
use api::maintenance::*;
use api::watch::{EventType, WatchResponse};

use super::json::{Json, flat};
use crate::go::{quoted, shown};

/// A response that can be printed in the machine-readable formats.
pub(crate) trait Answer {
    /// Formats the response as fields; `None` if etcdctl does not support that for this type.
    fn fields(&self, _hex: bool) -> Option<String> {
        None
    }

    fn json(&self, hex: bool) -> String;

    /// Encodes the response as protobuf; `None` if etcdctl does not support that for this type.
    fn protobuf(&self) -> Option<Vec<u8>>;
}

/// A builder for output in the `fields` format.
#[derive(Default)]
pub(crate) struct Fields {
    out: String,
    hex: bool,
}

impl Fields {
    pub(crate) fn new(hex: bool) -> Self {
        Self { hex, ..Self::default() }
    }

    pub(crate) fn end(self) -> String {
        self.out
    }

    pub(crate) fn put(&mut self, name: &str, value: impl std::fmt::Display) {
        self.out += &format!("\"{name}\" : {}\n", shown(&value.to_string()));
    }

    pub(crate) fn quoted(&mut self, name: &str, value: impl AsRef<[u8]>) {
        self.put(name, quoted(value.as_ref()));
    }

    pub(crate) fn line(&mut self) {
        self.out.push('\n');
    }

    fn id(&mut self, name: &str, id: u64) {
        match self.hex {
            true => self.put(name, format_args!("{id:x}")),
            false => self.put(name, id),
        }
    }

    fn lease(&mut self, name: &str, id: i64) {
        match self.hex {
            true => self.put(name, format_args!("{id:016x}")),
            false => self.put(name, id),
        }
    }

    pub(crate) fn header(&mut self, header: &ResponseHeader) {
        self.id("ClusterID", header.cluster_id);
        self.id("MemberID", header.member_id);
        if header.revision > 0 {
            self.put("Revision", header.revision);
        }
        self.put("RaftTerm", header.raft_term);
    }

    fn pair(&mut self, prefix: &str, pair: &KeyValue) {
        self.quoted(&format!("{prefix}Key"), &pair.key);
        self.put(&format!("{prefix}CreateRevision"), pair.create_revision);
        self.put(&format!("{prefix}ModRevision"), pair.mod_revision);
        self.put(&format!("{prefix}Version"), pair.version);
        self.quoted(&format!("{prefix}Value"), &pair.value);
        self.lease(&format!("{prefix}Lease"), pair.lease);
    }

    fn range_response(&mut self, answer: &RangeResponse) {
        self.header(&answer.header);
        answer.kvs.iter().for_each(|pair| self.pair("", pair));
        self.put("More", answer.more);
        self.put("Count", answer.count);
    }

    fn put_response(&mut self, answer: &PutResponse) {
        self.header(&answer.header);
        answer.prev_kv.iter().for_each(|pair| self.pair("Prev", pair));
    }

    fn delete_response(&mut self, answer: &DeleteRangeResponse) {
        self.header(&answer.header);
        self.put("Deleted", answer.deleted);
        answer.prev_kvs.iter().for_each(|pair| self.pair("Prev", pair));
    }
}

/// Implements [`Answer`] for each type. The optional block writes its `fields` format.
macro_rules! answers {
    ($($answer:ident $(($fields:ident, $response:ident) $body:block)?)*) => {$(
        impl Answer for $answer {
            $(fn fields(&self, hex: bool) -> Option<String> {
                let ($response, mut $fields) = (self, Fields::new(hex));
                $body
                Some($fields.end())
            })?

            fn json(&self, hex: bool) -> String {
                let mut out = String::new();
                // As in etcdctl, `--hex` affects JSON only for the `member` commands.
                Json::write(self, hex && stringify!($answer).starts_with("Member"), &mut out);
                out
            }

            fn protobuf(&self) -> Option<Vec<u8>> {
                let all = self.encode_to_vec();
                // Strip an empty header (protobuf tag 1, length 0), which etcdctl omits.
                Some(all.strip_prefix(&[0x0a, 0]).unwrap_or(&all).to_vec())
            }
        }
    )*};
}

answers! {
    RangeResponse(fields, response) { fields.range_response(response); }
    PutResponse(fields, response) { fields.put_response(response); }
    DeleteRangeResponse(fields, response) { fields.delete_response(response); }
    TxnResponse(fields, response) {
        fields.header(&response.header);
        fields.put("Succeeded", response.succeeded);
        for answer in &response.responses {
            match answer {
                ResponseOp::Range(answer) => fields.range_response(answer),
                ResponseOp::Put(answer) => fields.put_response(answer),
                ResponseOp::DeleteRange(answer) => fields.delete_response(answer),
                // These do not occur, because the `txn` command cannot send nested transactions.
                ResponseOp::Txn(_) | ResponseOp::Nothing => {}
            }
        }
    }
    MemberListResponse(fields, response) {
        fields.header(&response.header);
        for member in &response.members {
            fields.id("ID", member.id);
            fields.quoted("Name", &member.name);
            member.peer_urls.iter().for_each(|url| fields.quoted("PeerURL", url));
            member.client_urls.iter().for_each(|url| fields.quoted("ClientURL", url));
            fields.put("IsLearner", member.is_learner);
            fields.line();
        }
    }
    MemberAddResponse
    MemberRemoveResponse
    MemberUpdateResponse
    MemberPromoteResponse
    AlarmResponse(fields, response) {
        fields.header(&response.header);
        for alarm in &response.alarms {
            fields.id("MemberID", alarm.member_id);
            fields.put("AlarmType", alarm.alarm().name());
            fields.line();
        }
    }
    MoveLeaderResponse
    DowngradeResponse
    AuthStatusResponse
    AuthUserGetResponse
    AuthUserListResponse
    AuthRoleGetResponse(fields, response) {
        fields.header(&response.header);
        for perm in &response.perm {
            let perm_name = match perm.perm_type() {
                PermissionType::Read => "READ",
                PermissionType::Write => "WRITE",
                PermissionType::ReadWrite => "READWRITE",
            };
            fields.put("PermType", format_args!(" {perm_name}"));
            fields.quoted("Key", &perm.key);
            fields.quoted("RangeEnd", &perm.range_end);
        }
    }
    AuthRoleListResponse(fields, response) {
        fields.header(&response.header);
        let roles = response.roles.iter().map(|role| format!(" {}", quoted(role.as_bytes())));
        fields.out += &format!("\"Roles\" :{}\n", roles.collect::<String>());
    }
    AuthUserAddResponse(fields, response) { fields.header(&response.header); }
    AuthUserDeleteResponse(fields, response) { fields.header(&response.header); }
    AuthUserChangePasswordResponse(fields, response) { fields.header(&response.header); }
    AuthUserGrantRoleResponse(fields, response) { fields.header(&response.header); }
    AuthUserRevokeRoleResponse(fields, response) { fields.header(&response.header); }
    AuthRoleAddResponse(fields, response) { fields.header(&response.header); }
    AuthRoleDeleteResponse(fields, response) { fields.header(&response.header); }
    AuthRoleGrantPermissionResponse(fields, response) { fields.header(&response.header); }
    AuthRoleRevokePermissionResponse(fields, response) { fields.header(&response.header); }
}

/// Implements [`Answer`] for lease responses, from a block for `fields` and a list of JSON keys.
/// etcdctl's protobuf output contains only their header.
macro_rules! leases {
    ($(
        $answer:ident($fields:ident, $response:ident) $body:block
        { $($name:literal: $field:ident),* }
    )*) => {$(
        impl Answer for $answer {
            fn fields(&self, hex: bool) -> Option<String> {
                let ($response, mut $fields) = (self, Fields::new(hex));
                $fields.header(&self.header);
                $body
                Some($fields.end())
            }

            fn json(&self, _: bool) -> String {
                flat(&self.header, |object| {
                    $(object.put_always($name, &self.$field);)*
                })
            }

            fn protobuf(&self) -> Option<Vec<u8>> {
                Some(self.header.encode_to_vec())
            }
        }
    )*};
}

leases! {
    LeaseGrantResponse(fields, response) {
        fields.lease("ID", response.id);
        fields.put("TTL", response.ttl);
    } { "ID": id, "TTL": ttl, "Error": error }
    LeaseKeepAliveResponse(fields, response) {
        fields.lease("ID", response.id);
        fields.put("TTL", response.ttl);
    } { "ID": id, "TTL": ttl }
    LeaseTimeToLiveResponse(fields, response) {
        fields.lease("ID", response.id);
        fields.put("TTL", response.ttl);
        fields.put("GrantedTTL", response.granted_ttl);
        response.keys.iter().for_each(|key| fields.quoted("Key", key));
    } { "id": id, "ttl": ttl, "granted-ttl": granted_ttl, "keys": keys }
    LeaseLeasesResponse(fields, response) {
        response.leases.iter().for_each(|lease| fields.lease("ID", lease.id));
    } { "leases": leases }
}

/// etcdctl does not support protobuf output for this answer.
impl Answer for LeaseRevokeResponse {
    fn fields(&self, hex: bool) -> Option<String> {
        let mut fields = Fields::new(hex);
        fields.header(&self.header);
        Some(fields.end())
    }

    fn json(&self, _: bool) -> String {
        let mut out = String::new();
        self.write(false, &mut out);
        out
    }

    fn protobuf(&self) -> Option<Vec<u8>> {
        None
    }
}

impl Answer for WatchResponse {
    fn fields(&self, hex: bool) -> Option<String> {
        let mut fields = Fields::new(hex);
        fields.header(&self.header);
        for event in &self.events {
            fields.put("Type", event_type_name(event.kind()));
            event.prev_kv.iter().for_each(|pair| fields.pair("Prev", pair));
            fields.pair("", &event.kv);
        }
        Some(fields.end())
    }

    fn json(&self, _: bool) -> String {
        let mut out = String::new();
        let mut object = super::Object::new(false, &mut out);
        object.put_always("Header", &self.header);
        object.put_always("Events", &self.events);
        object.put_always("CompactRevision", &self.compact_revision);
        object.put_always("Canceled", &self.canceled);
        object.put_always("Created", &self.created);
        object.put_always("CancelReason", "");
        object.end();
        out
    }

    fn protobuf(&self) -> Option<Vec<u8>> {
        let Self { header, events, compact_revision, canceled, created, .. } = self.clone();
        let shown = Self { header, events, compact_revision, canceled, created, ..Self::default() };
        Some(shown.encode_to_vec())
    }
}

/// etcd's name for a kind of event.
pub(crate) fn event_type_name(kind: EventType) -> &'static str {
    match kind {
        EventType::Put => "PUT",
        EventType::Delete => "DELETE",
    }
}
