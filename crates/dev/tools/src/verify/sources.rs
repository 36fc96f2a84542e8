//! Checks that the core crates, which must be deterministic and run in wasm, use no clock, threads,
//! files or platform-specific code. `edges.rs` lists these crates.

use std::fs;

use anyhow::Result;
use cargo_metadata::Metadata;

use super::{edges, fail_if_any, lines};
use crate::root;

/// Code that core crates must not contain.
const BANNED: &[&str] = &[
    "cfg(target_arch",
    "std::time::Instant",
    "std::time::SystemTime",
    "Instant::now",
    "SystemTime::now",
    "std::thread",
    "std::net",
    "std::fs",
    "std::env",
    "std::process",
    "async fn",
    "async move",
    "thread_rng",
    "OsRng",
    "HashMap",
    "HashSet",
    "wasm_bindgen",
    "web_sys",
];

/// The only file of the core that may use the file system. It is behind a cargo feature.
const STD_FS: &str = "crates/member/storage/src/std_fs.rs";

/// The crate whose state machines are written as futures, which it polls itself without a runtime.
const POLLS_ITS_FUTURES: &str = "crates/faults/";

/// Checks the sources of the core, without their tests.
pub(super) fn check(metadata: &Metadata) -> Result<()> {
    let mut findings = Vec::new();
    let mut core = Vec::new();
    for package in metadata.workspace_packages() {
        let dir = package.manifest_path.with_file_name("src");
        if edges::core().any(|name| name == package.name.as_str()) {
            core.push(root::relative(dir.as_std_path()));
        }
    }
    for path in lines::files()? {
        let inside = core.iter().any(|dir| path.starts_with(dir)) && path.ends_with(".rs");
        if inside && path != STD_FS {
            // Skip unreadable files: git still lists a deleted file until the deletion is staged.
            if let Ok(text) = fs::read_to_string(root::path(&path)) {
                findings.extend(findings_in(&path, &text));
            }
        }
    }
    fail_if_any(findings)
}

fn findings_in(path: &str, text: &str) -> Vec<String> {
    let mut findings = Vec::new();
    for (number, line) in (1..).zip(text.lines()) {
        // Stop at the test module, which by convention is at the end of the file.
        if line.trim_start().starts_with("#[cfg(test)]") && !line.contains(';') {
            break;
        }
        // Comments may mention forbidden code.
        let code = line.split("//").next().unwrap_or_default();
        let is_allowed =
            |word: &str| word.starts_with("async") && path.starts_with(POLLS_ITS_FUTURES);
        for banned in BANNED.iter().filter(|word| code.contains(**word) && !is_allowed(word)) {
            findings.push(format!("{path}:{number}: `{banned}` in the core"));
        }
    }
    findings
}

#[cfg(test)]
mod tests {
    use super::{BANNED, findings_in};

    #[test]
    fn banned_words_are_found_only_in_code() {
        for banned in BANNED {
            assert_eq!(findings_in("a.rs", &format!("let x = {banned};")).len().min(1), 1);
            assert!(findings_in("a.rs", &format!("// {banned}")).is_empty());
            assert!(findings_in("a.rs", &format!("#[cfg(test)]\nmod t {{ {banned} }}")).is_empty());
        }
    }
}
