//! The reference of the npm package, which TypeDoc writes from its types. The pages are committed,
//! so that a build of the site needs no Node.

use std::path::Path;

use anyhow::{Result, ensure};

use crate::packaging::site::{Files, collect};
use crate::test::tools;
use crate::{root, run};

pub(super) const DIR: &str = "docs/api/";

pub(super) fn check() -> Result<()> {
    let fresh = root::target().join("reference");
    write_to(&fresh)?;
    let pages = |dir: &Path| {
        let mut files = Files::new();
        collect(dir, "", &mut files).map(|()| files)
    };
    ensure!(
        pages(&fresh)? == pages(&root::path(DIR))?,
        "{DIR} is older than the package's types; `cargo xtask fix` writes it again"
    );
    Ok(())
}

pub(super) fn write() -> Result<()> {
    write_to(&root::path(DIR))
}

fn write_to(dir: &Path) -> Result<()> {
    tools::packages(&root::path("tests"), "playwright-core")?;
    tools::packages(&root::path("tests/reference"), "typedoc")?;
    run::run(run::command("node").arg("tests/reference/write.mjs").arg(dir))
}
