//! Writes the constants that JavaScript shares with Rust as a script, from the text of the Rust
//! sources. The script is committed, so that a fresh clone has it; `verify` checks that it is
//! current.

use std::fs;

use anyhow::{Context, Result, bail, ensure};

use crate::root;

pub(crate) const FILE: &str = "worker/package/generated/constants.js";

const HEADER: &str =
    "// Constants of the Rust sources. `cargo xtask fix` writes this file: do not edit it.\n";

/// What is read from a source, and its name in JavaScript.
enum Item {
    /// A constant with the same name in both languages.
    Constant(&'static str),
    /// A constant by its name in Rust, with another one in JavaScript.
    Renamed(&'static str, &'static str),
    /// The lines `Variant… = NUMBER,` of the block that begins with this text, as an object.
    Variants(&'static str, &'static str),
    /// The arms `NUMBER | … => NUMBER,` of the block that begins with this text, as a function.
    Arms(&'static str, &'static str),
}

use Item::{Arms, Constant, Renamed, Variants};

const SOURCES: &[(&str, &[Item])] = &[
    ("crates/member/api/src/lib.rs", &[Constant("ETCD_VERSION"), Constant("ETCD_CLUSTER_VERSION")]),
    (
        "crates/member/api/src/limits.rs",
        &[
            Constant("BATCHED_RENEWALS"),
            Constant("LINK_QUEUE_BYTES"),
            Constant("LINK_REST_MS"),
            Constant("TXN_DEPTH"),
            Constant("VOTERS"),
            Constant("WATCHES_PER_SESSION"),
            Constant("WATCH_QUEUE_BYTES"),
        ],
    ),
    ("crates/member/api/src/frame.rs", &[Variants("pub enum CloseCode {", "CloseCode")]),
    (
        "crates/member/api/src/maintenance.rs",
        &[
            Variants("pub enum AlarmAction {", "AlarmAction"),
            Variants("pub enum AlarmType {", "AlarmType"),
        ],
    ),
    ("crates/member/api/src/session.rs", &[Variants("calls! {", "CallNumber")]),
    ("crates/member/api/src/sidecar.rs", &[Variants("FromSidecar {", "FromSidecar")]),
    ("crates/member/node/src/running/quota.rs", &[Constant("RESERVE_SESSION")]),
    ("crates/etcd/callers/src/effect.rs", &[Variants("pub enum Effect {", "Effect")]),
    ("crates/etcd/gateway/src/lib.rs", &[Arms("pub fn http_status(", "httpStatus")]),
    (
        "crates/kvorum/src/transport/bundle.rs",
        &[
            Constant("BUNDLE_BYTES"),
            Renamed("LENGTH_BYTES", "BUNDLE_LENGTH_BYTES"),
            Renamed("MARK", "BUNDLE_MARK"),
        ],
    ),
    ("crates/kvorum/src/transport/rest.rs", &[Renamed("OFFER", "REST_OFFER")]),
    (
        "crates/member/profiles/src/lib.rs",
        &[
            Constant("HISTORY_MS"),
            Constant("HISTORY_REVISIONS"),
            Constant("HISTORY_BYTES"),
            Constant("WATCHED_BYTES"),
        ],
    ),
    ("crates/member/storage/src/log.rs", &[Constant("FIRST_FILE")]),
    ("crates/member/storage/src/restore.rs", &[Constant("RESTORED_FILE")]),
    (
        "web/src/browser/socket.rs",
        &[
            Constant("ATTEMPT_MAX_MS"),
            Constant("ATTEMPT_MIN_MS"),
            Constant("CHECK_MS"),
            Constant("KEEPALIVE_MS"),
            Constant("LARGE_BYTES"),
            Constant("SILENT_CHECKS"),
            Constant("UNREAD_MS"),
        ],
    ),
    (
        "web/src/browser/storage.rs",
        &[Renamed("TOP", "MEMBERS_DIR"), Renamed("RESTORES", "RESTORES_DIR")],
    ),
];

/// Writes the script.
pub(crate) fn write() -> Result<()> {
    fs::write(root::path(FILE), script()?).with_context(|| format!("cannot write {FILE}"))
}

/// Fails if the script differs from the Rust sources.
pub(crate) fn check() -> Result<()> {
    let saved = fs::read_to_string(root::path(FILE)).unwrap_or_default();
    ensure!(saved == script()?, "{FILE} is out of date; `cargo xtask fix` writes it");
    Ok(())
}

fn script() -> Result<String> {
    let mut script = HEADER.to_owned();
    for (path, items) in SOURCES {
        let source = fs::read_to_string(root::path(path)).with_context(|| path.to_owned())?;
        script += &format!("\n// {path}\n");
        for item in *items {
            script += &export(&source, item).with_context(|| format!("constants.rs: {path}"))?;
        }
    }
    Ok(script)
}

fn export(source: &str, item: &Item) -> Result<String> {
    Ok(match *item {
        Constant(name) => format!("export const {name} = {};\n", value(source, name)?),
        Renamed(rust, name) => format!("export const {name} = {};\n", value(source, rust)?),
        Variants(start, name) => {
            let field = |(variant, number): (&str, &str)| {
                format!("  {}: {number},\n", variant.split('(').next().unwrap_or(variant))
            };
            let fields: String = numbered(source, start, " = ")?.into_iter().map(field).collect();
            format!("export const {name} = {{\n{fields}}};\n")
        }
        Arms(start, name) => {
            let arm = |(pattern, number): (&str, &str)| match pattern {
                "_" => format!("  return {number};\n"),
                _ => format!(
                    "  if ([{}].includes(code)) return {number};\n",
                    pattern.replace(" |", ",")
                ),
            };
            let arms: String = numbered(source, start, " => ")?.into_iter().map(arm).collect();
            format!("/** @param {{number}} code */\nexport function {name}(code) {{\n{arms}}}\n")
        }
    })
}

/// The value of a constant, which must be a plain text or a product of numbers.
fn value(source: &str, name: &str) -> Result<String> {
    let declared = source.split_once(&format!("const {name}: "));
    let value = declared.and_then(|(_, rest)| rest.split_once(';')?.0.split_once(" = "));
    let (_, value) = value.with_context(|| format!("there is no constant {name}"))?;
    let is_text = value.starts_with('"') && !value.contains(['\\', '\'']);
    if !is_text && !value.chars().all(|c| c.is_ascii_digit() || "_* ".contains(c)) {
        bail!("{name} is neither a plain text nor a product of numbers");
    }
    Ok(value.replace('"', "'"))
}

/// The lines `LEFT SEPARATOR NUMBER,` from the line that begins with `start` to the next `}`.
fn numbered<'a>(source: &'a str, start: &str, separator: &str) -> Result<Vec<(&'a str, &'a str)>> {
    let lines = source.lines().map(str::trim).skip_while(|line| !line.starts_with(start));
    let code = lines.take_while(|line| *line != "}").filter(|line| !line.starts_with("//"));
    let pairs = code.filter_map(|line| line.strip_suffix(',')?.rsplit_once(separator));
    let pairs: Vec<_> = pairs.collect();
    let is_number = |(_, number): &(&str, &str)| number.parse::<u64>().is_ok();
    ensure!(!pairs.is_empty() && pairs.iter().all(is_number), "cannot read numbers after {start}");
    Ok(pairs)
}

#[cfg(test)]
mod tests {
    use super::{Arms, Constant, Renamed, Variants, export};

    #[test]
    fn constants_become_exports() {
        let source = "const A: usize = 2 * 1_024;\npub const B: &str = \"b\";\nconst C: u8 = A;";
        assert_eq!(export(source, &Constant("A")).unwrap(), "export const A = 2 * 1_024;\n");
        assert_eq!(export(source, &Renamed("B", "D")).unwrap(), "export const D = 'b';\n");
        assert!(export(source, &Constant("C")).is_err());
        assert!(export(source, &Constant("E")).is_err());
    }

    #[test]
    fn variants_and_arms_are_read_to_the_end_of_their_block() {
        let source = "calls! {\n  /// a = 1,\n  Put(P) -> Q = 2,\n}\n\
            fn f() {\n  match c {\n    1 | 2 => 3,\n    _ => 4,\n  }\n}\nenum E {\n  A = 5,\n}\n";
        let calls = export(source, &Variants("calls! {", "C")).unwrap();
        assert_eq!(calls, "export const C = {\n  Put: 2,\n};\n");
        let arms = export(source, &Arms("fn f(", "f")).unwrap();
        assert!(arms.ends_with("{\n  if ([1, 2].includes(code)) return 3;\n  return 4;\n}\n"));
        assert!(export(source, &Variants("enum Gone {", "G")).is_err());
    }
}
