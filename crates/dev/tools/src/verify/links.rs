//! Checks that each link in a Markdown file leads to a file and a heading that exist, and that
//! the index lists every page of the manual.

use std::fs;

use anyhow::Result;

use super::{fail_if_any, lines};
use crate::markdown::{self, Target};
use crate::packaging::manual;
use crate::root;

pub(super) fn check() -> Result<()> {
    let listed = manual::pages()?;
    let mut findings = Vec::new();
    // The links of lessons name entries of the page's glossary.
    let is_checked = |path: &String| path.ends_with(".md") && !path.starts_with("web/lessons/");
    for path in lines::files()?.into_iter().filter(is_checked) {
        // Skip unreadable files: git still lists a deleted file until the deletion is staged.
        let Ok(text) = fs::read_to_string(root::path(&path)) else { continue };
        findings.extend(broken_links(&path, &text));
        let is_page = path.starts_with("docs/") && !path.starts_with("docs/internals/");
        if is_page && path != manual::INDEX && !listed.contains(&path) {
            findings.push(format!("{path}: {} does not list this page", manual::INDEX));
        }
    }
    fail_if_any(findings)
}

fn broken_links(path: &str, text: &str) -> Vec<String> {
    let urls = markdown::urls(text).into_iter();
    let broken = urls.filter(|url| Target::of(url, path).is_some_and(|target| !exists(&target)));
    broken.map(|url| format!("{path}: the link {url} leads nowhere")).collect()
}

fn exists(target: &Target<'_>) -> bool {
    let file = root::path(&target.path);
    match target.fragment.strip_prefix('#').filter(|_| target.path.ends_with(".md")) {
        Some(id) => fs::read_to_string(file)
            .is_ok_and(|text| markdown::anchors(&text).iter().any(|anchor| anchor == id)),
        None => file.exists(),
    }
}

#[cfg(test)]
mod tests {
    use super::broken_links;

    #[test]
    fn missing_files_and_headings_are_found() {
        let count = |text| broken_links("docs/a.md", text).len();
        assert_eq!(count("[a](../README.md#status) [b](../crates) [c](https://a.b/c)"), 0);
        assert_eq!(count("[a](../README.md#no-such-heading)"), 1);
        assert_eq!(count("![a](no-such-file.webp)"), 1);
    }
}
