//! The long test `library`: builds and runs the project of docs/library.md, outside of this
//! workspace, with the last commit of this repository as its git dependency.

use std::fs;

use anyhow::{Context, Result, ensure};

use super::tools;
use crate::{root, run};

pub(super) fn check() -> Result<()> {
    let page = fs::read_to_string(root::path("docs/library.md")).context("docs/library.md")?;
    let block = |language: &str| {
        let (_, rest) = page.split_once(&format!("```{language}\n"))?;
        Some(rest.split_once("```")?.0)
    };
    let url = format!("\"file://{}\"", root::dir().display());
    let dependencies = block("toml").context("no manifest")?.replace("\"URL\"", &url);
    let package = "[package]\nname = \"greeting\"\nedition = \"2024\"\n[workspace]\n";
    let dir = root::target().join("library");
    fs::create_dir_all(dir.join("src"))?;
    // First the project is without its client, which needs protoc.
    let alone = dependencies.replace("etcd-client", "# etcd-client");
    fs::write(dir.join("Cargo.toml"), format!("{package}{alone}"))?;
    fs::write(dir.join("src/main.rs"), "fn main() {}")?;
    let cargo = |args: &[&str]| {
        let mut cargo = run::cargo();
        cargo.args(args).current_dir(&dir).env("CARGO_TARGET_DIR", dir.join("target"));
        cargo.env_remove("KVORUM_EMBED_SITE");
        cargo
    };
    run::run(&mut cargo(&["generate-lockfile"]))?;
    run::run(cargo(&["check", "--release"]).env("PROTOC", "/dev/null"))?;
    for build in fs::read_dir(dir.join("target/release/build"))? {
        ensure!(!build?.path().join("out/site").exists(), "a dependency has built the page");
    }
    fs::write(dir.join("Cargo.toml"), format!("{package}{dependencies}"))?;
    fs::write(dir.join("src/main.rs"), block("rust").context("no program")?)?;
    let printed = run::output(cargo(&["run"]).env("PROTOC", tools::protoc()?))?;
    ensure!(printed.trim() == "hello", "the program has printed {printed:?}");
    Ok(())
}
