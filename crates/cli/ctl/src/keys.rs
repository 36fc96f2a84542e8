//! The commands `get`, `put`, `del` and `compaction`. Separate functions parse the arguments of the
//! first three, because `txn` also uses them.

use std::time::Duration;

use api::kv::*;
use api::{Bytes, prefix_end};

use crate::go;
use crate::grammar::Input;
use crate::host::{Cluster, Host, Stream};
use crate::methods;
use crate::print::Format;
use crate::shell::{Client, Failure, Shell, text};

/// Key-value pairs per page of a large range. Each page is printed before the next is read.
const PAGE_SIZE: i64 = 1000;

pub(crate) async fn get<H: Host>(shell: Shell<'_, H>) -> Result<(), Failure> {
    let mut request = range_request(&shell.input)?;
    let client = shell.connect().await?;
    let (count_only, value_only) =
        (client.input.is_on("count-only"), client.input.is_on("print-value-only"));
    if count_only && !matches!(client.format, Format::Fields { .. }) {
        return Err(Failure::args("--count-only is only for `--write-out=fields`"));
    }
    if value_only && !client.format.is_simple() {
        return Err(Failure::args("print-value-only is only for `--write-out=simple`"));
    }
    let simple = |answer: &RangeResponse| match value_only {
        false => client.format.pairs(&answer.kvs),
        true => {
            let mut out = Vec::new();
            answer.kvs.iter().for_each(|pair| client.format.line(&pair.value, &mut out));
            out
        }
    };
    if client.input.is_on("stream") {
        let answer = streamed(&client, request).await?;
        return client.show(&answer, || simple(&answer));
    }
    // Read a large range page by page, but only for the simple format: the others must print a
    // single response.
    let paginate = client.format.is_simple()
        && !request.range_end.is_empty()
        && request.limit == 0
        && request.sort_order() == SortOrder::None
        && request.sort_target() == SortTarget::Key;
    if paginate {
        request.limit = PAGE_SIZE;
    }
    loop {
        let answer = client.call::<methods::Range>(request.clone()).await?;
        client.show(&answer, || simple(&answer))?;
        match api::paging::next_page(request, &answer) {
            Some(next) if paginate => request = next,
            _ => return Ok(()),
        }
    }
}

/// Reads a range as a stream, and joins its parts.
async fn streamed<H: Host>(
    client: &Client<'_, H>,
    request: RangeRequest,
) -> Result<RangeResponse, Failure> {
    let mut stream = client.cluster().open::<methods::RangeStream>(request);
    let all = async {
        let mut joined = RangeResponse::default();
        while let Some(part) = stream.next().await {
            let Some(part) = part?.range_response else { continue };
            let mut kvs = std::mem::take(&mut joined.kvs);
            kvs.extend_from_slice(&part.kvs);
            joined = RangeResponse { kvs, ..part };
        }
        Ok(joined)
    };
    client.with_command_timeout(&client.cluster(), all).await.map_err(Failure::from)
}

pub(crate) async fn put<H: Host>(shell: Shell<'_, H>) -> Result<(), Failure> {
    let needs_value = shell.input.args.len() == 1 && !shell.input.is_on("ignore-value");
    let value = if needs_value { shell.host.remaining_input().await } else { Vec::new() };
    let request = put_request(&shell.input, value.into())?;
    let client = shell.connect().await?;
    let answer = client.call::<methods::Put>(request).await?;
    client.show(&answer, || format_put(client.format, &answer))
}

/// Formats the answer to a put in the simple format.
pub(crate) fn format_put(format: Format, answer: &PutResponse) -> Vec<u8> {
    [b"OK\n".to_vec(), format.pairs(&answer.prev_kv)].concat()
}

pub(crate) async fn del<H: Host>(shell: Shell<'_, H>) -> Result<(), Failure> {
    let request = delete_request(&shell.input)?;
    if let [from, to] = &*shell.input.args
        && !shell.input.is_on("range")
    {
        let (from, to) = (go::quoted(from), go::quoted(to));
        let warning = format!(
            "Warning: all keys from {from} up to {to} will be deleted in 2 seconds, unless you \
             interrupt this now. With `--range` there is no such pause.\n"
        );
        shell.host.print_error(warning.as_bytes());
        shell.host.sleep(Duration::from_secs(2)).await;
    }
    let client = shell.connect().await?;
    let answer = client.call::<methods::DeleteRange>(request).await?;
    client.show(&answer, || format_delete(client.format, &answer))
}

/// Formats the answer to a delete in the simple format.
pub(crate) fn format_delete(format: Format, answer: &DeleteRangeResponse) -> Vec<u8> {
    [format!("{}\n", answer.deleted).into_bytes(), format.pairs(&answer.prev_kvs)].concat()
}

pub(crate) async fn compaction<H: Host>(shell: Shell<'_, H>) -> Result<(), Failure> {
    let [revision] = &*shell.input.args else {
        return Err(Failure::args("compaction command needs 1 argument"));
    };
    let revision = go::integer(&text(revision), 10).map_err(Failure::error)?;
    let client = shell.connect().await?;
    let request = CompactionRequest { revision, physical: client.input.is_on("physical") };
    client.call::<methods::Compact>(request).await?;
    client.host.print(format!("compacted revision {revision}\n").as_bytes());
    Ok(())
}

/// Builds the request for `get`.
pub(crate) fn range_request(input: &Input) -> Result<RangeRequest, Failure> {
    if input.args.is_empty() {
        return Err(Failure::args(
            "get command needs one argument as key and an optional argument as range_end",
        ));
    }
    let [keys_only, count_only] = ["keys-only", "count-only"].map(|name| input.is_on(name));
    let (key, range_end) = range(input)?;
    if keys_only && count_only {
        return Err(conflicting_flags("--keys-only", "--count-only"));
    }
    let serializable = is_serializable(input)?;
    let sort_order = match input.text("order").to_uppercase().as_str() {
        "ASCEND" => SortOrder::Ascend,
        "DESCEND" => SortOrder::Descend,
        "" => SortOrder::None,
        _ => return Err(Failure::feature(format!("bad sort order {}", input.text("order")))),
    };
    let sort_target = match input.text("sort-by").to_uppercase().as_str() {
        "CREATE" => SortTarget::Create,
        "KEY" | "" => SortTarget::Key,
        "MODIFY" => SortTarget::Mod,
        "VALUE" => SortTarget::Value,
        "VERSION" => SortTarget::Version,
        _ => return Err(Failure::feature(format!("bad sort target {}", input.text("sort-by")))),
    };
    // Omit an ascending order by key: it is the default, and a request without an order is faster.
    let is_default = sort_target == SortTarget::Key && sort_order == SortOrder::Ascend;
    let bound = |name: &str| input.number(name).max(0);
    for (min, max, field) in [
        ("min-create-rev", "max-create-rev", "CreateRev"),
        ("min-mod-rev", "max-mod-rev", "ModRev"),
    ] {
        let (min, max) = (bound(min), bound(max));
        if max > 0 && min > max {
            let message = format!("getMin{field}(={min}) > getMax{field}(={max})");
            return Err(Failure::feature(message));
        }
    }
    Ok(RangeRequest {
        key,
        range_end,
        limit: input.number("limit"),
        revision: bound("rev"),
        sort_order: if is_default { SortOrder::None } else { sort_order }.into(),
        sort_target: sort_target.into(),
        serializable,
        keys_only,
        count_only,
        min_mod_revision: bound("min-mod-rev"),
        max_mod_revision: bound("max-mod-rev"),
        min_create_revision: bound("min-create-rev"),
        max_create_revision: bound("max-create-rev"),
    })
}

/// Builds the request for `put`. `stdin_value` is the value that was read from standard input.
pub(crate) fn put_request(input: &Input, stdin_value: Bytes) -> Result<PutRequest, Failure> {
    let usage = "put command needs 1 argument and input from stdin or 2 arguments";
    let [ignore_value, ignore_lease, prev_kv] =
        ["ignore-value", "ignore-lease", "prev-kv"].map(|name| input.is_on(name));
    let (key, value) = match &*input.args {
        [] => return Err(Failure::args(usage)),
        [_, _, ..] if ignore_value => {
            let message = "put command needs only 1 argument when 'ignore-value' is set";
            return Err(Failure::args(message));
        }
        [_] if !ignore_value && stdin_value.is_empty() => return Err(Failure::args(usage)),
        [key] => (key.clone(), stdin_value),
        [key, value, ..] => (key.clone(), value.clone()),
    };
    let lease = go::integer(input.text("lease"), 16)
        .map_err(|why| Failure::args(format!("bad lease ID ({why}), expecting ID in Hex")))?;
    Ok(PutRequest { key, value, lease, prev_kv, ignore_value, ignore_lease })
}

/// Builds the request for `del`.
pub(crate) fn delete_request(input: &Input) -> Result<DeleteRangeRequest, Failure> {
    if !(1..=2).contains(&input.args.len()) {
        return Err(Failure::args(
            "del command needs one argument as key and an optional argument as range_end",
        ));
    }
    let (key, range_end) = range(input)?;
    Ok(DeleteRangeRequest { key, range_end, prev_kv: input.is_on("prev-kv") })
}

/// Parses the key and the range end from the arguments, `--prefix` and `--from-key`.
fn range(input: &Input) -> Result<(Bytes, Bytes), Failure> {
    let (prefix, from_key) = (input.is_on("prefix"), input.is_on("from-key"));
    if prefix && from_key {
        return Err(conflicting_flags("--prefix", "--from-key"));
    }
    let key = input.args[0].clone();
    match input.args.get(1) {
        Some(_) if prefix || from_key => Err(Failure::args(
            "too many arguments, only accept one argument when `--prefix` or `--from-key` is set",
        )),
        Some(end) => Ok((key, end.clone())),
        None if (prefix || from_key) && key.is_empty() => Ok((ZERO, ZERO)),
        None if from_key => Ok((key, ZERO)),
        None if prefix => {
            let end = prefix_end(&key);
            Ok((key, end))
        }
        None => Ok((key, Bytes::new())),
    }
}

/// The smallest key. As the end of a range it means that the range has no end.
pub(crate) const ZERO: Bytes = Bytes::from_static(&[0]);

fn conflicting_flags(one: &str, other: &str) -> Failure {
    let message = format!("`{one}` and `{other}` cannot be set at the same time, choose one");
    Failure::args(message)
}

/// Whether `--consistency` asks for serializable reads.
pub(crate) fn is_serializable(input: &Input) -> Result<bool, Failure> {
    match input.text("consistency") {
        "s" => Ok(true),
        "l" => Ok(false),
        other => {
            let other = go::quoted(other.as_bytes());
            Err(Failure::feature(format!("unknown consistency flag {other}")))
        }
    }
}
