//! Prints answers as text, with one line for each answer, pair or event.

use std::fmt::Write as _;

use api::Result;
use api::kv::{DeleteRangeResponse, KeyValue, PutResponse, RangeResponse, ResponseOp, TxnResponse};
use api::watch::{Event, EventType, WatchResponse};
use mvcc::testing::{is_indexed, stored_rows};
use mvcc::{Budget, Hash, LeaseKeysCursor, Store};

/// The most events of one answer that are printed.
const EVENTS_SHOWN: usize = 8;

/// `writeln!` to a string, which cannot fail.
macro_rules! line {
    ($out:expr, $($arg:tt)*) => {
        writeln!($out, $($arg)*).expect("writing to a string does not fail")
    };
}

pub(super) fn range(response: &RangeResponse) -> String {
    let RangeResponse { header, kvs, more, count } = response;
    let more = if *more { " more" } else { "" };
    let mut out = format!("rev={} count={count}{more}\n", header.revision);
    for pair in kvs {
        line!(out, "  {}", kv(pair));
    }
    out
}

pub(super) fn put(response: &PutResponse) -> String {
    let mut out = format!("rev={}\n", response.header.revision);
    if let Some(prev) = &response.prev_kv {
        line!(out, "  was {}", kv(prev));
    }
    out
}

pub(super) fn delete_range(response: &DeleteRangeResponse) -> String {
    let mut out = format!("rev={} deleted={}\n", response.header.revision, response.deleted);
    for prev in &response.prev_kvs {
        line!(out, "  was {}", kv(prev));
    }
    out
}

pub(super) fn txn(response: &TxnResponse) -> String {
    let outcome = if response.succeeded { "succeeded" } else { "failed" };
    let mut out = format!("rev={} {outcome}\n", response.header.revision);
    for op in &response.responses {
        let (name, text) = match op {
            ResponseOp::Range(response) => ("get", range(response)),
            ResponseOp::Put(response) => ("put", put(response)),
            ResponseOp::DeleteRange(response) => ("del", delete_range(response)),
            ResponseOp::Txn(response) => ("txn", txn(response)),
            ResponseOp::Nothing => ("nothing", String::new()),
        };
        let mut lines = text.lines();
        line!(out, "  {name} {}", lines.next().unwrap_or_default());
        lines.for_each(|text| line!(out, "  {text}"));
    }
    out
}

pub(super) fn status(store: &Store) -> String {
    let revision = store.revision();
    let compact = store.compact_revision();
    format!("rev={revision} compact={compact} bytes={}\n", store.bytes())
}

pub(super) fn hash(hash: Hash) -> String {
    let Hash { hash, revision, compact_revision } = hash;
    format!("hash={hash:08x} rev={revision} compact={compact_revision}\n")
}

/// All stored changes, with a remark on any that is missing from the index.
pub(super) fn rows(store: &Store) -> Result<String> {
    let mut out = String::new();
    let mut bytes = 0;
    for (at, row, row_bytes) in stored_rows(store)? {
        let description = match row.version == 0 {
            true => format!("{} deleted", text(&row.key)),
            false => kv(&row),
        };
        line!(out, "{}.{} {description}", at.main, at.sub);
        bytes += row_bytes;
        if !is_indexed(store, &row.key, at) {
            line!(out, "    missing from the index");
        }
    }
    if bytes != store.bytes() {
        line!(out, "the store counts {} bytes, but its rows have {bytes}", store.bytes());
    }
    Ok(out)
}

/// All leases, each with the keys that it holds, read one key per step.
pub(super) fn leases(store: &Store) -> Result<String> {
    let mut out = String::new();
    for (id, seconds) in store.leases() {
        let mut attached = LeaseKeysCursor::new(id);
        let keys = loop {
            if let Some(keys) = attached.step(store, &mut Budget::new(1))? {
                break keys;
            }
        };
        let keys: String = keys.iter().map(|key| format!(" {}", text(key))).collect();
        line!(out, "{id} ttl={seconds}{keys}");
    }
    Ok(out)
}

pub(super) fn messages(messages: &[(u64, WatchResponse)]) -> String {
    let mut out = String::new();
    for (session, response) in messages {
        let WatchResponse {
            header,
            watch_id,
            created,
            canceled,
            compact_revision,
            cancel_reason,
            fragment,
            events,
        } = response;
        let mut message = format!("session={session} watch={watch_id} rev={}", header.revision);
        for (word, set) in [("created", created), ("canceled", canceled), ("fragment", fragment)] {
            if *set {
                message.push(' ');
                message.push_str(word);
            }
        }
        if *compact_revision != 0 {
            message.push_str(&format!(" compact={compact_revision}"));
        }
        if !cancel_reason.is_empty() {
            message.push_str(&format!(" reason={cancel_reason:?}"));
        }
        line!(out, "{message}");
        write_events(&mut out, events);
    }
    out
}

/// Prints all events if they are few, and otherwise the first and the last.
fn write_events(out: &mut String, events: &[Event]) {
    if events.len() <= EVENTS_SHOWN {
        events.iter().for_each(|event| line!(out, "  {}", format_event(event)));
        return;
    }
    line!(out, "  {}", format_event(&events[0]));
    line!(out, "  … {} more …", events.len() - 2);
    line!(out, "  {}", format_event(&events[events.len() - 1]));
}

fn format_event(event: &Event) -> String {
    let mut out = match event.kind() {
        EventType::Put => format!("PUT {}", kv(&event.kv)),
        EventType::Delete => {
            format!("DELETE {} mod={}", text(&event.kv.key), event.kv.mod_revision)
        }
    };
    if let Some(prev) = &event.prev_kv {
        out.push_str(&format!(" was {}", kv(prev)));
    }
    out
}

fn kv(kv: &KeyValue) -> String {
    let KeyValue { key, create_revision, mod_revision, version, value, lease } = kv;
    let mut out = format!("{}={}", text(key), text(value));
    out.push_str(&format!(" create={create_revision} mod={mod_revision} version={version}"));
    if *lease != 0 {
        out.push_str(&format!(" lease={lease}"));
    }
    out
}

/// Escapes bytes as text, and truncates long values.
fn text(bytes: &[u8]) -> String {
    const SHOWN: usize = 24;
    let shown = bytes.escape_ascii().take(SHOWN).map(char::from).collect::<String>();
    if bytes.len() > SHOWN { format!("{shown}…({} bytes)", bytes.len()) } else { shown }
}
