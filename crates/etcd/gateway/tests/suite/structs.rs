//! Compares the two definitions of every message and enum: its type in `api`, by which members
//! encode it, and its `.proto` file, by which the gateway translates JSON. A field that only one of
//! them has is dropped without an error.
//!
//! Both are read from the sources, so a new message is compared without an entry in any list.

use std::collections::{BTreeMap, BTreeSet};
use std::error::Error;
use std::fs;
use std::path::Path;

use api::Message as _;
use api::kv::{Compare, RequestOp, TxnRequest};
use protox::prost_reflect::{DescriptorPool, FieldDescriptor, Kind};

const PROTO: &str = "../grpc/proto";
/// The file that exports the modules of `api` with the messages of gRPC.
const EXPORTS: &str = "../grpc/src/lib.rs";
const API: &str = "../../member/api/src";

/// The types in those modules that no gRPC call has.
const INTERNAL: &[&str] =
    &["FollowRequest", "FollowResponse", "OutOfBand", "Role", "RowSlice", "User"];

/// The fields that only a member or its host sets, and which JSON therefore must not have.
const INTERNAL_FIELDS: &[(&str, &str)] = &[
    ("AuthenticateRequest", "string hashed_password = 3"),
    ("AuthenticateRequest", "string simple_token = 4"),
    ("LeaseGrantRequest", "bool ends_with_keys = 100"),
    ("MemberAddRequest", "uint32 max_learners = 101"),
];

/// The names in `.proto` files that are others in Rust, apart from capitals and underscores.
const RENAMED: &[(&str, &str)] = &[
    ("authpb.Permission.Type", "PermissionType"),
    ("mvccpb.Event.type", "kind"),
    ("etcdserverpb.RequestOp.request_range", "Range"),
    ("etcdserverpb.RequestOp.request_put", "Put"),
    ("etcdserverpb.RequestOp.request_delete_range", "DeleteRange"),
    ("etcdserverpb.RequestOp.request_txn", "Txn"),
    ("etcdserverpb.ResponseOp.response_range", "Range"),
    ("etcdserverpb.ResponseOp.response_put", "Put"),
    ("etcdserverpb.ResponseOp.response_delete_range", "DeleteRange"),
    ("etcdserverpb.ResponseOp.response_txn", "Txn"),
    ("etcdserverpb.WatchRequest.create_request", "Create"),
    ("etcdserverpb.WatchRequest.cancel_request", "Cancel"),
    ("etcdserverpb.WatchRequest.progress_request", "Progress"),
];

/// For each message its fields, such as `repeated member members = 2`, and for each enum its
/// values, such as `put = 0`. All names are [`plain`].
type Definitions = BTreeMap<String, BTreeSet<String>>;

#[test]
fn every_message_has_the_same_fields_in_rust_and_in_its_proto_file() -> Result<(), Box<dyn Error>> {
    let (mut rust, proto) = (rust_definitions()?, proto_definitions()?);
    for name in INTERNAL {
        assert!(rust.remove(&plain(name)).is_some(), "INTERNAL has {name}, which does not exist");
    }
    for (name, field) in INTERNAL_FIELDS {
        let exists = rust.get_mut(&plain(name)).is_some_and(|fields| fields.remove(&plain(field)));
        assert!(exists, "INTERNAL_FIELDS has {name}: {field}, which does not exist");
    }
    let differences = [only_in("Rust", &rust, &proto), only_in(".proto", &proto, &rust)].concat();
    assert!(differences.is_empty(), "{differences:#?}");
    Ok(())
}

/// `TxnRequest` encodes itself, so [`parse_struct`] has to assume the numbers of its fields.
#[test]
fn the_fields_of_a_txn_are_numbered_in_order() {
    let txn = TxnRequest {
        compare: vec![Compare::default()],
        success: vec![RequestOp::Nothing; 2],
        failure: vec![RequestOp::Nothing; 3],
    };
    let numbers: Vec<u8> = txn.encode_to_vec().chunks(2).map(|field| field[0] >> 3).collect();
    assert_eq!(numbers, [1, 2, 2, 3, 3, 3]);
}

fn only_in(side: &str, these: &Definitions, others: &Definitions) -> Vec<String> {
    let of_type = |(name, fields): (&String, &BTreeSet<String>)| match others.get(name) {
        None => vec![format!("only in {side}: {name}")],
        Some(other) => fields
            .difference(other)
            .map(|field| format!("only in {side}: {name}: {field}"))
            .collect(),
    };
    these.iter().flat_map(of_type).collect()
}

/// A name in lower case and without underscores, in which the styles of both languages agree.
fn plain(name: &str) -> String {
    name.replace('_', "").to_lowercase()
}

fn proto_definitions() -> Result<Definitions, Box<dyn Error>> {
    let mut files = Vec::new();
    for dir in fs::read_dir(PROTO)? {
        for file in fs::read_dir(dir?.path())? {
            files.push(file?.path().strip_prefix(PROTO)?.to_owned());
        }
    }
    let pool = DescriptorPool::from_file_descriptor_set(protox::compile(files, [PROTO])?)?;
    let messages = pool.all_messages().map(|message| {
        (
            rust_name(message.full_name()),
            message.fields().map(|field| proto_field(&field)).collect(),
        )
    });
    let enums = pool.all_enums().map(|enumeration| {
        let values = enumeration.values();
        let values = values.map(|value| format!("{} = {}", plain(value.name()), value.number()));
        (rust_name(enumeration.full_name()), values.collect())
    });
    let mut definitions = Definitions::new();
    for (name, fields) in messages.chain(enums) {
        assert!(definitions.insert(name.clone(), fields).is_none(), "{name} is defined twice");
    }
    Ok(definitions)
}

fn rust_name(full_name: &str) -> String {
    let renamed = RENAMED.iter().find(|(name, _)| *name == full_name).map(|(_, name)| *name);
    plain(renamed.or_else(|| full_name.rsplit('.').next()).expect("a name has a last part"))
}

fn proto_field(field: &FieldDescriptor) -> String {
    let label = match field.containing_oneof() {
        Some(oneof) if oneof.is_synthetic() => "optional ",
        Some(_) => "oneof ",
        None if field.is_list() => "repeated ",
        None => "",
    };
    let kind = match field.kind() {
        Kind::Message(message) => rust_name(message.full_name()),
        Kind::Enum(enumeration) => rust_name(enumeration.full_name()),
        scalar => plain(&format!("{scalar:?}")),
    };
    format!("{label}{kind} {} = {}", rust_name(field.full_name()), field.number())
}

fn rust_definitions() -> Result<Definitions, Box<dyn Error>> {
    let exports = fs::read_to_string(EXPORTS)?;
    let modules = exports.split("pub use api::").skip(1).map(|path| words(path)[0]);
    let mut definitions = Definitions::new();
    for module in modules.collect::<BTreeSet<_>>() {
        let source = fs::read_to_string(Path::new(API).join(format!("{module}.rs")))?;
        let lines = source.lines().map(str::trim_end);
        let lines: Vec<_> = lines.filter(|line| !line.trim_start().starts_with("//")).collect();
        // An item ends with a brace in the first column, or at an empty line.
        let items: Vec<_> = lines.split_inclusive(|line| *line == "}" || line.is_empty()).collect();
        for (name, fields) in items.iter().flat_map(|item| parse_item(item, &items)) {
            assert!(definitions.insert(plain(name), fields).is_none(), "{name} is defined twice");
        }
    }
    Ok(definitions)
}

/// The messages and enums that an item of a module defines.
fn parse_item<'a>(item: &[&'a str], module: &[&[&str]]) -> Vec<(&'a str, BTreeSet<String>)> {
    let Some(start) = item.iter().position(|line| !line.starts_with("#[")) else {
        return Vec::new();
    };
    let derives = |name| item[..start].iter().any(|line| words(line).contains(&name));
    let body = &item[start + 1..];
    let rows = || body.iter().map(|line| words(line)).filter(|row| !row.is_empty());
    match words(item[start])[..] {
        ["pub", "struct", name] if derives("Message") || name == "TxnRequest" => {
            vec![(name, parse_struct(body, module))]
        }
        ["pub", "enum", name] if derives("Enumeration") => {
            let values = rows().map(|row| format!("{} = {}", plain(row[0]), row[1]));
            vec![(name, values.collect())]
        }
        ["one_of"] => {
            let field =
                |row: Vec<_>| format!("oneof {} {} = {}", plain(row[1]), plain(row[0]), row[2]);
            vec![(words(body[0])[0], rows().skip(1).map(field).collect())]
        }
        [name @ ("empty" | "headers")] => {
            let head = format!("macro_rules! {name} {{");
            let definition = module.iter().find(|item| item.first() == Some(&&*head));
            let fields = parse_attributes(definition.expect("the macro is in its module"), module);
            rows().map(|row| (row[0], fields.clone())).collect()
        }
        _ => {
            assert!(!derives("Message"), "this test cannot read {}", item[start]);
            Vec::new()
        }
    }
}

/// The fields of a struct. One without attributes has lists of messages, numbered in order.
fn parse_struct(body: &[&str], module: &[&[&str]]) -> BTreeSet<String> {
    if body.iter().any(|line| line.contains("#[prost(")) {
        return parse_attributes(body, module);
    }
    let rows = body.iter().map(|line| words(line)).filter(|row| !row.is_empty());
    let field = |(row, number): (Vec<&str>, u32)| match row[..] {
        ["pub", name, "Vec", kind] => {
            format!("repeated {} {} = {number}", plain(kind), plain(name))
        }
        _ => panic!("this test cannot read the field {row:?}"),
    };
    rows.zip(1..).map(field).collect()
}

/// The fields that have an attribute `#[prost(…)]` in these lines.
fn parse_attributes(lines: &[&str], module: &[&[&str]]) -> BTreeSet<String> {
    let mut fields = BTreeSet::new();
    for pair in lines.windows(2).filter(|pair| pair[0].contains("#[prost(")) {
        let (attribute, mut declaration) = (words(pair[0]), words(pair[1]));
        declaration.retain(|word| *word != "pub");
        let kind = match attribute[1] {
            "oneof" => {
                fields.extend(parse_oneof(attribute[2], &attribute[4..], module));
                continue;
            }
            "message" => declaration[declaration.len() - 1],
            "enumeration" => attribute[2],
            scalar => scalar,
        };
        // A message is always optional in a `.proto` file.
        let label = match attribute[attribute.len() - 3] {
            "repeated" => "repeated ",
            "optional" if attribute[1] != "message" => "optional ",
            _ => "",
        };
        let number = attribute[attribute.len() - 1];
        fields.insert(format!("{label}{} {} = {number}", plain(kind), plain(declaration[0])));
    }
    fields
}

/// The variants of a `oneof`. prost decodes only those whose numbers the struct lists, too.
fn parse_oneof(name: &str, numbers: &[&str], module: &[&[&str]]) -> Vec<String> {
    let head = format!("pub enum {name} {{");
    let definition = module.iter().find(|item| item.contains(&&*head));
    let variants = parse_attributes(definition.expect("the oneof is in its module"), module);
    let is_listed = |variant: &String| numbers.iter().any(|n| variant.ends_with(&format!(" {n}")));
    assert!(
        variants.len() == numbers.len() && variants.iter().all(is_listed),
        "the tags of {name}"
    );
    variants.iter().map(|variant| format!("oneof {variant}")).collect()
}

/// The identifiers and numbers in a line.
fn words(line: &str) -> Vec<&str> {
    let words = line.split(|letter: char| !letter.is_alphanumeric() && letter != '_');
    words.filter(|word| !word.is_empty()).collect()
}
