//! Builds the project for Cloudflare Durable Objects in `target/edge`, ready to be deployed.

use std::fs;
use std::path::{Path, PathBuf};

use crate::compile::{self, Kind};
use crate::{root, run};
use anyhow::{Context, Result};

use super::{bindgen, package};

/// The directory of the project's own files.
const PROJECT: &str = "worker/cloudflare";

/// The scripts that the project shares with the page and the npm package.
const SHARED: [&str; 4] = [
    "worker/host.js",
    "worker/package/s3.js",
    "worker/package/snapshot.js",
    "worker/package/upstream.js",
];

/// Writes all files for the deployment to `target/edge`.
pub(crate) fn build(kind: Kind) -> Result<PathBuf> {
    let dir = root::target().join("edge");
    bindgen::remove_dir(&dir)?;
    fs::create_dir_all(&dir)?;
    for (module, wasm) in compile::modules(compile::OBJECT_MODULES, kind)? {
        copy(&bindgen::generate(module.name, &wasm, kind)?, &dir)?;
        let glue = dir.join(format!("{}.js", module.name));
        fs::write(&glue, package::wrap_glue(&fs::read_to_string(&glue)?)?)?;
    }
    copy(&root::path(PROJECT), &dir)?;
    for shared in SHARED.map(root::path) {
        fs::copy(&shared, dir.join(shared.file_name().unwrap_or_default()))?;
    }
    run::step("Built", "target/edge");
    Ok(dir)
}

/// Copies the files for the deployment: scripts, types, wasm and configuration.
fn copy(from: &Path, to: &Path) -> Result<()> {
    for entry in fs::read_dir(from).with_context(|| format!("cannot list {}", from.display()))? {
        let path = entry?.path();
        let kinds = ["js", "ts", "wasm", "capnp"];
        if path.extension().is_some_and(|kind| kinds.iter().any(|known| kind == *known)) {
            fs::copy(&path, to.join(path.file_name().unwrap_or_default()))?;
        }
    }
    Ok(())
}
