//! Embeds the page's files in the program.
//!
//! ```text
//! KVORUM_EMBED_SITE=DIR    the site in this directory
//! KVORUM_EMBED_SITE=none   no page
//! otherwise                a release builds the site; other builds have no page
//! ```
//!
//! `cargo install` does not run `cargo xtask`, so a release build has to build the site itself. It
//! runs another cargo for the repository's tools, with a target directory of its own.

use std::collections::BTreeMap;
use std::env;
use std::fmt::Write as _;
use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

/// The variable that names an existing site.
const SITE: &str = "KVORUM_EMBED_SITE";

/// The suffix of compressed files.
const PACKED: &str = ".br";

/// The sources of the site. Only changes of these build it again.
const SOURCES: [&str; 7] =
    ["Cargo.lock", "Cargo.toml", "crates", "docs", "index.html", "web", "worker"];

/// Variables that the outer cargo sets for this build script or its target.
const OUTER: [&str; 8] = [
    "CARGO_BUILD_TARGET",
    "CARGO_ENCODED_RUSTFLAGS",
    "HOST",
    "RUSTC",
    "RUSTDOC",
    "RUSTFLAGS",
    "TARGET",
    "CARGO_PRIMARY_PACKAGE",
];
/// Prefixes of such variables.
const OUTER_PREFIXES: [&str; 4] = ["CARGO_CFG_", "CARGO_FEATURE_", "CARGO_MANIFEST_", "CARGO_PKG_"];

fn main() {
    println!("cargo::rerun-if-env-changed={SITE}");
    println!("cargo::rerun-if-changed=build.rs");
    let out = PathBuf::from(env::var_os("OUT_DIR").expect("cargo sets OUT_DIR"));
    let is_release = env::var("PROFILE").is_ok_and(|profile| profile == "release");
    let site = match env::var_os(SITE) {
        Some(none) if none == "none" => None,
        Some(site) if !site.is_empty() => {
            let site = PathBuf::from(site);
            println!("cargo::rerun-if-changed={}", site.join("build.json").display());
            Some(site)
        }
        _ => is_release.then(|| bundle(&out)),
    };
    fs::write(out.join("site.rs"), table(site.as_deref())).expect("OUT_DIR can be written");
}

/// Builds the site with the tools of this repository.
fn bundle(out: &Path) -> PathBuf {
    let root = Path::new(env!("CARGO_MANIFEST_DIR")).join("../..");
    for source in SOURCES {
        println!("cargo::rerun-if-changed={}", root.join(source).display());
    }
    let site = out.join("site");
    let mut cargo = Command::new(env::var_os("CARGO").expect("cargo sets CARGO"));
    cargo.args(["run", "--package", "tools", "--", "site"]).arg(&site).current_dir(&root);
    // The inner cargo must not get the settings that the outer one has for this package and target.
    for (name, _) in env::vars_os() {
        let text = name.to_string_lossy();
        if OUTER.contains(&&*text) || OUTER_PREFIXES.iter().any(|prefix| text.starts_with(prefix)) {
            cargo.env_remove(name);
        }
    }
    let output = cargo.env("CARGO_TARGET_DIR", out.join("target")).output().expect("cargo starts");
    if !output.status.success() {
        let log = String::from_utf8_lossy(&output.stderr);
        let last: Vec<&str> = log.lines().rev().take(40).collect();
        let last: Vec<&str> = last.into_iter().rev().collect();
        panic!(
            "the page could not be built; {SITE}=none builds the program without it\n{}",
            last.join("\n")
        );
    }
    site
}

/// The files as a Rust table: name, size if the file is compressed, and bytes.
fn table(site: Option<&Path>) -> String {
    let mut files = BTreeMap::new();
    if let Some(site) = site {
        list(site, "", &mut files);
        let build = site.join("build.json");
        assert!(build.exists(), "{SITE} is not a site: {} is missing", build.display());
    }
    let mut table = "&[\n".to_owned();
    for (name, path) in &files {
        if name.strip_suffix(PACKED).is_some_and(|plain| files.contains_key(plain)) {
            continue;
        }
        let (size, path) = match files.get(&format!("{name}{PACKED}")) {
            Some(packed) => (fs::metadata(path).ok().map(|file| file.len()), packed),
            None => (None, path),
        };
        writeln!(table, "({name:?}, {size:?}, include_bytes!({path:?})),").expect("it is a string");
    }
    table + "]"
}

fn list(dir: &Path, prefix: &str, files: &mut BTreeMap<String, PathBuf>) {
    for entry in fs::read_dir(dir).unwrap_or_else(|error| panic!("{}: {error}", dir.display())) {
        let entry = entry.expect("the directory can be listed");
        let name = format!("{prefix}{}", entry.file_name().to_string_lossy());
        let path = fs::canonicalize(entry.path()).expect("the file is there");
        if path.is_dir() {
            list(&path, &format!("{name}/"), files);
        } else {
            files.insert(name, path);
        }
    }
}
