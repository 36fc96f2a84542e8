//! Checks that the modules of the crates `kvorum` and `node` use only those below them, so that
//! none is part of a circle.

use std::fs;
use std::path::Path;

use anyhow::{Context, Result};

use super::fail_if_any;
use crate::root;

/// The sources of each crate, and its modules.
const CRATES: [(&str, &[&str]); 2] =
    [("crates/kvorum/src", KVORUM), ("crates/member/node/src", NODE)];

/// The modules of `kvorum`, the lowest first.
const KVORUM: &[&str] = &[
    "fuzz_harness",
    "directories",
    "file_modes",
    "files",
    "flags",
    "log",
    "long_work",
    "member_database",
    "restored",
    "resume",
    "metrics",
    "transport",
    "grpc_client",
    "calls",
    "services",
    "archive",
    "server",
    "library",
    "testing",
    "commands",
    "javascript",
    "lib",
    "main",
];

/// The modules of `node`, the lowest first.
const NODE: &[&str] = &[
    "sorted",
    "clock",
    "rng",
    "slot",
    "generations",
    "auth",
    "retention",
    "host",
    "consensus",
    "state",
    "formation",
    "identity",
    "directories",
    "peers",
    "clients",
    "local",
    "waiting",
    "proposals",
    "leases",
    "space",
    "comparison",
    "members",
    "snapshots",
    "jobs",
    "reads",
    "writes",
    "apply",
    "requests",
    "running",
    "node",
    "testing",
    "lib",
];

pub(super) fn check() -> Result<()> {
    let mut all = Vec::new();
    for (sources, layers) in CRATES {
        all.extend(check_crate(&root::path(sources), layers)?);
    }
    fail_if_any(all)
}

fn check_crate(sources: &Path, layers: &[&str]) -> Result<Vec<String>> {
    let (mut pending, mut all) = (vec![sources.to_owned()], Vec::new());
    while let Some(path) = pending.pop() {
        let context = || format!("cannot read {}", path.display());
        if path.is_dir() {
            for entry in fs::read_dir(&path).with_context(context)? {
                pending.push(entry?.path());
            }
        } else if path.extension().is_some_and(|kind| kind == "rs") && !path.ends_with("tests.rs") {
            let text = fs::read_to_string(&path).with_context(context)?;
            all.extend(findings(layers, path.strip_prefix(sources)?, &text));
        }
    }
    Ok(all)
}

/// What a file, whose path is relative to `src`, uses of the modules above its own.
fn findings(layers: &[&str], file: &Path, text: &str) -> Vec<String> {
    let layer = |name: &str| layers.iter().position(|layer| *layer == name);
    let name = file.display().to_string();
    let Some(own) = name.split(['/', '.']).next().and_then(layer) else {
        return vec![format!("the module of {name} is not listed in verify/layers.rs")];
    };
    let code: Vec<_> = text.lines().filter(|line| !line.trim_start().starts_with("//")).collect();
    // Enough steps of `super` lead to the crate, too.
    let depth = file.components().count() - usize::from(file.ends_with("mod.rs"));
    let code = code.join("\n").replace(&format!("\nuse {}", "super::".repeat(depth)), "\ncrate::");
    let paths = code.split("crate::").skip(1).flat_map(|rest| match rest.strip_prefix('{') {
        Some(list) => list.split(';').next().unwrap_or_default().split(',').collect(),
        None => vec![rest],
    });
    let is_end = |letter: char| !letter.is_alphanumeric() && letter != '_';
    let used = paths.filter_map(|path| path.trim_start().split(is_end).next());
    let above = used.filter(|module| layer(module).is_some_and(|other| other > own));
    above.map(|module| format!("{name} may not use `{module}`, which is above it")).collect()
}

#[cfg(test)]
mod tests {
    use super::{KVORUM, NODE, findings};

    #[test]
    fn only_uses_of_higher_modules_are_found() {
        let count = |file: &str, text| findings(KVORUM, file.as_ref(), text).len();
        assert_eq!(count("server/mod.rs", "use crate::{log, server::flags};"), 0);
        assert_eq!(count("log.rs", "// See crate::server.\nuse crate::server::flags;"), 1);
        assert_eq!(count("transport/tls/mod.rs", "use crate::{log,\n  services, server};"), 2);
        assert_eq!(count("utils.rs", ""), 1);
    }

    #[test]
    fn a_path_through_super_is_found_too() {
        let count = |file: &str, text| findings(NODE, file.as_ref(), text).len();
        assert_eq!(count("space/mod.rs", "\nuse super::running::Running;"), 1);
        assert_eq!(count("space/disk.rs", "\nuse super::super::running::Running;"), 1);
        assert_eq!(count("peers/frames.rs", "\nuse super::node::Other;"), 0);
    }
}
