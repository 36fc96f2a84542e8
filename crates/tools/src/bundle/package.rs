//! The npm package: the wasm module of a member, the scripts that run it, and a client, in
//! `target/npm/kvorum-VERSION.tgz`.
//!
//! ```text
//! package.json, README.md, *.js, *.d.ts   from worker/package, with placeholders replaced
//! host.js, opfs.js, *.mjs                 from worker, as in the site
//! kvorum_worker.js                        wasm-bindgen's script, as a function
//! kvorum_worker_bg.wasm                   the module
//! kvorum_sidecar.js, …_bg.wasm            the module for read replicas and continuous backups
//! cloudflare/shared                       from worker/cloudflare, with the relay's module
//! page                                    the part of the site that is the console of a store
//! *.cjs, *.d.cts                          the files for Node, converted for `require`
//! ```

mod commonjs;

use std::fs;
use std::num::NonZeroU64;
use std::path::PathBuf;

use crate::compile::{self, Kind};
use crate::{build, root, run};
use anyhow::{Context, Result, bail};

use super::archive::{self, Entry};
use super::bindgen;
use super::site::{Files, collect, fill_placeholders};

/// The scripts in `worker` that the package contains, each with its name in the package.
const HOSTS: [(&str, &str); 4] = [
    ("host.js", "host.js"),
    ("opfs.js", "opfs.js"),
    ("node/files.mjs", "files.mjs"),
    ("node/program.mjs", "program.mjs"),
];

/// Where the package has the code that a store shares with the members of a cluster.
const SHARED_DIR: &str = "cloudflare/shared/";

/// The scripts in `worker/cloudflare` that a store uses.
const SHARED: [&str; 8] = [
    "backups.js",
    "consoles.js",
    "files.js",
    "instances.js",
    "padding.js",
    "r2.js",
    "services.js",
    "sidecar.js",
];

/// The beginnings of the names of those files in the site that run members or the Lab in a page.
const NOT_OF_CONSOLE: [&str; 6] =
    ["convert/", "kvorum_worker", "lab/", "lessons/", "sidecar/", "tabs/"];

/// Builds and packs the package. Returns its path.
pub(crate) fn package() -> Result<PathBuf> {
    let files = files()?;
    let file = root::target().join("npm").join(format!("kvorum-{}.tgz", env!("CARGO_PKG_VERSION")));
    fs::create_dir_all(file.parent().unwrap_or(&file))?;
    let packed = gzip(&archive::tar(files.iter().map(|(name, bytes)| Entry {
        path: format!("package/{name}"),
        bytes,
        // Files that npm links as commands must be executable.
        is_executable: name.starts_with("bin/"),
    }))?)?;
    fs::write(&file, &packed).with_context(|| format!("cannot write {}", file.display()))?;
    run::step("Packed", &format!("{} ({} KB)", root::relative(&file), packed.len() / 1000));
    Ok(file)
}

/// Compresses the package with zopfli, whose gzip output is smaller.
fn gzip(bytes: &[u8]) -> Result<Vec<u8>> {
    // More iterations take longer, and save hardly anything.
    let iteration_count = const { NonZeroU64::new(4).unwrap() };
    let options = zopfli::Options { iteration_count, ..zopfli::Options::default() };
    let mut packed = Vec::new();
    zopfli::compress(options, zopfli::Format::Gzip, bytes, &mut packed)?;
    Ok(packed)
}

fn files() -> Result<Files> {
    let mut files = Files::new();
    collect(&root::path("worker/package"), "", &mut files)?;
    for (module, wasm) in compile::modules(compile::OBJECT_MODULES, Kind::Release)? {
        let is_general = [compile::NODE, compile::SIDECAR.name].contains(&module.name);
        let dir = if is_general { "" } else { SHARED_DIR };
        collect(&bindgen::generate(module.name, &wasm, Kind::Release)?, dir, &mut files)?;
        let glue = format!("{dir}{}.js", module.name);
        let text = files.get_mut(&glue).with_context(|| format!("there is no {glue}"))?;
        *text = wrap_glue(str::from_utf8(text)?)?.into_bytes();
    }
    for name in SHARED {
        let script = fs::read(root::path("worker/cloudflare").join(name))?;
        files.insert(format!("{SHARED_DIR}{name}"), script);
    }
    for (from, to) in HOSTS {
        files.insert(to.into(), fs::read(root::path("worker").join(from))?);
    }
    files.insert("LICENSE".into(), fs::read(root::path("LICENSE"))?);
    for (name, bytes) in &mut files {
        if let Some(text) =
            fill_placeholders(name, bytes, &[("version", env!("CARGO_PKG_VERSION"))])?
        {
            *bytes = text.into_bytes();
        }
    }
    commonjs::add_package(&mut files)?;
    add_page(&mut files)?;
    super::manual::link_package_readme(&mut files)?;
    Ok(files)
}

/// Adds the files that `servePage` serves.
fn add_page(files: &mut Files) -> Result<()> {
    let mut site = Files::new();
    collect(&build::site(Kind::Release)?, "", &mut site)?;
    for (name, bytes) in site {
        let is_packed = name.rsplit('.').next() == Some("br");
        if !is_packed && !NOT_OF_CONSOLE.iter().any(|start| name.starts_with(start)) {
            files.insert(format!("page/{name}"), bytes);
        }
    }
    Ok(())
}

/// Puts wasm-bindgen's glue code into a function. Unwrapped, the glue code allows only one instance
/// of its wasm module. Each call of the function creates another, so a panic in one instance does
/// not affect the others.
pub(crate) fn wrap_glue(glue: &str) -> Result<String> {
    let mut names = Vec::new();
    let mut body = String::new();
    for line in glue.lines() {
        let Some(rest) = line.strip_prefix("export ") else {
            body += &format!("{line}\n");
            continue;
        };
        // Skip the last line, `export { … }`, which exports the functions that initialize the
        // module.
        let Some((_, named)) = rest.split_once(' ').filter(|_| !rest.starts_with('{')) else {
            continue;
        };
        let end = named.find(|c: char| !c.is_ascii_alphanumeric()).unwrap_or(named.len());
        names.push(&named[..end]);
        body += &format!("{rest}\n");
    }
    if names.is_empty() || !glue.contains("async function __wbg_init(") {
        bail!("package.rs does not support this form of wasm-bindgen's glue code");
    }
    Ok(format!(
        "export async function instantiate(module) {{\n{body}\
         await __wbg_init({{ module_or_path: module }});\nreturn {{ {} }};\n}}\n",
        names.join(", ")
    ))
}

#[cfg(test)]
mod tests {
    use super::wrap_glue;

    #[test]
    fn the_glue_code_becomes_a_function() {
        let glue = "export class Member {\n}\nexport function lastPanic() {}\n\
            async function __wbg_init(a) {}\nexport { initSync, __wbg_init as default };\n";
        let text = wrap_glue(glue).unwrap();
        assert!(text.starts_with("export async function instantiate(module) {\nclass Member {\n"));
        assert!(text.ends_with("return { Member, lastPanic };\n}\n"), "{text}");
        assert!(wrap_glue("export class Other {}").is_err());
    }
}
