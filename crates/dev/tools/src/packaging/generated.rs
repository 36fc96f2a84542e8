//! The files that the build makes for scripts to import, in `worker/package/generated`.
//!
//! ```text
//! NAME.js, NAME_bg.wasm   a module of the npm package and of Durable Objects, with its glue code
//!                         as a function
//! kvorum_faults.js        the rules of faults: their glue code, and their module as text
//! site/…                  all modules as the site has them, with wasm-bindgen's own glue code
//! ```

use std::fs;

use anyhow::{Context, Result, bail};
use base64::prelude::{BASE64_STANDARD, Engine as _};

use super::archive::gzip;
use super::bindgen;
use super::site::{Files, collect};
use crate::compile::{self, Kind, Module};
use crate::{root, run};

pub(crate) const DIR: &str = "worker/package/generated/";
pub(super) const SITE_DIR: &str = "worker/package/generated/site/";

/// Compiles the modules. Returns their files by their paths in the repository.
pub(crate) fn modules(modules: &'static [Module], kind: Kind) -> Result<Files> {
    let mut files = Files::new();
    let compiled = compile::modules(modules, kind)?;
    let bound = run::in_parallel(&compiled, 4, |(it, wasm)| bindgen::generate(it.name, wasm, kind));
    for (module, built) in modules.iter().zip(bound) {
        let built = built?;
        collect(&built, &format!("{SITE_DIR}{}", module.dir), &mut files)?;
        if compile::OBJECT_MODULES.iter().any(|object| object.name == module.name) {
            collect(&built, DIR, &mut files)?;
            let glue = format!("{DIR}{}.js", module.name);
            let text = files.get_mut(&glue).with_context(|| format!("there is no {glue}"))?;
            *text = wrap_glue(str::from_utf8(text)?)?.into_bytes();
        }
    }
    Ok(files)
}

/// For a release, replaces the node's module by the faster one.
pub(crate) fn with_fast_node(mut files: Files, kind: Kind) -> Result<Files> {
    if kind == Kind::Release {
        files.extend(modules(&[compile::NODE_MODULE], Kind::Fast)?);
    }
    Ok(files)
}

/// Adds the rules of faults as one script. A test that gives `cluster` the file of the node's
/// module, because its bundler cannot find that, then needs no second file.
pub(super) fn with_faults(mut files: Files, kind: Kind) -> Result<Files> {
    for (module, wasm) in compile::modules(&[compile::FAULTS], kind)? {
        let (name, built) = (module.name, bindgen::generate(module.name, &wasm, kind)?);
        let glue = wrap_glue(&fs::read_to_string(built.join(format!("{name}.js")))?)?;
        let wasm = gzip(&fs::read(built.join(format!("{name}_bg.wasm")))?)?;
        let wasm = BASE64_STANDARD.encode(wasm);
        let script = format!("{glue}export const WASM = '{wasm}';\n");
        files.insert(format!("{DIR}{name}.js"), script.into_bytes());
    }
    Ok(files)
}

/// Whether a path in the repository is that of a module or of its glue code.
pub(crate) fn is_module(path: &str) -> bool {
    let site =
        compile::MODULES.iter().map(|module| format!("{SITE_DIR}{}{}", module.dir, module.name));
    let objects = compile::OBJECT_MODULES.iter().chain([&compile::FAULTS]);
    let objects = objects.map(|module| format!("{DIR}{}", module.name));
    site.chain(objects).any(|stem| matches!(path.strip_prefix(&stem), Some(".js" | "_bg.wasm")))
}

/// Writes the files of modules into the checkout, for editors and for scripts that run from there.
pub(crate) fn save(modules: &Files) -> Result<()> {
    for (path, bytes) in modules {
        let file = root::path(path);
        // An unchanged file keeps its time, or the program's build script would run again.
        if !fs::read(&file).is_ok_and(|saved| saved == *bytes) {
            fs::create_dir_all(file.parent().unwrap_or(&file))?;
            fs::write(&file, bytes).with_context(|| format!("cannot write {path}"))?;
        }
    }
    Ok(())
}

/// The files of `worker/package`, with these modules in place of those that a build has saved.
pub(super) fn package_with(modules: &Files) -> Result<Files> {
    let mut files = Files::new();
    collect(&root::path("worker/package"), "worker/package/", &mut files)?;
    files.retain(|path, _| !path.starts_with(SITE_DIR) && !is_module(path));
    files.extend(modules.clone());
    Ok(files)
}

/// Puts wasm-bindgen's glue code into a function. Unwrapped, the glue code allows only one instance
/// of its wasm module. Each call of the function creates another, so a panic in one instance does
/// not affect the others.
fn wrap_glue(glue: &str) -> Result<String> {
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
    // The glue's own `__wbg_init` looks at `Request` and `Response`, and Node then loads its whole
    // HTTP client.
    let needed = ["function __wbg_get_imports()", "function __wbg_finalize_init(instance, module)"];
    if names.is_empty() || !needed.iter().all(|function| glue.contains(function)) {
        bail!("generated.rs does not support this form of wasm-bindgen's glue code");
    }
    Ok(format!(
        "export async function instantiate(module) {{\n{body}\
         const instance = await WebAssembly.instantiate(module, __wbg_get_imports());\n\
         __wbg_finalize_init(instance, module);\nreturn {{ {} }};\n}}\n",
        names.join(", ")
    ))
}

#[cfg(test)]
mod tests {
    use super::wrap_glue;

    #[test]
    fn the_glue_code_becomes_a_function() {
        let glue = "export class Member {\n}\nexport function lastPanic() {}\n\
            function __wbg_get_imports() {}\nfunction __wbg_finalize_init(instance, module) {}\n\
            export { initSync, __wbg_init as default };\n";
        let text = wrap_glue(glue).unwrap();
        assert!(text.starts_with("export async function instantiate(module) {\nclass Member {\n"));
        assert!(text.ends_with("return { Member, lastPanic };\n}\n"), "{text}");
        assert!(wrap_glue("export class Other {}").is_err());
    }
}
