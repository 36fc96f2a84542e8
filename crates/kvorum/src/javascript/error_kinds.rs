//! The kinds of errors, as Rust and JavaScript define them, in four files: the table of their
//! texts, their outcomes, their type in the npm package, and their page in the manual.

use std::fs;
use std::path::Path;

use api::{Code, Error, ErrorKind, KindEntry};

use super::{assert_current, path_of, read};

const TABLE: &str = "worker/package/generated/error-texts.js";
const OUTCOMES: &str = "worker/package/generated/outcomes.js";
const TYPES: &str = "worker/package/index.d.ts";
const PAGE: &str = "docs/errors.md";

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
    ("InvitationNeeded", "this member needs an invitation", None),
    ("JoinRefused", "kvorum: this member is refused: ", None),
    ("DirectoryLost", "the directory * was *", Some(15)),
    ("NoStorage", "kvorum: no Worker can be started", None),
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

/// The name of a kind, and what the error means and what to do.
type Kind = (String, String);

#[test]
fn the_table_of_texts_is_current() {
    // One of etcd's texts may begin with another.
    let mut of_etcd = texts_of(Error::ENTRIES);
    of_etcd.sort_by(|one, other| other.1.cmp(one.1));
    let texts = [&texts_of(ErrorKind::ENTRIES), SCRIPT_TEXTS, FOREIGN_TEXTS, &of_etcd].concat();
    let row = |(kind, text, code): &Text| {
        let code = code.map(|code| format!(", {code}")).unwrap_or_default();
        format!("  ['{kind}', {text:?}{code}],\n")
    };
    assert_current(TABLE, &format!("{HEADER}{}];\n", texts.iter().map(row).collect::<String>()));
}

#[test]
fn the_outcomes_are_current() {
    let is_refusal = |number: &u32| !code_leaves_doubt(Code::of(*number));
    let codes: Vec<_> = (1..=Code::Unauthenticated as u32).filter(is_refusal).collect();
    let (refusals, uncertain) = (kinds_against_code(false), kinds_against_code(true));
    let script = format!(
        "// Whether a write may have been applied, as `Error::may_have_been_applied` of Rust says.
// `cargo xtask fix` writes this file: do not edit it.

/** The codes which mean that a request had no effect. */
export const REFUSAL_CODES = {codes:?};

/** The kinds which mean that, whatever their code. */
export const REFUSAL_KINDS = {refusals:?};

/** The kinds after which a write may have been applied, whatever their code. */
export const UNCERTAIN_KINDS = {uncertain:?};
"
    );
    assert_current(OUTCOMES, &script);
}

#[test]
fn the_type_is_current() {
    let kinds = kinds_by_origin().into_iter().flat_map(|(_, kinds)| kinds);
    let names: Vec<_> = kinds.map(|(name, _)| format!("| '{name}'")).collect();
    let lines: Vec<_> = names.chunks(4).map(|line| format!("  {}", line.join(" "))).collect();

    let (types, start, end) = (read(TYPES), "export type ErrorKind = keyof typeof Code\n", ";\n");
    let (before, rest) = types.split_once(start).expect("the package declares ErrorKind");
    let (_, after) = rest.split_once(end).expect("the declaration ends");
    assert_current(TYPES, &[before, start, &lines.join("\n"), end, after].concat());
}

#[test]
fn the_page_is_current() {
    let saved = read(PAGE);
    let (intro, _) = saved.split_once("\n## Errors of ").expect("the page has tables of errors");
    let mut page = intro.to_owned();
    for (origin, kinds) in kinds_by_origin() {
        page += &format!("\n## Errors of {origin}\n\n");
        page += "| kind | what has happened, and what to do |\n|---|---|\n";
        page.extend(kinds.iter().map(|(name, about)| format!("| `{name}` | {about} |\n")));
    }
    assert_current(PAGE, &page);
}

#[test]
fn each_text_of_scripts_has_a_kind() {
    let kinds = script_kinds();
    for (name, ..) in SCRIPT_TEXTS {
        assert!(kinds.iter().any(|(kind, _)| kind == name), "{OF_SCRIPTS} lacks {name}");
    }
}

/// The kind of a reworded message would no longer be found.
#[test]
fn no_message_has_been_reworded() {
    // A guest's host gives its node the text of `Offline`.
    let (mut of_scripts, of_members): (Vec<_>, _) =
        texts_of(ErrorKind::ENTRIES).into_iter().partition(|(kind, ..)| *kind == "Offline");
    of_scripts.extend(SCRIPT_TEXTS);
    for (dir, texts) in [("crates/member", of_members), ("worker/package", of_scripts)] {
        let sources = sources_in(&path_of(dir));
        for (kind, text, _) in texts {
            for piece in text.split('*') {
                assert!(sources.contains(piece), "{dir} never says {piece:?}, as {kind} needs");
            }
        }
    }
}

/// The kinds for which `may_have_been_applied` has this answer, although their code may suggest the
/// other one.
fn kinds_against_code(answer: bool) -> Vec<&'static str> {
    // A kind of members has no fixed code, so it is tried with one that has the other answer.
    let opposite = if answer { Code::InvalidArgument } else { Code::Unavailable };
    let differs = |entry: &&KindEntry| {
        let error = Error::of(opposite, entry.texts[0].into());
        error.may_have_been_applied() == answer && code_leaves_doubt(error.code()) != answer
    };
    ErrorKind::ENTRIES.iter().chain(Error::ENTRIES).filter(differs).map(|it| it.name).collect()
}

/// Whether a write may have been applied if its error has this code, and no kind.
fn code_leaves_doubt(code: Code) -> bool {
    Error::of(code, String::new()).may_have_been_applied()
}

fn kinds_by_origin() -> [(&'static str, Vec<Kind>); 3] {
    let kind = |entry: &KindEntry| (entry.name.to_owned(), entry.about.to_owned());
    [
        ("the package", script_kinds()),
        ("members", ErrorKind::ENTRIES.iter().map(kind).collect()),
        ("etcd", Error::ENTRIES.iter().map(kind).collect()),
    ]
}

/// The properties of the type `OwnKinds`.
fn script_kinds() -> Vec<Kind> {
    let kind = |property: &str| {
        let text = property.split(" */").next()?.trim().replace("\n *   ", " ");
        let (name, about) = text.split_once(' ')?;
        Some((name.to_owned(), about.to_owned()))
    };
    read(OF_SCRIPTS).split(" * @property {never} ").skip(1).filter_map(kind).collect()
}

fn texts_of(entries: &[KindEntry]) -> Vec<Text<'static>> {
    let mut texts = Vec::new();
    for entry in entries {
        texts.extend(entry.texts.iter().map(|text| (entry.name, *text, None)));
    }
    texts
}

/// The code below a directory, without tests and the lists of texts themselves. The lines of Rust's
/// strings are joined.
fn sources_in(dir: &Path) -> String {
    let mut sources = String::new();
    for entry in fs::read_dir(dir).expect("list the sources") {
        let path = entry.expect("list the sources").path();
        if ["generated", "tests", OF_MEMBERS].iter().any(|end| path.ends_with(end)) {
            continue;
        }
        if path.is_dir() {
            sources += &sources_in(&path);
        } else if path.extension().is_some_and(|kind| kind == "rs" || kind == "js") {
            let source = fs::read_to_string(&path).expect("read the source");
            sources.extend(source.split("\\\n").map(str::trim_start));
        }
    }
    sources
}
