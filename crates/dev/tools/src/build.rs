//! `cargo xtask build`: builds the native program, and the site that browsers load.

use std::path::{Path, PathBuf};
use std::process::Command;

use anyhow::Result;
use clap::Args;

use crate::compile::Kind;
use crate::packaging::bundle::Form;
use crate::packaging::{generated, site};
use crate::{root, run};

/// Options of `cargo xtask build`.
#[derive(Args, Clone, Copy, Default)]
pub(crate) struct Options {
    /// Leave names and debug information in the wasm, and do not optimise it.
    #[arg(long)]
    pub(crate) debug_wasm: bool,
    /// Compress the site quickly, as `up` does. It is in target/site-dev.
    #[arg(long, conflicts_with = "debug_wasm")]
    pub(crate) quick_wasm: bool,
    /// Build only the site, not the native program.
    #[arg(long)]
    pub(crate) page_only: bool,
}

/// Builds the site, and the program with the site embedded. Returns the site's directory.
pub(crate) fn build(options: Options) -> Result<PathBuf> {
    let kind = match options {
        Options { debug_wasm: true, .. } => Kind::Debug,
        Options { quick_wasm: true, .. } => Kind::Local,
        _ => Kind::Release,
    };
    let site = site(kind)?;
    if !options.page_only {
        // Pass the site to the program's build script, which would otherwise build it again.
        run::run(&mut program_with(&site, "release"))?;
        run::step("Built", &root::relative(&root::target().join("release/kvorum")));
    }
    Ok(site)
}

/// The command that builds the program with this site in it, and with this profile of cargo.
pub(crate) fn program_with(site: &Path, profile: &str) -> Command {
    let mut cargo = run::cargo();
    cargo
        .args(["build", "--profile", profile, "--package", "kvorum"])
        .env("KVORUM_EMBED_SITE", site);
    cargo
}

/// Builds the site. Each kind of build has its own directory, so that a development build is never
/// shipped.
pub(crate) fn site(kind: Kind) -> Result<PathBuf> {
    let (form, dir) = match kind {
        Kind::Release => (Form::Bundled, "site"),
        _ => (Form::Plain, "site-dev"),
    };
    let dir = root::target().join(dir);
    generated::save(&site::build(kind, form, &dir, None)?)?;
    Ok(dir)
}
