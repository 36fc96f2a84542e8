//! Generates the table of calls and messages from etcd's `.proto` files, and compares it with the
//! checked-in table.

use std::collections::BTreeMap;
use std::error::Error;
use std::fmt::Write;
use std::path::Path;

use protox::prost_reflect::{
    Cardinality, DescriptorPool, EnumDescriptor, FieldDescriptor, Kind, MessageDescriptor,
    MethodDescriptor,
};

const PROTO: &str = "../grpc/proto";

/// The gateway path and the gRPC method of every call.
const PATHS: &[(&str, &str)] = &[
    ("/v3/kv/range", "etcdserverpb.KV/Range"),
    ("/v3/kv/put", "etcdserverpb.KV/Put"),
    ("/v3/kv/deleterange", "etcdserverpb.KV/DeleteRange"),
    ("/v3/kv/txn", "etcdserverpb.KV/Txn"),
    ("/v3/kv/compaction", "etcdserverpb.KV/Compact"),
    ("/v3/watch", "etcdserverpb.Watch/Watch"),
    ("/v3/lease/grant", "etcdserverpb.Lease/LeaseGrant"),
    ("/v3/lease/revoke", "etcdserverpb.Lease/LeaseRevoke"),
    ("/v3/kv/lease/revoke", "etcdserverpb.Lease/LeaseRevoke"),
    ("/v3/lease/keepalive", "etcdserverpb.Lease/LeaseKeepAlive"),
    ("/v3/lease/timetolive", "etcdserverpb.Lease/LeaseTimeToLive"),
    ("/v3/kv/lease/timetolive", "etcdserverpb.Lease/LeaseTimeToLive"),
    ("/v3/lease/leases", "etcdserverpb.Lease/LeaseLeases"),
    ("/v3/kv/lease/leases", "etcdserverpb.Lease/LeaseLeases"),
    ("/v3/cluster/member/add", "etcdserverpb.Cluster/MemberAdd"),
    ("/v3/cluster/member/remove", "etcdserverpb.Cluster/MemberRemove"),
    ("/v3/cluster/member/update", "etcdserverpb.Cluster/MemberUpdate"),
    ("/v3/cluster/member/list", "etcdserverpb.Cluster/MemberList"),
    ("/v3/cluster/member/promote", "etcdserverpb.Cluster/MemberPromote"),
    ("/v3/maintenance/alarm", "etcdserverpb.Maintenance/Alarm"),
    ("/v3/maintenance/status", "etcdserverpb.Maintenance/Status"),
    ("/v3/maintenance/defragment", "etcdserverpb.Maintenance/Defragment"),
    ("/v3/maintenance/hash", "etcdserverpb.Maintenance/Hash"),
    ("/v3/maintenance/hashkv", "etcdserverpb.Maintenance/HashKV"),
    ("/v3/maintenance/snapshot", "etcdserverpb.Maintenance/Snapshot"),
    ("/v3/maintenance/transfer-leadership", "etcdserverpb.Maintenance/MoveLeader"),
    ("/v3/maintenance/downgrade", "etcdserverpb.Maintenance/Downgrade"),
    ("/v3/auth/enable", "etcdserverpb.Auth/AuthEnable"),
    ("/v3/auth/disable", "etcdserverpb.Auth/AuthDisable"),
    ("/v3/auth/status", "etcdserverpb.Auth/AuthStatus"),
    ("/v3/auth/authenticate", "etcdserverpb.Auth/Authenticate"),
    ("/v3/auth/user/add", "etcdserverpb.Auth/UserAdd"),
    ("/v3/auth/user/get", "etcdserverpb.Auth/UserGet"),
    ("/v3/auth/user/list", "etcdserverpb.Auth/UserList"),
    ("/v3/auth/user/delete", "etcdserverpb.Auth/UserDelete"),
    ("/v3/auth/user/changepw", "etcdserverpb.Auth/UserChangePassword"),
    ("/v3/auth/user/grant", "etcdserverpb.Auth/UserGrantRole"),
    ("/v3/auth/user/revoke", "etcdserverpb.Auth/UserRevokeRole"),
    ("/v3/auth/role/add", "etcdserverpb.Auth/RoleAdd"),
    ("/v3/auth/role/get", "etcdserverpb.Auth/RoleGet"),
    ("/v3/auth/role/list", "etcdserverpb.Auth/RoleList"),
    ("/v3/auth/role/delete", "etcdserverpb.Auth/RoleDelete"),
    ("/v3/auth/role/grant", "etcdserverpb.Auth/RoleGrantPermission"),
    ("/v3/auth/role/revoke", "etcdserverpb.Auth/RoleRevokePermission"),
    ("/v3/lock/lock", "v3lockpb.Lock/Lock"),
    ("/v3/lock/unlock", "v3lockpb.Lock/Unlock"),
    ("/v3/election/campaign", "v3electionpb.Election/Campaign"),
    ("/v3/election/proclaim", "v3electionpb.Election/Proclaim"),
    ("/v3/election/leader", "v3electionpb.Election/Leader"),
    ("/v3/election/observe", "v3electionpb.Election/Observe"),
    ("/v3/election/resign", "v3electionpb.Election/Resign"),
];

/// Calls without a path in etcd's gateway.
const WITHOUT_PATH: &[&str] = &["etcdserverpb.KV/RangeStream"];

/// The checked-in table, which spares the crate's build a protobuf parser.
const TABLE: &str = "src/definitions.in";

#[test]
fn the_table_matches_etcds_definitions() -> Result<(), Box<dyn Error>> {
    let files: Result<Vec<_>, _> = std::fs::read_dir(Path::new(PROTO).join("etcd"))?
        .map(|file| file.map(|file| Path::new("etcd").join(file.file_name())))
        .collect();
    let mut files = files?;
    files.sort();
    let pool = DescriptorPool::from_file_descriptor_set(protox::compile(files, [PROTO])?)?;
    let table = Table::new(&pool).generate(&pool)?;
    if std::env::var_os("UPDATE_GOLDENFILES").is_some() {
        std::fs::write(TABLE, &table)?;
    }
    let saved = std::fs::read_to_string(TABLE)?;
    assert!(saved == table, "{TABLE} is out of date: UPDATE_GOLDENFILES=1 regenerates it");
    Ok(())
}

/// The messages and enums that the calls use, by name. Each becomes a `static`.
#[derive(Default)]
struct Table {
    messages: BTreeMap<String, MessageDescriptor>,
    enumerations: BTreeMap<String, EnumDescriptor>,
}

impl Table {
    fn new(pool: &DescriptorPool) -> Self {
        let mut table = Self::default();
        for method in methods(pool).filter(|m| !WITHOUT_PATH.contains(&name_of(m).as_str())) {
            table.add(method.input());
            table.add(method.output());
        }
        table
    }

    fn add(&mut self, message: MessageDescriptor) {
        if self.messages.insert(constant(message.full_name()), message.clone()).is_some() {
            return;
        }
        for field in message.fields() {
            match field.kind() {
                Kind::Message(inner) => self.add(inner),
                Kind::Enum(inner) => {
                    self.enumerations.insert(constant(inner.full_name()), inner);
                }
                _ => {}
            }
        }
    }

    fn generate(&self, pool: &DescriptorPool) -> Result<String, Box<dyn Error>> {
        let mut text = String::new();
        for (name, enumeration) in &self.enumerations {
            let values: Vec<_> =
                enumeration.values().map(|v| (v.name().to_owned(), v.number())).collect();
            writeln!(text, "static {name}: &[(&str, i32)] = &{values:?};")?;
        }
        for (name, message) in &self.messages {
            writeln!(text, "static {name}: Message = Message {{ fields: &[")?;
            let fields: Vec<_> = message.fields().collect();
            fields
                .iter()
                .try_for_each(|field| writeln!(text, "    {},", field_literal(field, &fields)))?;
            writeln!(text, "] }};")?;
        }
        writeln!(text, "static CALLS: &[Call] = &[")?;
        let mut unmapped: BTreeMap<_, _> = methods(pool).map(|m| (name_of(&m), m)).collect();
        for (path, name) in PATHS {
            let method = unmapped.get(*name).ok_or_else(|| format!("there is no {name}"))?;
            writeln!(
                text,
                "    Call {{ path: {path:?}, method: {:?}, request: &{}, response: &{}, \
                 is_client_streaming: {}, is_server_streaming: {} }},",
                format!("/{name}"),
                constant(method.input().full_name()),
                constant(method.output().full_name()),
                method.is_client_streaming(),
                method.is_server_streaming(),
            )?;
        }
        writeln!(text, "];")?;
        unmapped.retain(|name, _| {
            !WITHOUT_PATH.contains(&name.as_str()) && !PATHS.iter().any(|(_, path)| path == name)
        });
        match unmapped.keys().next() {
            Some(name) => Err(format!("{name} has no path").into()),
            None => Ok(text),
        }
    }
}

fn methods(pool: &DescriptorPool) -> impl Iterator<Item = MethodDescriptor> {
    pool.services().flat_map(|service| service.methods().collect::<Vec<_>>())
}

/// The full name of a method, such as `etcdserverpb.KV/Put`.
fn name_of(method: &MethodDescriptor) -> String {
    format!("{}/{}", method.parent_service().full_name(), method.name())
}

/// The name of a constant: `etcdserverpb.PutRequest` becomes `ETCDSERVERPB_PUTREQUEST`.
fn constant(name: &str) -> String {
    name.replace('.', "_").to_uppercase()
}

fn field_literal(field: &FieldDescriptor, all: &[FieldDescriptor]) -> String {
    let kind = match field.kind() {
        Kind::Message(message) => format!("Message(&{})", constant(message.full_name())),
        Kind::Enum(enumeration) => format!("Enum({})", constant(enumeration.full_name())),
        Kind::Bool => "Bool".into(),
        Kind::Int64 => "Int64".into(),
        Kind::Uint32 => "Uint32".into(),
        Kind::Uint64 => "Uint64".into(),
        Kind::String => "String".into(),
        Kind::Bytes => "Bytes".into(),
        other => panic!("{} has the unsupported type {other:?}", field.full_name()),
    };
    // The field conflicts with itself, and with the other fields of its `oneof`.
    let is_conflicting = |other: &FieldDescriptor| {
        other == field
            || field.containing_oneof().is_some_and(|of| other.containing_oneof() == Some(of))
    };
    let conflicts =
        all.iter().rev().fold(0_u32, |bits, other| bits << 1 | u32::from(is_conflicting(other)));
    assert!(all.len() <= 32, "more fields than bits: {}", field.full_name());
    format!(
        "Field {{ number: {}, name: {:?}, kind: Kind::{kind}, is_list: {}, \
         conflicts: {conflicts} }}",
        field.number(),
        field.name(),
        field.cardinality() == Cardinality::Repeated,
    )
}
