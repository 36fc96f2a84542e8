//! Writes the kinds of errors, as Rust and JavaScript define them, into three committed files: the
//! table of their texts, their type in the npm package, and their page in the manual. `verify`
//! checks that these are current, and that the sources still have each text.

use std::fs;

use anyhow::{Context, Result, ensure};

use super::site::{Files, collect};
use crate::root;

pub(crate) const TABLE: &str = "worker/package/generated/error-texts.js";
const TYPES: &str = "worker/package/index.d.ts";
const PAGE: &str = "docs/errors.md";

const OF_ETCD: &str = "crates/member/api/src/error.rs";
const OF_MEMBERS: &str = "crates/member/api/src/error_kind.rs";
const OF_SCRIPTS: &str = "worker/package/client/error-kinds.js";

const HEADER: &str = "\
// How the texts of errors begin, in etcd and in all releases of Kvorum. A `*` stands for any text,
// and a number is the code that the error must have. The first match counts.
// `cargo xtask fix` writes this file: do not edit it.

/** @type {Array<[kind: import('../index.js').ErrorKind, text: string, code?: number]>} */
export const ERROR_TEXTS = [
";

/// A kind, how its text begins, and the code that it must have.
type Text<'a> = (&'a str, &'a str, Option<u8>);

/// The errors of JavaScript that may come from a store or from another tab, of any release.
const SCRIPT_TEXTS: &[Text] = &[
    ("Closed", "this client is closed", None),
    ("Offline", "kvorum: this member does not reach its cluster", None),
    ("InvitationNeeded", "this member needs an invitation", None),
    ("JoinRefused", "kvorum: this member is refused: ", None),
    ("DirectoryLost", "the directory * was *", Some(15)),
    ("Overloaded", "the memory of this isolate is taken", None),
    ("Overloaded", "store *Durable Object is overloaded", Some(8)),
    ("Overloaded", "store *is generating too much load", Some(8)),
    ("Overloaded", "store *Exceeded the account's spending cap", Some(8)),
    ("Overloaded", "member * (nothing was written)", Some(14)),
    ("RateLimited", "the token's *writesPerSecond* is ", None),
    ("ValueTooLarge", "the token's *valueBytes* is ", None),
    ("NotWritten", "kvorum: *nothing was written", Some(14)),
    ("TokenExpired", "etcdserver: invalid auth token: *it has expired", None),
    ("UserChanged", "the user has changed", Some(16)),
    ("StoreRestored", "the store was restored", None),
    ("StoreDeleted", "the store was deleted", None),
    ("LockLost", "mutex: session is expired", None),
    ("LockLost", "election: not leader", None),
    ("NotACounter", "*is no counter: its value", Some(9)),
    ("CounterOverflow", "*would overflow: a counter", Some(11)),
    ("BackupInvalid", "the backup is refused: ", None),
    ("ReactionInterrupted", "the object ended during the call", None),
];

/// The texts of transports: gRPC's libraries in Go and Rust, and the JSON gateways. A gateway takes
/// answers of any size, so a message that it has received and refused is a request.
const FOREIGN_TEXTS: &[Text] = &[
    ("RequestTooLarge", "grpc: received message *larger than max", None),
    ("RequestTooLarge", "a request of more than * bytes of JSON", None),
    ("MessageTooLarge", "grpc: *message larger than max", None),
    ("MessageTooLarge", "trying to send message larger than max", None),
];

struct Kind {
    name: String,
    /// What the error means, and what to do.
    about: String,
    texts: Vec<String>,
}

pub(crate) fn write() -> Result<()> {
    for (path, text) in outputs()? {
        fs::write(root::path(path), text).with_context(|| format!("cannot write {path}"))?;
    }
    Ok(())
}

pub(crate) fn check() -> Result<()> {
    for (path, text) in outputs()? {
        ensure!(read(path)? == text, "{path} is out of date; `cargo xtask fix` writes it");
    }
    Ok(())
}

fn outputs() -> Result<[(&'static str, String); 3]> {
    let etcd = rust_kinds(&read(OF_ETCD)?, "catalogue! {");
    let members = rust_kinds(&read(OF_MEMBERS)?, "kinds! {");
    let scripts = script_kinds(&read(OF_SCRIPTS)?);
    ensure_sources_have(&texts_of(&members), "crates/member", OF_MEMBERS)?;
    ensure_sources_have(SCRIPT_TEXTS, "worker/package", TABLE)?;
    for (name, ..) in SCRIPT_TEXTS {
        ensure!(scripts.iter().any(|kind| kind.name == *name), "{OF_SCRIPTS} lacks {name}");
    }
    // One of etcd's texts may begin with another.
    let mut etcd_texts = texts_of(&etcd);
    etcd_texts.sort_by(|one, other| other.1.cmp(one.1));
    let texts = [&texts_of(&members), SCRIPT_TEXTS, FOREIGN_TEXTS, &etcd_texts].concat();

    let names = [&scripts, &members, &etcd].into_iter().flatten().map(|kind| kind.name.as_str());
    let types =
        replace(TYPES, "export type ErrorKind = keyof typeof Code\n", ";\n", &union(names))?;
    let tables = [("the package", &scripts), ("members", &members), ("etcd", &etcd)].map(section);
    let (intro, _) = read(PAGE)?.split_once("\n## Errors of ").map(owned).context(PAGE)?;
    Ok([(TABLE, table(&texts)), (TYPES, types), (PAGE, intro + &tables.concat())])
}

fn owned((one, other): (&str, &str)) -> (String, String) {
    (one.to_owned(), other.to_owned())
}

fn read(path: &str) -> Result<String> {
    fs::read_to_string(root::path(path)).with_context(|| format!("cannot read {path}"))
}

/// The entries `/// ABOUT  NAME => … "TEXT", …;` of the macro call that begins with `start`.
fn rust_kinds(source: &str, start: &str) -> Vec<Kind> {
    let lines = source.lines().skip_while(|line| *line != start).skip(1);
    let mut kinds = Vec::new();
    let mut about = Vec::new();
    let mut entry = String::new();
    for line in lines.take_while(|line| *line != "}").map(str::trim) {
        match line.strip_prefix("/// ") {
            Some(comment) => about.push(comment),
            None => entry += line,
        }
        if let Some((name, rest)) = entry.strip_suffix(';').and_then(|it| it.split_once(" =>")) {
            let texts = rest.split('"').skip(1).step_by(2).map(str::to_owned).collect();
            kinds.push(Kind { name: name.to_owned(), about: about.join(" "), texts });
            about.clear();
            entry.clear();
        }
    }
    kinds
}

/// The properties of the type `OwnKinds`.
fn script_kinds(source: &str) -> Vec<Kind> {
    let properties = source.split(" * @property {never} ").skip(1);
    let kind = |property: &str| {
        let text = property.split(" */").next()?.trim().replace("\n *   ", " ");
        let (name, about) = text.split_once(' ').map(owned)?;
        Some(Kind { name, about, texts: Vec::new() })
    };
    properties.filter_map(kind).collect()
}

fn texts_of(kinds: &[Kind]) -> Vec<Text<'_>> {
    let mut texts = Vec::new();
    for kind in kinds {
        texts.extend(kind.texts.iter().map(|text| (kind.name.as_str(), text.as_str(), None)));
    }
    texts
}

/// Fails if a message has been reworded, so that its kind would no longer be found.
fn ensure_sources_have(texts: &[Text], dir: &str, list: &str) -> Result<()> {
    let mut files = Files::new();
    collect(&root::path(dir), &format!("{dir}/"), &mut files)?;
    let is_source = |path: &str| {
        (path.ends_with(".rs") || path.ends_with(".js"))
            && !path.contains("/generated/")
            && !path.contains("/tests/")
            && path != list
    };
    files.retain(|path, _| is_source(path));
    let sources: String =
        files.values().map(|it| unwrapped(&String::from_utf8_lossy(it))).collect();
    for (kind, text, _) in texts {
        for piece in text.split('*') {
            ensure!(sources.contains(piece), "no message in {dir} says {piece:?}, as {kind} needs");
        }
    }
    Ok(())
}

/// Joins the lines of Rust's strings.
fn unwrapped(source: &str) -> String {
    source.split("\\\n").map(str::trim_start).collect()
}

fn table(texts: &[Text]) -> String {
    let row = |(kind, text, code): &Text| {
        let code = code.map(|code| format!(", {code}")).unwrap_or_default();
        format!("  ['{kind}', {text:?}{code}],\n")
    };
    format!("{HEADER}{}];\n", texts.iter().map(row).collect::<String>())
}

/// The members of a union in TypeScript, several on a line.
fn union<'a>(names: impl Iterator<Item = &'a str>) -> String {
    let names: Vec<_> = names.map(|name| format!("| '{name}'")).collect();
    names.chunks(4).map(|line| format!("  {}", line.join(" "))).collect::<Vec<_>>().join("\n")
}

fn section((origin, kinds): (&str, &Vec<Kind>)) -> String {
    let rows: String =
        kinds.iter().map(|it| format!("| `{}` | {} |\n", it.name, it.about)).collect();
    format!(
        "\n## Errors of {origin}\n\n| kind | what has happened, and what to do |\n|---|---|\n{rows}"
    )
}

/// The text of a file, with `new` between `start` and the next `end`.
fn replace(path: &str, start: &str, end: &str, new: &str) -> Result<String> {
    let text = read(path)?;
    let (before, rest) = text.split_once(start).with_context(|| format!("{path} lacks {start}"))?;
    let (_, after) = rest.split_once(end).with_context(|| format!("{path} lacks {end}"))?;
    Ok([before, start, new, end, after].concat())
}

#[cfg(test)]
mod tests {
    use super::{OF_MEMBERS, ensure_sources_have, rust_kinds, script_kinds};

    #[test]
    fn kinds_are_read_with_their_comments() {
        let rust = "kinds! {\n    /// A; b.\n    /// C.\n    One =>\n  \"x; y\",\n  \"z\";\n}\n";
        let [one] = &rust_kinds(rust, "kinds! {")[..] else { panic!() };
        assert_eq!([&one.name, &one.about], ["One", "A; b. C."]);
        assert_eq!(one.texts, ["x; y", "z"]);
        let [two] = &script_kinds(" * @property {never} Two A\n *   b.\n */\n")[..] else {
            panic!()
        };
        assert_eq!([&two.name, &two.about], ["Two", "A b."]);
    }

    #[test]
    fn a_reworded_message_is_noticed() {
        let has = |text| ensure_sources_have(&[("Kind", text, None)], "crates/member", OF_MEMBERS);
        assert!(has("at once; read in parts, with a limit").is_ok());
        assert!(has("at once; read * in small parts").is_err());
    }
}
