//! `cargo xtask dist`: builds a release for this machine's system.

use std::path::{Path, PathBuf};

use anyhow::Result;

use crate::compile::{self, Kind};
use crate::packaging::{dist, package};
use crate::test::tools;
use crate::{build, root, run};

/// The profile of the released program.
const PROFILE: &str = "release-lto";

/// Builds everything, and packs it into `target/dist`.
pub(crate) fn dist() -> Result<()> {
    run::step("Step 1/4", "the page");
    let site = build::site(Kind::Release)?;
    run::step("Step 2/4", "the npm package");
    let package = package::package(Kind::Release)?;
    run::step("Step 3/4", "the program, with the page in it");
    let program = program(&site)?;
    run::step("Step 4/4", "the Go modules, archives and checksums");
    dist::dist(&program, &site, &package)
}

/// Builds the program as it is released, with this site in it. Returns its path.
pub(crate) fn program(site: &Path) -> Result<PathBuf> {
    let mut cargo = build::program_with(site, PROFILE);
    let target = target();
    if let Some(target) = &target {
        compile::add_target(target)?;
        tools::musl()?;
        cargo.args(["--target", target]);
    }
    run::run(&mut cargo)?;
    Ok(root::target().join(target.unwrap_or_default()).join(PROFILE).join("kvorum"))
}

/// The compilation target. On Linux the program is linked with musl, because the C library of
/// another machine may be older than the one here.
fn target() -> Option<String> {
    let musl = format!("{}-unknown-linux-musl", std::env::consts::ARCH);
    cfg!(target_os = "linux").then_some(musl)
}
