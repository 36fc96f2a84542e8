//! Builds a transaction from the fields of a form.

use api::Bytes;
use api::kv::{
    Compare, CompareResult, DeleteRangeRequest, PutRequest, RangeRequest, RequestOp, ResponseOp,
    TargetUnion, TxnRequest, TxnResponse,
};

use crate::shared::rules::{bytes, text};

/// The properties of a key that can be compared.
pub const TARGETS: &[&str] = &["version", "value", "changed at", "created at"];
/// The comparisons.
pub const RESULTS: &[&str] = &["=", "≠", "<", ">"];
/// The operations.
pub const VERBS: &[&str] = &["put", "get", "delete"];

/// The fields of a line: either key, property, comparison and operand, or operation, key and value.
pub type Fields = Vec<String>;

/// Builds the transaction. The error is for the user.
pub fn txn(guards: &[Fields], then: &[Fields], otherwise: &[Fields]) -> Result<TxnRequest, String> {
    Ok(TxnRequest {
        compare: guards.iter().map(|fields| guard(fields)).collect::<Result<_, _>>()?,
        success: then.iter().map(|fields| operation(fields)).collect::<Result<_, _>>()?,
        failure: otherwise.iter().map(|fields| operation(fields)).collect::<Result<_, _>>()?,
    })
}

fn guard(fields: &[String]) -> Result<Compare, String> {
    let [key, target, result, operand] = fields else {
        return Err("A comparison lacks fields.".into());
    };
    let number = || {
        let not_a_number =
            |_| format!("“{}” is not a number, but “{target}” needs one.", text::short(operand));
        match operand.trim() {
            "" => Ok(0),
            number => number.parse::<i64>().map_err(not_a_number),
        }
    };
    let operand = match target.as_str() {
        "value" => TargetUnion::Value(to_bytes(operand)),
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
    Ok(Compare::new(parse_key(key)?, result, operand))
}

fn operation(fields: &[String]) -> Result<RequestOp, String> {
    let [verb, key, value] = fields else { return Err("An operation lacks fields.".into()) };
    let key = parse_key(key)?;
    Ok(match verb.as_str() {
        "get" => RequestOp::Range(RangeRequest { key, ..RangeRequest::default() }),
        "delete" => RequestOp::DeleteRange(DeleteRangeRequest { key, ..<_>::default() }),
        _ => RequestOp::Put(PutRequest { key, value: to_bytes(value), ..PutRequest::default() }),
    })
}

fn parse_key(text: &str) -> Result<Bytes, String> {
    if text.is_empty() { Err("Each line needs a key.".into()) } else { Ok(to_bytes(text)) }
}

fn to_bytes(text: &str) -> Bytes {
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

    fn fields(line: &str) -> Fields {
        line.split('|').map(String::from).collect()
    }

    #[test]
    fn the_form_becomes_a_transaction() {
        let txn = txn(
            &[fields("a|version|=|1"), fields("b|value|≠|x y")],
            &[fields("put|a|2"), fields("delete|b|")],
            &[fields("get|a|")],
        );
        let txn = txn.expect("the form is valid");
        assert_eq!(txn.compare[0].operand(), TargetUnion::Version(1));
        assert_eq!(txn.compare[1].operand(), TargetUnion::Value("x y".into()));
        assert_eq!((txn.success.len(), txn.failure.len()), (2, 1));
    }

    #[test]
    fn errors_are_reported() {
        let error = |guard: &str, op: &str| txn(&[fields(guard)], &[fields(op)], &[]).unwrap_err();
        assert!(error("a|version|=|x", "get|a|").contains("“x” is not a number"));
        assert!(error("a|version|=|", "get||").contains("needs a key"));
    }
}
