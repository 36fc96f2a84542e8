//! The long test `library`: runs the README of examples/embedded, and the program of
//! docs/library.md. Both are outside of this workspace, with the last commit of this repository as
//! their git dependency.

use std::fs;
use std::path::Path;
use std::process::Command;

use anyhow::{Context, Result, bail, ensure};

use super::tools;
use crate::{root, run};

const EXAMPLE: &str = "examples/embedded";
const PAGE: &str = "docs/library.md";

pub(super) fn check() -> Result<()> {
    let dir = root::target().join("library");
    copy_example(&dir)?;
    let (readme, page) = (read(&format!("{EXAMPLE}/README.md"))?, read(PAGE)?);
    let [setup, one_member, three_members] = blocks(&readme, "sh")[..] else {
        bail!("the README of {EXAMPLE} does not have three blocks of commands");
    };
    run::run(&mut shell(&dir, setup))?;
    run::run(shell(&dir, "cargo check --release").env("PROTOC", "/dev/null"))?;
    for build in fs::read_dir(dir.join("target/release/build"))? {
        ensure!(!build?.path().join("out/site").exists(), "a dependency has built the page");
    }

    // The manual's program joins the project before the build, so that Kvorum is compiled once.
    add_program(&dir, &page)?;
    let protoc = tools::protoc()?;
    let output = |commands| run::output(shell(&dir, commands).env("PROTOC", &protoc));
    // The programs wait for Enter, and the end of their input has the same effect.
    let printed = output(one_member)?;
    ensure!(printed.contains("--endpoints http://"), "one_member has printed {printed:?}");
    ensure!(fs::read_dir(dir.join("my-data"))?.count() > 0, "one_member has stored nothing");
    let printed = output(three_members)?;
    let stops = printed.matches("stop the member at http://").count();
    ensure!(stops == 3, "three_members has printed {printed:?}");
    let printed = output("cargo run --bin greeting")?;
    ensure!(printed.trim() == "hello", "the program of {PAGE} has printed {printed:?}");
    Ok(())
}

/// Copies the example to `dir`, and removes all that an earlier run has left there but its builds.
fn copy_example(dir: &Path) -> Result<()> {
    fs::create_dir_all(dir)?;
    run::run(&mut shell(dir, "find . -mindepth 1 -maxdepth 1 ! -name target -exec rm -r {} +"))?;
    let mut git = run::command("git");
    let files = run::output(git.arg("ls-files").current_dir(root::path(EXAMPLE)))?;
    for file in files.lines() {
        let copy = dir.join(file);
        fs::create_dir_all(copy.parent().unwrap_or(dir))?;
        fs::copy(root::path(EXAMPLE).join(file), copy)?;
    }
    Ok(())
}

/// Adds the manual's program, and its client, to the project.
fn add_program(dir: &Path, page: &str) -> Result<()> {
    let program = *blocks(page, "rust").first().context("no program")?;
    fs::write(dir.join("src/bin/greeting.rs"), program)?;
    let client = page.lines().find(|line| line.starts_with("etcd-client")).context("no client")?;
    let manifest = fs::read_to_string(dir.join("Cargo.toml"))?;
    let manifest = manifest.replace("[dependencies]", &format!("[dependencies]\n{client}"));
    Ok(fs::write(dir.join("Cargo.toml"), manifest)?)
}

fn shell(dir: &Path, commands: &str) -> Command {
    let mut shell = run::command("sh");
    shell.args(["-ec", commands]).current_dir(dir).env_remove("KVORUM_EMBED_SITE");
    shell.env("CARGO_TARGET_DIR", dir.join("target"));
    shell.env("REPOSITORY", format!("file://{}", root::dir().display()));
    shell
}

/// The blocks of code in this language.
fn blocks<'a>(markdown: &'a str, language: &str) -> Vec<&'a str> {
    let fenced = markdown.split("```").skip(1).step_by(2);
    fenced.filter_map(|block| block.strip_prefix(language)?.strip_prefix('\n')).collect()
}

fn read(path: &str) -> Result<String> {
    fs::read_to_string(root::path(path)).with_context(|| format!("cannot read {path}"))
}

#[cfg(test)]
mod tests {
    use super::{EXAMPLE, PAGE, blocks, read};

    #[test]
    fn the_example_has_the_manifest_of_the_manual() {
        let (page, manifest) = (read(PAGE).unwrap(), read(&format!("{EXAMPLE}/Cargo.toml")));
        let lines = blocks(&page, "toml")[0].lines().filter(|it| !it.starts_with("etcd-client"));
        assert!(manifest.unwrap().contains(&Vec::from_iter(lines).join("\n")));
    }

    #[test]
    fn the_readme_has_the_blocks_that_the_long_test_runs() {
        let readme = read(&format!("{EXAMPLE}/README.md")).unwrap();
        assert_eq!(blocks(&readme, "sh").len(), 3);
    }
}
