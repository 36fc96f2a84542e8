//! Formats the etcdctl commands that are equivalent to the user's actions.

use api::kv::{
    Compare, CompareResult, CompareTarget, KeyValue, RequestOp, TargetUnion, TxnRequest,
};

use crate::keys::rules::scope::Scope;
use crate::shared::rules::bytes;

/// The longest value that is written out in a command. A longer one is passed as a file.
const VALUE_CHARS_MAX: usize = 1000;

/// A command with its flags and its positional arguments.
struct Call<'a> {
    name: &'static str,
    flags: Vec<String>,
    arguments: Vec<&'a [u8]>,
}

/// The command that lists keys.
pub fn list(scope: &Scope) -> String {
    let range = if scope.prefix.is_empty() { "--from-key" } else { "--prefix" };
    let mut flags = vec![range.into(), "--keys-only".into()];
    flags.extend(read_flags(scope.revision, scope.serializable));
    Call { name: "get", flags, arguments: vec![scope.prefix.as_bytes()] }.for_shell()
}

/// The command that reads one key.
pub fn get(key: &[u8], revision: Option<i64>, serializable: bool) -> String {
    Call { name: "get", flags: read_flags(revision, serializable), arguments: vec![key] }
        .for_shell()
}

fn read_flags(revision: Option<i64>, serializable: bool) -> Vec<String> {
    let revision = revision.map(|revision| format!("--rev={revision}"));
    revision.into_iter().chain(serializable.then(|| "--consistency=s".into())).collect()
}

/// The command that puts a key, with its lease.
pub fn put(kv: &KeyValue) -> String {
    let (name, flags) = ("put", Vec::from_iter(lease_flag(kv.lease)));
    match bytes::escape(&kv.value).len() > VALUE_CHARS_MAX && !kv.key.contains(&0) {
        true => Call { name, flags, arguments: vec![&kv.key] }.for_shell() + " < FILE",
        false => Call { name, flags, arguments: vec![&kv.key, &kv.value] }.for_shell(),
    }
}

fn lease_flag(lease: i64) -> Option<String> {
    let sign = if lease < 0 { "-" } else { "" };
    (lease != 0).then(|| format!("--lease={sign}{:x}", lease.unsigned_abs()))
}

/// The command that deletes a key, or all keys that start with it.
pub fn delete(key: &[u8], prefix: bool) -> String {
    let flags = Vec::from_iter(prefix.then(|| "--prefix".into()));
    Call { name: "del", flags, arguments: vec![key] }.for_shell()
}

/// The command for a transaction, which etcdctl reads line by line.
pub fn txn(txn: &TxnRequest) -> String {
    let compares = txn.compare.iter().map(|compare| guard(compare) + "\n");
    let ops = |ops: &[RequestOp]| ops.iter().filter_map(operation).collect::<String>();
    txn_of_lines(&compares.collect::<String>(), &ops(&txn.success), &ops(&txn.failure))
}

fn txn_of_lines(compares: &str, then: &str, otherwise: &str) -> String {
    format!("txn <<'END'\n{compares}\n{then}\n{otherwise}\nEND")
}

impl Call<'_> {
    fn for_shell(&self) -> String {
        // A shell ends an argument at a zero byte, which only a transaction can have.
        match self.arguments.iter().any(|argument| argument.contains(&0)) {
            true => txn_of_lines("", &self.for_txn(), ""),
            false => self.words(quote),
        }
    }

    fn for_txn(&self) -> String {
        self.words(quote_for_txn) + "\n"
    }

    /// Joins the words. An argument that begins with a dash would be taken for a flag, unless it
    /// follows `--`. No flag can follow that.
    fn words(&self, quote: fn(&[u8]) -> String) -> String {
        let has_dash = self.arguments.iter().any(|argument| argument.starts_with(b"-"));
        let arguments: String = self.arguments.iter().map(|it| format!(" {}", quote(it))).collect();
        let flags: String = self.flags.iter().map(|flag| format!(" {flag}")).collect();
        match has_dash {
            true => format!("{}{flags} --{arguments}", self.name),
            false => format!("{}{arguments}{flags}", self.name),
        }
    }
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

/// The line of an operation in a transaction.
fn operation(op: &RequestOp) -> Option<String> {
    let (name, flags, arguments) = match op {
        RequestOp::Range(range) => ("get", None, vec![&*range.key]),
        RequestOp::Put(put) => {
            let keep = put.ignore_lease.then(|| "--ignore-lease".into());
            ("put", lease_flag(put.lease).or(keep), vec![&*put.key, &*put.value])
        }
        RequestOp::DeleteRange(delete) => ("del", None, vec![&*delete.key]),
        RequestOp::Txn(_) | RequestOp::Nothing => return None,
    };
    Some(Call { name, flags: Vec::from_iter(flags), arguments }.for_txn())
}

/// One argument in a transaction, quoted as in Go.
fn quote_for_txn(bytes: &[u8]) -> String {
    format!("\"{}\"", bytes::escape(bytes).replace('"', "\\\""))
}

/// One argument, quoted for a shell, in one line.
fn quote(bytes: &[u8]) -> String {
    let plain = |byte: &u8| byte.is_ascii_alphanumeric() || b"_./:@%+=,-".contains(byte);
    match std::str::from_utf8(bytes) {
        Ok(text) if !text.is_empty() && bytes.iter().all(plain) => text.into(),
        Ok(text) if bytes::key_text(bytes).is_some() && !text.contains('\'') => {
            format!("'{text}'")
        }
        _ => format!("$'{}'", bytes::escape(bytes).replace('\'', r"\'")),
    }
}

#[cfg(test)]
mod tests {
    use api::kv::{PutRequest, RangeRequest};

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
        assert_eq!(list(&scope), "get '' --from-key --keys-only --rev=7 --consistency=s");
    }

    #[test]
    fn no_key_is_taken_for_a_flag_and_no_flag_for_a_key() {
        assert_eq!(get(b"--endpoints=x", Some(7), false), "get --rev=7 -- --endpoints=x");
        assert_eq!(delete(b"-tmp/", true), "del --prefix -- -tmp/");
        let scope = Scope { prefix: "-tmp/".into(), ..Scope::default() };
        assert_eq!(list(&scope), "get --prefix --keys-only -- -tmp/");
        let value = vec![b'v'; VALUE_CHARS_MAX + 1].into();
        let long = KeyValue { key: "-k".into(), value, ..KeyValue::default() };
        assert_eq!(put(&long), "put -- -k < FILE");
        let op = RequestOp::Put(PutRequest { key: "-k".into(), lease: 26, ..<_>::default() });
        assert_eq!(operation(&op).as_deref(), Some("put --lease=1a -- \"-k\" \"\"\n"));
    }

    #[test]
    fn a_put_has_its_lease_and_is_one_line() {
        let kv = KeyValue { key: "k".into(), value: "a\nb".into(), lease: 26, ..<_>::default() };
        assert_eq!(put(&kv), r"put k $'a\nb' --lease=1a");
    }

    #[test]
    fn a_zero_byte_does_not_cut_a_key_short() {
        assert_eq!(delete(b"a\0b", true), "txn <<'END'\n\ndel \"a\\x00b\" --prefix\n\n\nEND");
    }

    #[test]
    fn a_transaction_is_formatted_for_etcdctl() {
        let (key, value) = ("k".into(), "a \"b\"".into());
        let put = PutRequest { key, value, ignore_lease: true, ..<_>::default() };
        let text = txn(&TxnRequest {
            compare: vec![Compare::new("k", CompareResult::Equal, TargetUnion::ModRevision(7))],
            success: vec![RequestOp::Put(put)],
            failure: vec![RequestOp::Range(RangeRequest { key: "k".into(), ..<_>::default() })],
        });
        let lines =
            ["txn <<'END'", r#"mod("k") = "7""#, "", r#"put "k" "a \"b\"" --ignore-lease"#, ""];
        assert_eq!(text, [&lines[..], &["get \"k\"", "", "END"]].concat().join("\n"));
    }
}
