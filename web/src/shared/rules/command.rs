//! Formats the etcdctl commands that are equivalent to the user's actions.

use api::kv::{
    Compare, CompareResult, CompareTarget, KeyValue, RequestOp, TargetUnion, TxnRequest,
};

use crate::keys::rules::scope::Scope;
use crate::shared::rules::bytes;

/// The longest value that is written out in a command. A longer one is passed as a file.
const VALUE_CHARS_MAX: usize = 1000;

/// The command that lists keys.
pub fn list(scope: &Scope) -> String {
    let keys = match scope.prefix.as_str() {
        "" => "get \"\" --from-key".into(),
        prefix => format!("get {} --prefix", quote(prefix.as_bytes())),
    };
    format!("{keys} --keys-only{}", read_flags(scope.revision, scope.serializable))
}

/// The command that reads one key.
pub fn get(key: &[u8], revision: Option<i64>, serializable: bool) -> String {
    format!("get {}{}", quote(key), read_flags(revision, serializable))
}

fn read_flags(revision: Option<i64>, serializable: bool) -> String {
    let revision = revision.map_or_else(String::new, |revision| format!(" --rev={revision}"));
    revision + if serializable { " --consistency=s" } else { "" }
}

/// The command that puts a key.
pub fn put(kv: &KeyValue) -> String {
    let flag = if kv.lease != 0 { " --ignore-lease" } else { "" };
    match bytes::escape(&kv.value).len() > VALUE_CHARS_MAX {
        true => format!("put{flag} {} < FILE", quote(&kv.key)),
        false => format!("put{flag} {}", arguments(&[&kv.key, &kv.value])),
    }
}

/// The command that deletes a key, or all keys that start with it.
pub fn delete(key: &[u8], prefix: bool) -> String {
    format!("del {}{}", arguments(&[key]), if prefix { " --prefix" } else { "" })
}

/// The command that watches the keys with a prefix.
pub fn watch(prefix: &str, revision: i64) -> String {
    format!("watch {} --prefix --rev={revision}", quote(prefix.as_bytes()))
}

/// The command for a transaction, which etcdctl reads line by line.
pub fn txn(txn: &TxnRequest) -> String {
    let compares = txn.compare.iter().map(|compare| guard(compare) + "\n");
    let ops = |ops: &[RequestOp]| ops.iter().map(|op| operation(op) + "\n").collect::<String>();
    let (then, otherwise) = (ops(&txn.success), ops(&txn.failure));
    format!("txn <<'END'\n{}\n{then}\n{otherwise}\nEND", compares.collect::<String>())
}

fn guard(compare: &Compare) -> String {
    let target = match compare.target() {
        CompareTarget::Version => "ver",
        CompareTarget::Create => "create",
        CompareTarget::Mod => "mod",
        CompareTarget::Value => "val",
        CompareTarget::Lease => "lease",
    };
    let result = match compare.result() {
        CompareResult::Equal => "=",
        CompareResult::Greater => ">",
        CompareResult::Less => "<",
        CompareResult::NotEqual => "!=",
    };
    let operand = match compare.operand() {
        TargetUnion::Value(value) => bytes::escape(&value).replace('"', "\\\""),
        TargetUnion::Lease(lease) => format!("{lease:x}"),
        TargetUnion::Version(n) | TargetUnion::CreateRevision(n) | TargetUnion::ModRevision(n) => {
            n.to_string()
        }
    };
    let key = bytes::escape(&compare.key).replace('"', "\\\"");
    format!("{target}(\"{key}\") {result} \"{operand}\"")
}

fn operation(op: &RequestOp) -> String {
    let quote = |bytes: &[u8]| format!("\"{}\"", bytes::escape(bytes).replace('"', "\\\""));
    match op {
        RequestOp::Range(range) => format!("get {}", quote(&range.key)),
        RequestOp::Put(put) => format!("put {} {}", quote(&put.key), quote(&put.value)),
        RequestOp::DeleteRange(delete) => format!("del {}", quote(&delete.key)),
        RequestOp::Txn(_) | RequestOp::Nothing => String::new(),
    }
}

/// Quotes the positional arguments. Prepends `--` if any begins with a dash, so that it is not
/// parsed as a flag.
fn arguments(all: &[&[u8]]) -> String {
    let dash = if all.iter().any(|argument| argument.starts_with(b"-")) { "-- " } else { "" };
    dash.to_owned() + &all.iter().map(|bytes| quote(bytes)).collect::<Vec<_>>().join(" ")
}

/// One argument, quoted for a shell.
fn quote(bytes: &[u8]) -> String {
    let plain = |byte: &u8| byte.is_ascii_alphanumeric() || b"_./:@%+=,-".contains(byte);
    match std::str::from_utf8(bytes) {
        Ok(text) if !text.is_empty() && bytes.iter().all(plain) => text.into(),
        Ok(text) if bytes::value_text(bytes).is_some() && !text.contains('\'') => {
            format!("'{text}'")
        }
        _ => format!("$'{}'", bytes::escape(bytes).replace('\'', r"\'")),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn quoted_arguments_are_parsed_back_by_shells() {
        let kv = |key: &'static [u8], value: &'static [u8]| KeyValue {
            key: key.into(),
            value: value.into(),
            ..KeyValue::default()
        };
        assert_eq!(put(&kv(b"key1", b"value1")), "put key1 value1");
        assert_eq!(put(&kv(b"a b", b"-1")), "put -- 'a b' -1");
        assert_eq!(put(&kv(b"k", b"it's \xff")), r"put k $'it\'s \xff'");
        assert_eq!(put(&kv(b"k", b"")), "put k ''");
        assert_eq!(delete(b"app/", true), "del app/ --prefix");
        let scope = Scope::parse("", "7", true).expect("the scope is valid");
        assert_eq!(list(&scope), "get \"\" --from-key --keys-only --rev=7 --consistency=s");
    }

    #[test]
    fn a_transaction_is_formatted_for_etcdctl() {
        let seen = KeyValue { key: "k".into(), mod_revision: 7, version: 2, ..KeyValue::default() };
        let text = txn(&crate::keys::rules::basis::put(&seen, "a \"b\"".into(), None));
        let lines = ["txn <<'END'", "mod(\"k\") = \"7\"", "", "put \"k\" \"a \\\"b\\\"\"", ""];
        assert_eq!(text, [&lines[..], &["get \"k\"", "", "END"]].concat().join("\n"));
    }
}
