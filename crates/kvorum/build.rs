//! Embeds the site (the built files of the web page) and the commit in the program.
//!
//! ```text
//! KVORUM_EMBED_SITE=DIR    the site in this directory
//! KVORUM_EMBED_SITE=none   no page
//! otherwise                a release of the program builds the site; other builds have no page
//! KVORUM_COMMIT=TEXT       the commit for `--version`, for sources that are not in git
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

/// The environment variable with the directory of a prebuilt site.
const SITE_VAR: &str = "KVORUM_EMBED_SITE";

/// The environment variable with the commit of the sources.
const COMMIT_VAR: &str = "KVORUM_COMMIT";

const BROTLI_SUFFIX: &str = ".br";

/// The sources of the site. It is rebuilt only if one of them changes.
const SOURCES: [&str; 9] = [
    "CHANGELOG.md",
    "Cargo.lock",
    "Cargo.toml",
    "README.md",
    "crates",
    "docs",
    "index.html",
    "web",
    "worker",
];

/// Variables that the outer cargo sets for this build script or its target.
const OUTER_VARS: [&str; 8] = [
    "CARGO_BUILD_TARGET",
    "CARGO_ENCODED_RUSTFLAGS",
    "HOST",
    "RUSTC",
    "RUSTDOC",
    "RUSTFLAGS",
    "TARGET",
    "CARGO_PRIMARY_PACKAGE",
];
/// The name prefixes of further variables that the outer cargo sets.
const OUTER_PREFIXES: [&str; 4] = ["CARGO_CFG_", "CARGO_FEATURE_", "CARGO_MANIFEST_", "CARGO_PKG_"];

fn main() {
    println!("cargo::rerun-if-env-changed={SITE_VAR}");
    println!("cargo::rerun-if-changed=build.rs");
    println!("cargo::rerun-if-env-changed={COMMIT_VAR}");
    let is_release = env::var("PROFILE").is_ok_and(|profile| profile == "release");
    // A debug build names no commit, or each commit would compile this crate and its tests again.
    let commit = env::var(COMMIT_VAR).unwrap_or_else(|_| match is_release {
        true => commit().unwrap_or_else(|| "unknown".into()),
        false => "debug".into(),
    });
    println!("cargo::rustc-env={COMMIT_VAR}={commit}");
    let out = PathBuf::from(env::var_os("OUT_DIR").expect("cargo sets OUT_DIR"));
    // Cargo sets this while it compiles the packages that a command names, not their dependencies.
    let is_program = option_env!("CARGO_PRIMARY_PACKAGE").is_some();
    let site = match env::var_os(SITE_VAR) {
        Some(none) if none == "none" => None,
        Some(site) if !site.is_empty() => {
            let site = PathBuf::from(site);
            println!("cargo::rerun-if-changed={}", site.join("build.json").display());
            Some(site)
        }
        _ => (is_release && is_program).then(|| build_site(&out)),
    };
    fs::write(out.join("site.rs"), table(site.as_deref())).expect("write to OUT_DIR");
}

/// The commit that is checked out, if this file is in git.
fn commit() -> Option<String> {
    let git = |args: &[&str]| {
        let output = Command::new("git").args(args).output().ok()?;
        output.status.success().then(|| String::from_utf8_lossy(&output.stdout).trim().to_owned())
    };
    // Sources that were unpacked inside another repository must not name a commit of that one.
    git(&["ls-files", "--error-unmatch", "build.rs"])?;
    for file in ["HEAD", "logs/HEAD"] {
        let path = git(&["rev-parse", "--git-path", file]).filter(|path| Path::new(path).exists());
        path.inspect(|path| println!("cargo::rerun-if-changed={path}"));
    }
    git(&["rev-parse", "--short=8", "HEAD"])
}

/// Builds the site with the tools of this repository.
fn build_site(out: &Path) -> PathBuf {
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
        if OUTER_VARS.contains(&&*text)
            || OUTER_PREFIXES.iter().any(|prefix| text.starts_with(prefix))
        {
            cargo.env_remove(name);
        }
    }
    let output = cargo.env("CARGO_TARGET_DIR", out.join("target")).output().expect("run cargo");
    if !output.status.success() {
        let log = String::from_utf8_lossy(&output.stderr);
        let last: Vec<&str> = log.lines().rev().take(40).collect();
        let last: Vec<&str> = last.into_iter().rev().collect();
        panic!(
            "the page could not be built; {SITE_VAR}=none builds the program without it\n{}",
            last.join("\n")
        );
    }
    site
}

/// Generates a Rust slice with a row for each file: its name, its original size if it is embedded
/// compressed, and its bytes.
fn table(site: Option<&Path>) -> String {
    let mut files = BTreeMap::new();
    if let Some(site) = site {
        list_files(site, "", &mut files);
        let build = site.join("build.json");
        assert!(build.exists(), "{SITE_VAR} is not a site: {} is missing", build.display());
    }
    let mut table = "&[\n".to_owned();
    for (name, path) in &files {
        if name.strip_suffix(BROTLI_SUFFIX).is_some_and(|plain| files.contains_key(plain)) {
            continue;
        }
        let (size, path) = match files.get(&format!("{name}{BROTLI_SUFFIX}")) {
            Some(compressed) => (fs::metadata(path).ok().map(|file| file.len()), compressed),
            None => (None, path),
        };
        writeln!(table, "({name:?}, {size:?}, include_bytes!({path:?})),").expect("format a row");
    }
    table + "]"
}

fn list_files(dir: &Path, prefix: &str, files: &mut BTreeMap<String, PathBuf>) {
    for entry in fs::read_dir(dir).unwrap_or_else(|error| panic!("{}: {error}", dir.display())) {
        let entry = entry.expect("list the directory");
        let name = format!("{prefix}{}", entry.file_name().to_string_lossy());
        let path = fs::canonicalize(entry.path()).expect("resolve the path");
        if path.is_dir() {
            list_files(&path, &format!("{name}/"), files);
        } else {
            files.insert(name, path);
        }
    }
}
