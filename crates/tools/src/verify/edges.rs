//! Checks which crate may depend on which. ARCHITECTURE.md says why.

use std::collections::{BTreeMap, BTreeSet};

use anyhow::Result;
use cargo_metadata::{DependencyKind, Metadata, Package};

use super::none;

/// The allowed dependencies between the crates of this workspace.
const EDGES: &[(&str, &[&str])] = &[
    ("api", &[]),
    ("archive", &["api"]),
    ("backup", &["api"]),
    ("mvcc", &["api"]),
    ("wal", &[]),
    ("storage", &["mvcc", "wal"]),
    ("node", &["api", "mvcc", "wal"]),
    ("migrate", &["api", "mvcc", "node", "storage", "wal"]),
    ("client", &["api"]),
    ("recipes", &["api"]),
    ("relay", &["api"]),
    ("sidecar", &["api", "archive", "backup", "mvcc"]),
    ("etcd-log", &["api"]),
    ("etcdpb", &["api"]),
    ("gateway", &[]),
    ("ctl", &["api", "backup", "gateway"]),
    (
        "kvorum",
        &[
            "api", "archive", "backup", "client", "ctl", "etcd-log", "etcdpb", "gateway",
            "migrate", "node", "recipes", "relay", "sidecar", "storage",
        ],
    ),
    // The simulator's disk returns the contents of a log, in types of `wal`.
    ("sim", &["api", "client", "mvcc", "node", "relay", "storage", "wal"]),
    ("lab", &["api", "node", "sim", "storage", "web"]),
    ("disk", &["storage"]),
    ("convert", &["disk", "migrate", "node", "storage"]),
    ("sidecar-js", &["api", "gateway", "sidecar"]),
    ("tabs", &["relay"]),
    ("web", &["api", "client"]),
    (
        "worker",
        &["api", "client", "disk", "etcdpb", "gateway", "node", "recipes", "relay", "storage"],
    ),
    ("terminal", &["api", "backup", "ctl"]),
    ("protobuf", &[]),
    ("raft-proto", &[]),
    ("tools", &[]),
    ("xtask", &[]),
];

/// Additional dependencies that are allowed for tests.
const TEST_EDGES: &[(&str, &[&str])] = &[
    ("gateway", &["api"]),
    ("storage", &["api"]),
    ("node", &["sim", "storage"]),
    ("kvorum", &["sim"]),
    ("worker", &["mvcc", "sim", "wal"]),
];

/// The external crates that each core crate may use. The core must have no clock, OS randomness,
/// threads, async runtime or browser APIs.
const CORE: &[(&str, &[&str])] = &[
    ("api", &["bytes", "postcard", "prost", "serde", "sha2", "thiserror"]),
    ("mvcc", &["bytes", "crc32c", "goldenscript", "litemap", "prost", "thiserror"]),
    ("wal", &["bytes", "crc32c", "goldenscript", "litemap", "thiserror"]),
    // redb uses a storage backend of this crate. fs4 is only for the files of native hosts, in
    // std_fs.
    ("storage", &["bytes", "crc32c", "fs4", "goldenscript", "litemap", "redb", "thiserror"]),
    (
        "node",
        &[
            "base64",
            "blowfish",
            "bytes",
            // Private clusters need a cipher. The host provides the randomness for its nonces.
            "chacha20poly1305",
            "goldenscript",
            "litemap",
            "postcard",
            "prost",
            "raft",
            "serde",
            "sha2",
            "slog",
            "thiserror",
        ],
    ),
    // As in the node, the host provides the nonces.
    ("archive", &["chacha20poly1305", "crc32c", "prost", "sha2", "thiserror"]),
    ("migrate", &["postcard", "serde", "thiserror"]),
    ("etcd-log", &["crc32c", "thiserror"]),
    ("client", &["bytes", "goldenscript", "litemap", "serde", "thiserror"]),
    ("relay", &["bytes", "goldenscript", "serde", "thiserror"]),
    ("gateway", &["base64"]),
];

/// External crates, each with the only crates that may use it.
const ONLY: &[(&str, &[&str])] = &[
    ("raft", &["node"]),
    ("raft-proto", &["node"]),
    ("redb", &["storage"]),
    ("fs4", &["storage"]),
    ("prost", &["api", "archive", "etcdpb", "mvcc", "node", "protobuf", "raft-proto"]),
    ("tonic", &["etcdpb", "kvorum"]),
    ("tonic-prost", &["etcdpb", "kvorum"]),
    ("leptos", &["lab", "web"]),
];

/// Dependencies that must not exist, not even indirectly.
const NEVER: &[(&str, &str)] =
    &[("web", "node"), ("web", "mvcc"), ("mvcc", "wal"), ("wal", "mvcc")];

/// Checks the workspace.
pub(super) fn check(metadata: &Metadata) -> Result<()> {
    let crates: Vec<Crate> = metadata.workspace_packages().into_iter().map(Crate::of).collect();
    none(findings(&crates))
}

/// A crate of this workspace, with its dependencies.
#[derive(Debug, Default)]
struct Crate {
    name: String,
    ours: BTreeSet<String>,
    ours_in_tests: BTreeSet<String>,
    outside: BTreeSet<String>,
}

impl Crate {
    fn of(package: &Package) -> Self {
        let mut this = Self { name: short(&package.name), ..Self::default() };
        for dependency in &package.dependencies {
            let name = short(&dependency.name);
            let ours = dependency.path.is_some();
            if ours && name == this.name {
                continue; // A crate's tests switch on features of the crate itself.
            }
            match (ours, dependency.kind) {
                (true, DependencyKind::Development) => this.ours_in_tests.insert(name),
                (true, _) => this.ours.insert(name),
                (false, DependencyKind::Normal) => this.outside.insert(name),
                (false, _) => false,
            };
        }
        this
    }
}

fn short(name: &str) -> String {
    name.strip_prefix("kvorum-").unwrap_or(name).to_owned()
}

fn findings(crates: &[Crate]) -> Vec<String> {
    let mut findings = Vec::new();
    for this in crates {
        let name = this.name.as_str();
        let Some(allowed) = row(EDGES, name) else {
            findings.push(format!("{name} is not listed in verify/edges.rs"));
            continue;
        };
        let in_tests = row(TEST_EDGES, name).unwrap_or_default();
        for other in this.ours.iter().filter(|other| !allowed.contains(&other.as_str())) {
            findings.push(format!("{name} may not use {other}"));
        }
        for other in &this.ours_in_tests {
            if !allowed.contains(&other.as_str()) && !in_tests.contains(&other.as_str()) {
                findings.push(format!("{name} may not use {other}, not even in tests"));
            }
        }
        for other in &this.outside {
            if row(CORE, name).is_some_and(|core| !core.contains(&other.as_str())) {
                findings.push(format!("{name} is core: it may not use {other}"));
            }
            if row(ONLY, other).is_some_and(|only| !only.contains(&name)) {
                findings
                    .push(format!("{name} may not use {other}: only {:?} may", row(ONLY, other)));
            }
        }
    }
    for (from, to) in NEVER {
        if reach(crates, from).contains(*to) {
            findings.push(format!("{from} reaches {to} indirectly"));
        }
    }
    findings
}

fn row<'a>(table: &[(&str, &'a [&'a str])], name: &str) -> Option<&'a [&'a str]> {
    table.iter().find(|(who, _)| *who == name).map(|(_, whom)| *whom)
}

/// All crates of this workspace on which a crate depends, directly or not.
fn reach(crates: &[Crate], from: &str) -> BTreeSet<String> {
    let edges: BTreeMap<&str, &BTreeSet<String>> =
        crates.iter().map(|this| (this.name.as_str(), &this.ours)).collect();
    let mut reached = BTreeSet::new();
    let mut open = vec![from.to_owned()];
    while let Some(name) = open.pop() {
        for next in edges.get(name.as_str()).into_iter().copied().flatten() {
            if reached.insert(next.clone()) {
                open.push(next.clone());
            }
        }
    }
    reached
}

/// The names of the core crates.
pub(super) fn core() -> impl Iterator<Item = &'static str> {
    CORE.iter().map(|(name, _)| *name)
}

#[cfg(test)]
mod tests {
    use super::{Crate, EDGES, NEVER, findings, reach};

    fn named(name: &str, ours: &[&str], outside: &[&str]) -> Crate {
        let set = |names: &[&str]| names.iter().map(|&name| name.to_owned()).collect();
        Crate { name: name.into(), ours: set(ours), outside: set(outside), ..Crate::default() }
    }

    #[test]
    fn each_rule_is_enforced() {
        for (bad, message) in [
            (named("mvcc", &["node"], &[]), "mvcc may not use node"),
            (named("client", &[], &["tokio"]), "client is core"),
            (named("worker", &[], &["raft"]), "worker may not use raft"),
            (named("utils", &[], &[]), "not listed"),
        ] {
            let found = findings(&[bad]);
            assert!(found.len() == 1 && found[0].contains(message), "{found:?}");
        }
        let mut tests = named("wal", &[], &[]);
        tests.ours_in_tests.insert("sim".into());
        assert_eq!(findings(&[tests]).len(), 1);
    }

    #[test]
    fn indirect_dependencies_are_found() {
        let crates = [named("web", &["client"], &[]), named("client", &["node"], &[])];
        assert!(reach(&crates, "web").contains("node"));
        assert!(findings(&crates).iter().any(|finding| finding.contains("web reaches node")));
    }

    #[test]
    fn the_list_itself_follows_the_rules() {
        let crates: Vec<_> = EDGES.iter().map(|(name, ours)| named(name, ours, &[])).collect();
        for (from, to) in NEVER {
            assert!(!reach(&crates, from).contains(*to), "{from} reaches {to}");
        }
        // The allowed dependencies have no cycles.
        for this in &crates {
            assert!(!reach(&crates, &this.name).contains(&this.name), "{}", this.name);
        }
    }
}
