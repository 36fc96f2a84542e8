//! `txn`: reads three blocks of lines from standard input: the conditions, the operations on
//! success, and the operations on failure.

use api::Bytes;
use api::kv::*;

use crate::go;
use crate::grammar::Input;
use crate::host::Host;
use crate::keys::{delete_request, format_delete, format_put, put_request, range_request};
use crate::methods;
use crate::print::Format;
use crate::shell::{Failure, Shell};
use crate::table::ROOT;

pub(crate) async fn txn<H: Host>(shell: Shell<'_, H>) -> Result<(), Failure> {
    if !shell.input.args.is_empty() {
        return Err(Failure::args("txn command does not accept argument"));
    }
    let client = shell.connect().await?;
    let prompt = |text: &str| {
        if client.input.is_on("interactive") {
            client.host.print(format!("{text}:\n").as_bytes());
        }
    };
    prompt("compares");
    let mut request = TxnRequest::default();
    while let Some(line) = line(client.host).await? {
        request.compare.push(compare(&line).map_err(Failure::input)?);
    }
    prompt("success requests (get, put, del)");
    while let Some(line) = line(client.host).await? {
        request.success.push(operation(&line)?);
    }
    prompt("failure requests (get, put, del)");
    while let Some(line) = line(client.host).await? {
        request.failure.push(operation(&line)?);
    }
    let answer = client.call_untimed::<methods::Txn>(request).await?;
    client.show(&answer, || simple(client.format, &answer))
}

fn simple(format: Format, answer: &TxnResponse) -> Vec<u8> {
    let mut out = if answer.succeeded { b"SUCCESS\n".to_vec() } else { b"FAILURE\n".to_vec() };
    for answer in &answer.responses {
        out.push(b'\n');
        out.extend(match answer {
            ResponseOp::Range(answer) => format.pairs(&answer.kvs),
            ResponseOp::Put(answer) => format_put(format, answer),
            ResponseOp::DeleteRange(answer) => format_delete(format, answer),
            ResponseOp::Txn(_) | ResponseOp::Nothing => Vec::new(),
        });
    }
    out
}

/// The next line of a block; `None` for the empty line that ends it.
async fn line<H: Host>(host: &H) -> Result<Option<String>, Failure> {
    let line = host.line().await;
    if line.last() != Some(&b'\n') {
        return Err(Failure::input("EOF"));
    }
    // Strip the byte order mark with which a script from Windows may begin.
    let line = String::from_utf8_lossy(&line).trim_start_matches('\u{feff}').trim().to_owned();
    Ok(Some(line).filter(|line| !line.is_empty()))
}

/// Parses a condition, such as `mod("key") > "0"`.
fn compare(line: &str) -> Result<Compare, String> {
    let malformed = || format!("malformed comparison: {line}");
    let (target, rest) = line.split_once('(').ok_or_else(malformed)?;
    let (mut key, mut result, mut value) = (Vec::new(), "", None);
    if let Some((parsed, rest)) = go::unquoted(rest) {
        key = parsed;
        if let Some(rest) = rest.strip_prefix(") ") {
            let rest = rest.trim_start();
            result = rest.split(' ').next().unwrap_or_default();
            value = go::unquoted(rest[result.len()..].trim_start()).map(|(value, _)| value);
        }
    }
    let mismatch = || {
        let (key, value) = (go::quoted(&key), go::quoted(value.as_deref().unwrap_or_default()));
        format!("{}; got {target}({key}) {result} {value}", malformed())
    };
    let value = value.clone().ok_or_else(mismatch)?;
    let number = |base| {
        let number = go::integer(&String::from_utf8_lossy(&value), base);
        number.map_err(|_| format!("invalid txn compare request: {line}"))
    };
    let operand = match target {
        "ver" | "version" => TargetUnion::Version(number(10)?),
        "c" | "create" => TargetUnion::CreateRevision(number(10)?),
        "m" | "mod" => TargetUnion::ModRevision(number(10)?),
        "val" | "value" => TargetUnion::Value(value.into()),
        "lease" => TargetUnion::Lease(number(16)?),
        _ => return Err(format!("{} (unknown target {target})", malformed())),
    };
    let result = match result {
        "=" => CompareResult::Equal,
        "!=" => CompareResult::NotEqual,
        ">" => CompareResult::Greater,
        "<" => CompareResult::Less,
        _ => return Err(format!("{} (expected =, !=, < or >)", malformed())),
    };
    Ok(Compare::new(key, result, operand))
}

/// Parses an operation such as `put key value`, with the flags of the command.
fn operation(line: &str) -> Result<RequestOp, Failure> {
    let words = split(line).map_err(Failure::input)?;
    if words.len() < 2 {
        return Err(Failure::input(format!("invalid txn compare request: {line}")));
    }
    let invalid = || Failure::input(format!("invalid txn request: {line}"));
    let input = Input::parse(&ROOT, &words).map_err(|_| invalid())?;
    match input.command().name {
        "get" => range_request(&input).map(RequestOp::Range),
        "put" => put_request(&input, Bytes::new()).map(RequestOp::Put),
        "del" => delete_request(&input).map(RequestOp::DeleteRange),
        _ => Err(invalid()),
    }
}

/// Splits a line into words. A word is `'literal'`, `"quoted with Go's escapes"`, or unquoted.
pub(crate) fn split(line: &str) -> Result<Vec<Bytes>, String> {
    let mut words = Vec::new();
    let mut rest = line.trim_start();
    while let Some(first) = rest.chars().next() {
        let (word, tail) = match first {
            '"' => {
                let end = || format!("unterminated quote in {rest}");
                go::unquoted(rest).map(|(word, rest)| (word.into(), rest)).ok_or_else(end)?
            }
            '\'' => match rest[1..].split_once('\'') {
                Some((word, tail)) => (word.to_owned().into(), tail),
                None => return Err(format!("unterminated quote in {rest}")),
            },
            _ => {
                let end = rest.find(char::is_whitespace).unwrap_or(rest.len());
                (rest[..end].to_owned().into(), &rest[end..])
            }
        };
        words.push(word);
        rest = tail.trim_start();
    }
    Ok(words)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn words_may_be_quoted() {
        let words = split(r#"put "a b" 'c "d"'  e\n "\xff\n""#).unwrap();
        assert_eq!(words, [&b"put"[..], b"a b", b"c \"d\"", b"e\\n", b"\xff\n"]);
        assert!(split("put 'a").is_err() && split("put \"a").is_err());
    }

    #[test]
    fn conditions_are_parsed() {
        let parsed = compare(r#"mod("a") > "3""#).unwrap();
        let expected = Compare::new("a", CompareResult::Greater, TargetUnion::ModRevision(3));
        assert_eq!(parsed, expected);
        for (line, message) in [
            ("x", "malformed comparison: x"),
            (r#"mod("a") > 3"#, r#"malformed comparison: mod("a") > 3; got mod("a") > """#),
            (r#"mod("a")>"3""#, r#"malformed comparison: mod("a")>"3"; got mod("a")  """#),
            (r#"foo("a") > "3""#, r#"malformed comparison: foo("a") > "3" (unknown target foo)"#),
            (r#"mod("a") > "b""#, r#"invalid txn compare request: mod("a") > "b""#),
        ] {
            assert_eq!(compare(line).unwrap_err(), message);
        }
    }
}
