//! The two Go modules of `crates/kvorum/fixtures`, in the layout of a Go proxy.
//!
//! ```text
//! MODULE/@v/list, vVERSION.info, vVERSION.mod, vVERSION.zip
//! ```
//!
//! The format is that of "GOPROXY protocol" in Go's reference for modules.

use std::fs;
use std::path::{Path, PathBuf};

use anyhow::{Context, Result};
use flate2::Compression;
use wasm_encoder::RawSection;
use wasmparser::{Parser, Payload};

use super::archive::Entry;
use super::site::{Files, collect};
use super::{bindgen, hooks, wheel};
use crate::compile::{self, CLUSTER, Kind};
use crate::{root, run};

const VERSION: &str = concat!("v", env!("CARGO_PKG_VERSION"));

/// The file with the calls that both modules have.
const SHARED: &str = "kvorumtest.go";

/// Builds the proxy into `target/go`. Returns that directory.
pub(crate) fn build() -> Result<PathBuf> {
    let dir = root::target().join("go");
    write(&proxy()?, &dir)?;
    run::step("Packed", &root::relative(&dir));
    Ok(dir)
}

/// Compiles the cluster. Returns the files of the proxy.
pub(super) fn proxy() -> Result<Files> {
    let (mut with_program, mut with_wasm) = (sources("go")?, sources("go-wasm")?);
    with_wasm.extend(with_program.get(SHARED).map(|bytes| (SHARED.to_owned(), bytes.clone())));
    // Compiled for speed, the module would take twice as long to compile in wazero.
    for (_, wasm) in compile::modules(&[CLUSTER], Kind::Release)? {
        let bytes = fs::read(&wasm).with_context(|| format!("cannot read {}", wasm.display()))?;
        hooks::ensure_absent(CLUSTER.name, &bytes)?;
        with_wasm.insert("cluster.wasm".into(), without_names(&bytes)?);
    }
    let mut files = Files::new();
    for module in [&mut with_program, &mut with_wasm] {
        module.insert("LICENSE".into(), fs::read(root::path("LICENSE")).context("LICENSE")?);
        files.extend(published(module)?);
    }
    Ok(files)
}

/// Replaces a directory by one with these files.
pub(super) fn write(files: &Files, dir: &Path) -> Result<()> {
    bindgen::remove_dir(dir)?;
    for (name, bytes) in files {
        let path = dir.join(name);
        fs::create_dir_all(path.parent().unwrap_or(dir))?;
        fs::write(&path, bytes).with_context(|| format!("cannot write {}", path.display()))?;
    }
    Ok(())
}

fn sources(dir: &str) -> Result<Files> {
    let mut files = Files::new();
    collect(&root::path("crates/kvorum/fixtures").join(dir), "", &mut files)?;
    Ok(files)
}

/// Removes the custom sections of a module. Its names are half of it, and each start reads them.
fn without_names(wasm: &[u8]) -> Result<Vec<u8>> {
    let mut module = wasm_encoder::Module::new();
    for payload in Parser::new(0).parse_all(wasm) {
        let payload = payload?;
        if let Some((id, range)) = payload.as_section()
            && !matches!(payload, Payload::CustomSection(_))
        {
            module.section(&RawSection { id, data: &wasm[range] });
        }
    }
    Ok(module.finish())
}

/// The files by which a proxy serves the module that has these sources.
fn published(sources: &Files) -> Result<Files> {
    let manifest = str::from_utf8(sources.get("go.mod").context("a Go module has no go.mod")?)?;
    let module = manifest.lines().find_map(|line| line.strip_prefix("module "));
    let module = module.context("a go.mod names no module")?;
    let entries = sources.iter().map(|(name, bytes)| Entry {
        path: format!("{module}@{VERSION}/{name}"),
        bytes,
        is_executable: false,
    });
    let stem = format!("{module}/@v/{VERSION}");
    Ok(Files::from([
        (format!("{module}/@v/list"), format!("{VERSION}\n").into()),
        (format!("{stem}.info"), format!("{{\"Version\":\"{VERSION}\"}}\n").into()),
        (format!("{stem}.mod"), manifest.into()),
        (format!("{stem}.zip"), wheel::zip(entries, Compression::default())?),
    ]))
}
