//! Builds a transaction from the fields of a form.

use api::Bytes;
use api::kv::{
    Compare, CompareResult, DeleteRangeRequest, PutRequest, RangeRequest, RequestOp, ResponseOp,
    TargetUnion, TxnRequest, TxnResponse,
};

use crate::rules::{bytes, text};

/// The properties of a key that can be compared.
pub const TARGETS: &[&str] = &["version", "value", "changed at", "created at"];
/// The comparisons.
pub const RESULTS: &[&str] = &["=", "≠", "<", ">"];
/// The operations.
pub const VERBS: &[&str] = &["put", "get", "delete"];

/// The fields of a line: either key, property, comparison and operand, or operation, key and value.
pub type Words = Vec<String>;

/// Builds the transaction. The error is for the user.
pub fn txn(guards: &[Words], then: &[Words], otherwise: &[Words]) -> Result<TxnRequest, String> {
    Ok(TxnRequest {
        compare: guards.iter().map(|words| guard(words)).collect::<Result<_, _>>()?,
        success: then.iter().map(|words| operation(words)).collect::<Result<_, _>>()?,
        failure: otherwise.iter().map(|words| operation(words)).collect::<Result<_, _>>()?,
    })
}

fn guard(words: &[String]) -> Result<Compare, String> {
    let [key, target, result, operand] = words else {
        return Err("A comparison lacks words.".into());
    };
    let number = || {
        let wrong = |_| {
            format!("“{}” is not a number, which “{target}” is held against.", text::short(operand))
        };
        match operand.trim() {
            "" => Ok(0),
            number => number.parse::<i64>().map_err(wrong),
        }
    };
    let operand = match target.as_str() {
        "value" => TargetUnion::Value(bytes_of(operand)),
        "changed at" => TargetUnion::ModRevision(number()?),
        "created at" => TargetUnion::CreateRevision(number()?),
        _ => TargetUnion::Version(number()?),
    };
    let result = match result.as_str() {
        "≠" => CompareResult::NotEqual,
        "<" => CompareResult::Less,
        ">" => CompareResult::Greater,
        _ => CompareResult::Equal,
    };
    Ok(Compare::new(key_of(key)?, result, operand))
}

fn operation(words: &[String]) -> Result<RequestOp, String> {
    let [verb, key, value] = words else { return Err("An operation lacks words.".into()) };
    let key = key_of(key)?;
    Ok(match verb.as_str() {
        "get" => RequestOp::Range(RangeRequest { key, ..RangeRequest::default() }),
        "delete" => RequestOp::DeleteRange(DeleteRangeRequest { key, ..<_>::default() }),
        _ => RequestOp::Put(PutRequest { key, value: bytes_of(value), ..PutRequest::default() }),
    })
}

fn key_of(text: &str) -> Result<Bytes, String> {
    if text.is_empty() { Err("Each line needs a key.".into()) } else { Ok(bytes_of(text)) }
}

fn bytes_of(text: &str) -> Bytes {
    Bytes::copy_from_slice(text.as_bytes())
}

/// Describes the answer: the branch that was run, and a line for each operation.
pub fn describe(answer: &TxnResponse) -> Vec<String> {
    let branch = match answer.succeeded {
        true => "All comparisons held: “then” was done.",
        false => "A comparison did not hold: “else” was done.",
    };
    let op = |op: &ResponseOp| match op {
        ResponseOp::Put(_) => "put".into(),
        ResponseOp::DeleteRange(deleted) => {
            format!("deleted {}", text::keys(deleted.deleted as u64))
        }
        ResponseOp::Range(found) => match found.kvs.first() {
            Some(kv) => {
                let key = bytes::readable_key(&kv.key).text;
                format!("{key} = {}", bytes::head(&kv.value).text)
            }
            None => "no such key".into(),
        },
        _ => "done".into(),
    };
    [branch.to_owned()].into_iter().chain(answer.responses.iter().map(op)).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn words(line: &str) -> Words {
        line.split('|').map(String::from).collect()
    }

    #[test]
    fn the_form_becomes_a_transaction() {
        let txn = txn(
            &[words("a|version|=|1"), words("b|value|≠|x y")],
            &[words("put|a|2"), words("delete|b|")],
            &[words("get|a|")],
        );
        let txn = txn.expect("it is good");
        assert_eq!(txn.compare[0].operand(), TargetUnion::Version(1));
        assert_eq!(txn.compare[1].operand(), TargetUnion::Value("x y".into()));
        assert_eq!((txn.success.len(), txn.failure.len()), (2, 1));
    }

    #[test]
    fn errors_are_reported() {
        let wrong = |guard: &str, op: &str| txn(&[words(guard)], &[words(op)], &[]).unwrap_err();
        assert!(wrong("a|version|=|x", "get|a|").contains("“x” is not a number"));
        assert!(wrong("a|version|=|", "get||").contains("needs a key"));
    }
}
