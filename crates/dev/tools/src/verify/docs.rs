//! Checks that ARCHITECTURE.md describes every crate, and no others.

use std::collections::BTreeSet;
use std::fs;

use anyhow::{Context, Result};
use cargo_metadata::Metadata;

use super::fail_if_any;
use crate::root;

/// Compares the list of crates in ARCHITECTURE.md with the workspace.
pub(super) fn check(metadata: &Metadata) -> Result<()> {
    let text = fs::read_to_string(root::path("ARCHITECTURE.md")).context("ARCHITECTURE.md")?;
    let crates = metadata
        .workspace_packages()
        .into_iter()
        .filter_map(|package| {
            let dir = package.manifest_path.parent()?;
            Some(dir.strip_prefix(root::dir()).ok()?.to_string())
        })
        .collect();
    fail_if_any(findings(&text, &crates))
}

fn findings(text: &str, crates: &BTreeSet<String>) -> Vec<String> {
    let listed_dirs = listed_dirs(text);
    let missing = crates
        .iter()
        .filter(|dir| !listed_dirs.contains(*dir))
        .map(|dir| format!("ARCHITECTURE.md does not name `{dir}`"));
    let gone = listed_dirs
        .iter()
        .filter(|dir| dir.starts_with("crates/") && !crates.contains(*dir))
        .map(|dir| format!("ARCHITECTURE.md names `{dir}`, which is not a crate"));
    missing.chain(gone).collect()
}

/// The directories in the list, from entries such as `- **crates/NAME**`.
fn listed_dirs(text: &str) -> BTreeSet<String> {
    let entries = text.lines().filter_map(|line| line.strip_prefix("- **")?.split_once("**"));
    entries.map(|(dir, _)| dir.to_owned()).collect()
}

#[cfg(test)]
mod tests {
    use super::findings;

    #[test]
    fn missing_and_removed_crates_are_found() {
        let crates = ["crates/member/api", "web"].map(String::from).into();
        let findings = |text| findings(text, &crates).len();
        assert_eq!(
            findings("- **crates/member/api**: data\n- **web** (`kvorum-web`): the page"),
            0
        );
        assert_eq!(findings("- **crates/member/api**: data, for **web**"), 1);
        assert_eq!(findings("- **crates/member/api**\n- **web**\n- **crates/old**"), 1);
    }
}
