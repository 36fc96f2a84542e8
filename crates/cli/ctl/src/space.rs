//! `usage`: prints which keys take the space of a cluster or a backup.

use api::{Bytes, Error};
use units::progress::size;
use usage::{Entry, Report, Use};

use crate::long_work::Progress;
use crate::print::{Format, Json, Object};
use crate::reader::{self, Reader};
use crate::shell::{Failure, Shell};
use crate::{Host, go};

pub(crate) async fn usage<H: Host>(shell: Shell<'_, H>) -> Result<(), Failure> {
    let (host, input) = (shell.host, &shell.input);
    let prefix = match &*input.args {
        [] => Bytes::new(),
        [prefix] => prefix.clone(),
        _ => return Err(Failure::args("usage takes one prefix; a backup is named by --file")),
    };
    let top = usize::try_from(input.number("top")).ok().filter(|top| *top > 0);
    let top = top.ok_or_else(|| Failure::args("--top must be at least 1"))?;
    let is_json = match Format::from_name(input.text("write-out"), false) {
        Some(Format::Json { .. }) => true,
        Some(Format::Simple { .. } | Format::Table) => false,
        _ => return Err(Failure::feature("usage prints text, or JSON with -w json")),
    };
    let report = if input.text("file").is_empty() {
        let client = shell.connect().await?;
        let mut reader = Reader::new(&client, Some(Progress::new(host, "measuring")));
        let key_usage = usage::scan(&mut reader, &prefix).await.map_err(|error| match error {
            Error::PermissionDenied => {
                Failure::error(format!("{error}: name a prefix that you may read"))
            }
            error => error.into(),
        })?;
        Report::of_usage(&key_usage, &prefix, top)
    } else {
        let catalog = reader::catalog(host, input.text("file"), "measuring")?;
        Report::of_backup(&catalog, &prefix, top)
    };
    host.print(if is_json { json(&report) } else { text(&report, top) }.as_bytes());
    Ok(())
}

/// The lists of a report, each with its heading and its name in JSON.
fn lists(report: &Report) -> [(&'static str, &'static str, &Vec<Entry>); 6] {
    [
        ("PREFIXES", "prefixes", &report.prefixes),
        ("LARGEST KEYS", "largest_keys", &report.largest_keys),
        ("KEYS THAT ARE REWRITTEN MOST", "rewritten_keys", &report.rewritten_keys),
        ("PREFIXES THAT ARE REWRITTEN MOST", "rewritten_prefixes", &report.rewritten_prefixes),
        ("KINDS OF KUBERNETES", "kinds", &report.kinds),
        ("NAMESPACES OF KUBERNETES", "namespaces", &report.namespaces),
    ]
}

fn text(report: &Report, top: usize) -> String {
    let Report { revision, total, .. } = report;
    let (keys, live) = (total.keys, size(total.live_bytes));
    let mut out = format!("Keys at revision {revision}: {keys}, with {live}\n");
    let old = format!("{}, with {}", total.old_versions, size(total.old_bytes));
    out += &match report.compact_revision {
        None => "Old versions: unknown, as they need the permission to read all keys\n".into(),
        Some(0) => format!("Old versions: {old} (never compacted)\n"),
        Some(compacted) => format!("Old versions: {old} (compacted at revision {compacted})\n"),
    };
    let line = |cells: [&str; 5]| {
        let [live, old, keys, rewrites, name] = cells;
        format!("{live:>9} {old:>9} {keys:>9} {rewrites:>9}  {name}\n")
    };
    for (heading, _, entries) in lists(report).into_iter().filter(|list| !list.2.is_empty()) {
        out += &format!("\n{}", line(["LIVE", "OLD", "KEYS", "REWRITES", heading]));
        for Entry { name, space, .. } in entries {
            let old = report.compact_revision.map_or("?".into(), |_| size(space.old_bytes));
            let (keys, rewrites) = (space.keys.to_string(), space.rewrites.to_string());
            out += &line([&size(space.live_bytes), &old, &keys, &rewrites, &shown(name)]);
        }
    }
    if lists(report).iter().any(|list| list.2.len() == top) {
        out += &format!("\nEach list has at most {top} rows; --top changes that.\n");
    }
    out
}

/// A name as it is, or in quotes if it has blanks or bytes that need escapes.
fn shown(name: &[u8]) -> String {
    let quoted = go::quoted(name);
    let inner = &quoted[1..quoted.len() - 1];
    if inner.as_bytes() == name && !inner.contains(' ') { inner.into() } else { quoted }
}

fn json(report: &Report) -> String {
    let mut out = String::new();
    let mut object = Object::new(false, &mut out);
    object.put_always("revision", &report.revision);
    object.put_always("old_versions_known", &report.compact_revision.is_some());
    object.put_always("compact_revision", &report.compact_revision.unwrap_or(0));
    put_space(&mut object, &report.total);
    for (_, name, entries) in lists(report) {
        object.put_always(name, entries);
    }
    object.end();
    out + "\n"
}

fn put_space(object: &mut Object<'_>, space: &Use) {
    object.put_always("keys", &space.keys);
    object.put_always("live_bytes", &space.live_bytes);
    object.put_always("old_versions", &space.old_versions);
    object.put_always("old_bytes", &space.old_bytes);
    object.put_always("rewrites", &space.rewrites);
}

impl Json for Entry {
    const EMPTY_LIST: &'static str = "[]";

    fn write(&self, hex: bool, out: &mut String) {
        let mut object = Object::new(hex, out);
        object.put_always("name", &shown(&self.name));
        object.put_always("prefix", &Bytes::from(self.prefix.clone()));
        put_space(&mut object, &self.space);
        object.end();
    }
}
