//! Checks the names in the top directory, the length and width of files, leftover debugging code,
//! and the first words of comments.

use std::fs;

use anyhow::{Context, Result};

use super::fail_if_any;
use crate::{root, run};

/// The names that are allowed in the top directory.
const TOP_LEVEL_NAMES: &[&str] = &[
    ".cargo",
    ".ci",
    ".dockerignore",
    ".gitattributes",
    ".github",
    ".gitignore",
    "ARCHITECTURE.md",
    "CHANGELOG.md",
    "CONTRIBUTING.md",
    "Cargo.lock",
    "Cargo.toml",
    "LICENSE",
    "README.md",
    "SECURITY.md",
    "clippy.toml",
    "crates",
    "docs",
    "examples",
    "index.html",
    "rust-toolchain.toml",
    "rustfmt.toml",
    "tests",
    "web",
    "worker",
];

/// The maximum number of lines in a hand-written file.
const LINES_MAX: usize = 1000;
/// The maximum width of a line of Rust.
const COLUMNS_MAX: usize = 100;
/// The suffixes of hand-written files.
const SOURCE_SUFFIXES: &[&str] = &[".rs", ".js", ".mjs", ".css", ".html", ".md", ".toml"];
/// Markers that must not remain in Rust code. They are split, so that this file does not contain
/// them.
const LEFTOVERS: &[&str] =
    &[concat!("FIX", "ME"), concat!("XX", "X:"), concat!("todo", "!("), concat!("dbg", "!(")];

/// Beginnings of comments that do not name their subject.
const UNCLEAR_OPENINGS: &[&str] = &[
    "All that ",
    "It does",
    "Nothing that ",
    "Of a ",
    "Of an ",
    "Of the ",
    "One that ",
    "One with ",
    "So long ",
    "So many ",
    "So much ",
    "So often ",
    "So soon ",
    "Such a ",
    "That of ",
    "The same",
    "Those of ",
    "What no ",
    "Whoever ",
];

/// Checks every file that git tracks or would add.
pub(super) fn check() -> Result<()> {
    let mut findings = Vec::new();
    for path in files()? {
        let top = path.split('/').next().unwrap_or_default();
        if !TOP_LEVEL_NAMES.contains(&top) {
            findings.push(format!("{top}: not an allowed top-level name (verify/lines.rs)"));
        }
        if SOURCE_SUFFIXES.iter().any(|end| path.ends_with(end)) {
            // Skip unreadable files: git still lists a deleted file until the deletion is staged.
            if let Ok(text) = fs::read_to_string(root::path(&path)) {
                findings.extend(findings_in(&path, &text));
            }
        }
    }
    findings.dedup();
    fail_if_any(findings)
}

/// The files of the repository, by their paths.
pub(super) fn files() -> Result<Vec<String>> {
    let mut git = run::command("git");
    git.args(["ls-files", "--cached", "--others", "--exclude-standard"]);
    let list = run::output(&mut git).context("cannot list the files with git")?;
    Ok(list.lines().map(str::to_owned).collect())
}

fn findings_in(path: &str, text: &str) -> Vec<String> {
    let mut findings = Vec::new();
    let count = text.lines().count();
    if count > LINES_MAX && !path.starts_with(super::reference::DIR) {
        findings.push(format!("{path}: {count} lines, more than {LINES_MAX}"));
    }
    if !path.ends_with(".rs") {
        return findings;
    }
    let mut previous_comment = None;
    for (number, line) in (1..).zip(text.lines()) {
        let comment = comment(line);
        if let Some(opening) =
            comment.filter(|_| previous_comment.is_none()).and_then(unclear_opening)
        {
            let opening = opening.trim_end();
            findings.push(format!("{path}:{number}: the comment lacks a subject: {opening:?} …"));
        }
        previous_comment = comment;
        let columns = line.chars().count();
        if columns > COLUMNS_MAX {
            findings.push(format!("{path}:{number}: {columns} columns, more than {COLUMNS_MAX}"));
        }
        for leftover in LEFTOVERS.iter().filter(|leftover| line.contains(**leftover)) {
            findings.push(format!("{path}:{number}: `{leftover}` was left in"));
        }
    }
    findings
}

/// The text of a line that is a comment.
fn comment(line: &str) -> Option<&str> {
    let text = line.trim_start().strip_prefix("//")?;
    Some(text.trim_start_matches(['/', '!']).trim_start())
}

fn unclear_opening(comment: &str) -> Option<&'static str> {
    UNCLEAR_OPENINGS.iter().copied().find(|opening| comment.starts_with(opening))
}

#[cfg(test)]
mod tests {
    use super::{COLUMNS_MAX, LEFTOVERS, LINES_MAX, findings_in};

    #[test]
    fn unclear_openings_are_found() {
        let unclear = ["/// ", "So many members vote.\n"].concat();
        assert_eq!(findings_in("a.rs", &unclear).len(), 1);
        assert!(findings_in("a.rs", &format!("/// The majority:\n{unclear}")).is_empty());
    }

    #[test]
    fn limits_are_found_at_their_edge() {
        let wide = "x".repeat(COLUMNS_MAX);
        assert!(findings_in("a.rs", &wide).is_empty());
        assert_eq!(findings_in("a.rs", &format!("{wide}x")).len(), 1);
        assert!(findings_in("a.css", &"\n".repeat(LINES_MAX)).is_empty());
        assert_eq!(findings_in("a.css", &"\n".repeat(LINES_MAX + 1)).len(), 1);
    }

    #[test]
    fn leftovers_are_found() {
        for leftover in LEFTOVERS {
            assert_eq!(findings_in("a.rs", &format!("    {leftover}x);")).len(), 1, "{leftover}");
        }
    }
}
