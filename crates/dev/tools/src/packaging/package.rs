//! The npm package: the wasm module of a member, the scripts that run it, and a client, in
//! `target/npm/kvorum-VERSION.tgz`.
//!
//! ```text
//! package.json, README.md, scripts, types   worker/package, with placeholders replaced
//! kvorum_*_bg.wasm                          the modules, where users' builds copy them from
//! page                                      the part of the site for consoles and guests
//! joined, node/joined-*                     the bundles for `import` and `require` in Node
//! *.d.cts                                   the types for `require`
//! ```

use std::fs;
use std::io::{self, Read as _};
use std::path::{Path, PathBuf};

use anyhow::{Context, Result};
use flate2::read::GzDecoder;

use super::archive::{self, Entry};
use super::bundle::{Form, bundle};
use super::site::{self, Files, fill_placeholders};
use super::{generated, link};
use crate::compile::{self, Kind};
use crate::{root, run};

/// The beginnings of the names of those files in the site that neither a console nor a guest needs.
const NOT_OF_CONSOLE: [&str; 5] = ["convert/", "lab/", "lessons/", "sidecar/", "tabs/"];

/// Builds and packs the package. Returns its path.
pub(crate) fn package(kind: Kind) -> Result<PathBuf> {
    let files = files(kind)?;
    let file = root::target()
        .join(kind.dir("npm"))
        .join(format!("kvorum-{}.tgz", env!("CARGO_PKG_VERSION")));
    if !file.exists() {
        // Recipes install `kvorum-*.tgz`, which must not match another version.
        super::bindgen::remove_dir(&root::target().join(kind.dir("npm")))?;
    }
    fs::create_dir_all(file.parent().unwrap_or(&file))?;
    let tar = archive::tar(files.iter().map(|(name, bytes)| Entry {
        path: format!("package/{name}"),
        bytes,
        // Files that npm links as commands must be executable.
        is_executable: name.starts_with("bin/"),
    }))?;
    // The compression takes some seconds.
    if gunzip(&file).ok().as_ref() != Some(&tar) {
        fs::write(&file, run::timed("Packing", "the npm package", || archive::gzip(&tar))?)
            .with_context(|| format!("cannot write {}", file.display()))?;
    }
    let size = fs::metadata(&file)?.len();
    run::step("Packed", &format!("{} ({} KB)", root::relative(&file), size / 1000));
    Ok(file)
}

fn gunzip(file: &Path) -> io::Result<Vec<u8>> {
    let mut bytes = Vec::new();
    GzDecoder::new(fs::File::open(file)?).read_to_end(&mut bytes)?;
    Ok(bytes)
}

fn files(kind: Kind) -> Result<Files> {
    let modules = generated::modules(compile::MODULES, kind)?;
    generated::save(&modules)?;
    let (mut page, _) = site::assemble(&modules, Form::Bundled, None)?;
    page.retain(|name, _| !NOT_OF_CONSOLE.iter().any(|start| name.starts_with(start)));
    let modules = generated::with_faults(generated::with_fast_node(modules, kind)?, kind)?;
    let is_shipped = |path: &str| !path.starts_with(generated::SITE_DIR);
    let mut files = link::link(&generated::package_with(&modules)?, is_shipped, place)?;
    files.insert("LICENSE".into(), fs::read(root::path("LICENSE"))?);
    for (name, bytes) in &mut files {
        if let Some(text) =
            fill_placeholders(name, bytes, &[("version", env!("CARGO_PKG_VERSION"))])?
        {
            *bytes = text.into_bytes();
        }
    }
    add_commonjs_types(&mut files)?;
    bundle("package", &mut files)?;
    files.extend(page.into_iter().map(|(name, bytes)| (format!("page/{name}"), bytes)));
    super::manual::link_package_readme(&mut files)?;
    Ok(files)
}

/// Adds each `NAME.d.cts` that the manifest names, as a copy of `NAME.d.ts`.
fn add_commonjs_types(files: &mut Files) -> Result<()> {
    let manifest = String::from_utf8(files["package.json"].clone())?;
    for stem in manifest.split('"').filter_map(|it| it.strip_prefix("./")?.strip_suffix(".d.cts")) {
        let types =
            files.get(&format!("{stem}.d.ts")).with_context(|| format!("no {stem}.d.ts"))?;
        let types = str::from_utf8(types)?.replace("./index.js'", "./index.cjs'");
        files.insert(format!("{stem}.d.cts"), types.into_bytes());
    }
    Ok(())
}

/// The name of a source in the package.
fn place(path: &str) -> &str {
    match path.ends_with(".wasm") {
        true => link::file_name(path),
        false => path.trim_start_matches("worker/package/"),
    }
}
