//! `cargo xtask verify`: all static checks of the sources.
//!
//! It changes only files in `target`. `cargo xtask fix` changes the code.

mod docs;
mod edges;
mod features;
mod imports;
mod layers;
mod licences;
mod lines;
mod links;
mod portable_tests;
mod reference;
mod scripts;
mod sources;

use std::process::ExitCode;

use anyhow::{Context, Result, bail};
use cargo_metadata::{CargoOpt, Metadata, MetadataCommand};

use crate::test::native;
use crate::{compile, mutants, root, run};

type Check = (&'static str, fn() -> Result<()>);

/// All checks, the fastest first.
const CHECKS: &[Check] = &[
    ("format", format),
    ("lines", lines::check),
    ("links", links::check),
    ("sources", || sources::check(&metadata()?)),
    ("imports", imports::check),
    ("layers", layers::check),
    ("dependencies", || edges::check(&metadata()?)),
    ("features", features::check),
    ("portable tests", || portable_tests::check(&metadata()?)),
    ("licences", || licences::check(&metadata()?)),
    ("map", || docs::check(&metadata()?)),
    ("scripts", scripts::check),
    ("reference", reference::check),
    ("mutants", mutants::check),
    ("clippy", clippy),
    ("clippy wasm", clippy_wasm),
];

/// Runs all checks, and prints the failed ones again at the end.
pub(crate) fn verify() -> Result<ExitCode> {
    let mut failures = Vec::new();
    for (name, check) in CHECKS {
        if let Err(error) = run::timed("Verifying", name, check) {
            println!("FAILED {name}: {error:#}\n");
            failures.push(*name);
        }
    }
    if failures.is_empty() {
        println!("verify: {} checks passed", CHECKS.len());
        return Ok(ExitCode::SUCCESS);
    }
    println!(
        "verify: {} of {} checks failed: {}",
        failures.len(),
        CHECKS.len(),
        failures.join(", ")
    );
    Ok(ExitCode::FAILURE)
}

/// `cargo xtask fix`: writes the constants for JavaScript, the kinds of errors and the package's
/// reference, formats the code, and applies clippy's suggestions.
pub(crate) fn fix() -> Result<ExitCode> {
    // These tests have the compiled values. Naming their package would compile libraries again.
    let tests = ["test", "--quiet", "--tests", "javascript::"];
    run::run(run::cargo().args(tests).env("UPDATE_GOLDENFILES", "1"))?;
    reference::write()?;
    run::run(run::cargo().args(["fmt", "--all"]))?;
    let clippy = ["clippy", "--fix", "--allow-dirty", "--allow-staged"];
    run::run(run::cargo().args(clippy).args(all_targets()))?;
    run::run(run::cargo().args(["fmt", "--all"]))?;
    scripts::format()?;
    Ok(ExitCode::SUCCESS)
}

fn format() -> Result<()> {
    run::run(run::cargo().args(["fmt", "--all", "--check"]))
}

fn clippy() -> Result<()> {
    run::run(run::cargo().arg("clippy").args(all_targets()).args(["--", "-D", "warnings"]))
}

/// The native targets, with the test programs that `cargo test` leaves out.
fn all_targets() -> impl Iterator<Item = &'static str> {
    ["--all-targets"].into_iter().chain(native::TARGETS)
}

fn clippy_wasm() -> Result<()> {
    // In the profile of the modules, the macros are compiled already.
    let mut cargo = compile::for_wasm("clippy", compile::Kind::Local)?;
    cargo.args(["--lib", "--bins", "--test=browser", "--test=leptos_example"]);
    run::run(cargo.args(["--", "-D", "warnings"]))
}

pub(crate) fn rustdoc() -> Result<()> {
    let mut cargo = run::cargo();
    cargo.args(["doc", "--no-deps", "--document-private-items"]);
    // The examples bring the features of the tests, as for clippy. Without them `sim` would be
    // empty, and cargo would check a hundred libraries again.
    cargo.args(["--lib", "--examples", "--bin", "tools", "--bin", "vopr", "--bin", "xtask"]);
    // Allow links to private items: they work, because those items are documented too.
    run::run(cargo.env("RUSTDOCFLAGS", "-D warnings -A rustdoc::private-intra-doc-links"))
}

fn metadata() -> Result<Metadata> {
    let mut command = MetadataCommand::new();
    command.current_dir(root::dir()).features(CargoOpt::AllFeatures);
    command.exec().context("cargo metadata")
}

/// Fails with all findings, one per line, unless there are none.
fn fail_if_any(findings: Vec<String>) -> Result<()> {
    if findings.is_empty() {
        return Ok(());
    }
    bail!("\n  {}", findings.join("\n  "))
}
