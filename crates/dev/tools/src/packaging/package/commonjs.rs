//! Creates CommonJS copies, `NAME.cjs`, of all modules that Node loads, for `require` and Jest.
//!
//! Only the forms of imports and exports that the package uses are supported, each at the beginning
//! of a line. All other forms are errors.

use anyhow::{Context, Result, bail};

use crate::packaging::link::resolve;
use crate::packaging::site::Files;

/// The CommonJS replacement for `import.meta.url`.
const URL: &str = "require('node:url').pathToFileURL(__filename).href";

/// Globals that the copies import from Node's modules. Jest's jsdom environment lacks some of them,
/// and Jest's fake timers would stall the members.
const BUILT_IN: [(&str, &str); 8] = [
    ("MessageChannel", "require('node:worker_threads')"),
    ("TextDecoder", "require('node:util')"),
    ("TextEncoder", "require('node:util')"),
    ("clearTimeout", "require('node:timers')"),
    ("performance", "require('node:perf_hooks')"),
    ("queueMicrotask", "{ queueMicrotask: (then) => { Promise.resolve().then(then); } }"),
    ("setImmediate", "require('node:timers')"),
    ("setTimeout", "require('node:timers')"),
];

/// The entry points for `require`, each with the name of its type declarations.
const ENTRIES: [(&str, &str); 8] = [
    ("adapters/better-auth", "adapters/better-auth"),
    ("adapters/rate-limit", "adapters/rate-limit"),
    ("adapters/unstorage", "adapters/unstorage"),
    ("node/index", "index"),
    ("node/testing", "testing"),
    ("react", "react"),
    ("svelte", "svelte"),
    ("vue", "vue"),
];

/// Adds copies of all modules that can be loaded by `require`, with their types.
pub(super) fn add_package(files: &mut Files) -> Result<()> {
    for (entry, types) in ENTRIES {
        add(files, &format!("{entry}.js"))?;
        let text =
            files.get(&format!("{types}.d.ts")).with_context(|| format!("no {types}.d.ts"))?;
        let text = str::from_utf8(text)?.replace("./index.js'", "./index.cjs'");
        files.insert(format!("{types}.d.cts"), text.into_bytes());
    }
    Ok(())
}

/// Adds copies of a module and all of its imports.
fn add(files: &mut Files, entry: &str) -> Result<()> {
    let mut pending = vec![entry.to_owned()];
    while let Some(path) = pending.pop() {
        let copy = cjs_name(&path);
        if files.contains_key(&copy) {
            continue;
        }
        let text = files.get(&path).with_context(|| format!("the package has no {path}"))?;
        let (text, imports) = convert(str::from_utf8(text)?).with_context(|| path.clone())?;
        files.insert(copy, text.into_bytes());
        pending.extend(imports.iter().map(|import| resolve(&path, import)));
    }
    Ok(())
}

/// The name of a copy: `files.cjs` for `files.mjs`.
fn cjs_name(path: &str) -> String {
    format!("{}.cjs", path.trim_end_matches(".js").trim_end_matches(".mjs"))
}

/// Converts a module to CommonJS. Returns it with the files that it imports.
fn convert(module: &str) -> Result<(String, Vec<String>)> {
    let mut text = "'use strict';\n".to_owned();
    for (name, source) in BUILT_IN {
        if ["(", "."].iter().any(|next| module.contains(&format!("{name}{next}"))) {
            text += &format!("const {{ {name} }} = {source};\n");
        }
    }
    let mut module = rewrite(module, |from| match from.starts_with('.') {
        true => format!("require('{}')", cjs_name(from)),
        false => format!("require('{from}')"),
    })?;
    text += &module.text;
    for (name, _) in BUILT_IN {
        text = text.replace(&format!("globalThis.{name}"), name);
    }
    module.imports.retain(|from| from.starts_with('.'));
    Ok((text.replace("import.meta.url", URL), module.imports))
}

/// A module as statements that fill an object `exports`.
pub(super) struct Rewritten {
    pub(super) text: String,
    pub(super) imports: Vec<String>,
    /// The names that it exports one by one.
    pub(super) names: Vec<String>,
    /// The modules after `export * from`.
    pub(super) stars: Vec<String>,
}

/// `source` returns the expression for the exports of an imported module.
pub(super) fn rewrite(module: &str, source: impl Fn(&str) -> String) -> Result<Rewritten> {
    let (mut text, mut exports) = (String::new(), String::new());
    let (mut imports, mut exported, mut stars) = (Vec::new(), Vec::new(), Vec::new());
    let mut lines = module.lines();
    while let Some(line) = lines.next() {
        if let Some(name) = declared(line) {
            exported.push(name.to_owned());
            exports += &format!("exports.{name} = {name};\n");
            text += &format!("{}\n", &line["export ".len()..]);
        } else if line.starts_with("import ") || line.starts_with("export ") {
            let mut statement = line.to_owned();
            while !statement.ends_with(';') {
                statement += lines.next().context("a statement has no end")?;
            }
            let is_import = line.starts_with("import ");
            let (names, from) = parts(&statement)?;
            if !is_import && from.is_some() && names.contains(" as ") {
                bail!("commonjs.rs does not support renamed re-exports: {statement}");
            }
            let listed = names.split(['{', '}', ',']).map(str::trim).filter(|it| !it.is_empty());
            let listed = listed.map(|name| name.split_once(" as ").unwrap_or((name, name)));
            imports.extend(from.map(str::to_owned));
            if names == "*" {
                stars.extend(from.map(str::to_owned));
            } else if !is_import {
                exported.extend(listed.clone().map(|(_, name)| name.to_owned()));
            }
            text += &match (is_import, names, from.map(&source)) {
                (true, names, Some(source)) => {
                    let pattern = names.trim_start_matches("* as ").replace(" as ", ": ");
                    format!("const {pattern} = {source};\n")
                }
                (false, "*", Some(source)) => format!("Object.assign(exports, {source});\n"),
                (false, names, Some(source)) => {
                    format!("{{ const {names} = {source}; Object.assign(exports, {names}); }}\n")
                }
                (false, _, None) => {
                    listed.map(|(local, name)| format!("exports.{name} = {local};\n")).collect()
                }
                (true, _, None) => bail!("commonjs.rs does not support: {statement}"),
            };
        } else {
            text += &format!("{line}\n");
        }
    }
    Ok(Rewritten { text: text + &exports, imports, names: exported, stars })
}

/// The name that a line declares and exports.
fn declared(line: &str) -> Option<&str> {
    let rest = line.strip_prefix("export ")?;
    let rest = rest.strip_prefix("async ").unwrap_or(rest);
    let kinds = ["const ", "class ", "function* ", "function "];
    let rest = kinds.iter().find_map(|kind| rest.strip_prefix(kind))?;
    let name = rest.split(|c: char| !c.is_ascii_alphanumeric() && c != '_').next()?;
    (!name.is_empty()).then_some(name)
}

/// Splits an import or export statement into its names and the module after `from`.
fn parts(statement: &str) -> Result<(&str, Option<&str>)> {
    let rest = statement.split_once(' ').map_or("", |(_, rest)| rest).trim_end_matches(';');
    let (names, from) = match rest.split_once(" from ") {
        Some((names, from)) => (names, Some(from.trim_matches('\''))),
        None => (rest, None),
    };
    let is_namespace = statement.starts_with("import * as ");
    if names != "*" && !is_namespace && !(names.starts_with('{') && names.ends_with('}')) {
        bail!("commonjs.rs does not support: {statement}");
    }
    Ok((names, from))
}

#[cfg(test)]
mod tests {
    use super::{Files, add, convert};

    #[test]
    fn modules_and_their_imports_are_copied() {
        let mut files = Files::new();
        let module = "import { b as c,\n  d } from '../b.mjs';\nimport { join } from 'node:path';\n\
            export * from '../b.mjs';\nexport const a = new URL('x', import.meta.url);\n";
        files.insert("node/a.js".into(), module.into());
        files.insert("b.mjs".into(), "export async function b() {\n}\n".into());
        add(&mut files, "node/a.js").unwrap();
        let text = |name: &str| str::from_utf8(&files[name]).unwrap();
        assert_eq!(
            text("node/a.cjs"),
            "'use strict';\nconst { b: c,  d } = require('../b.cjs');\n\
             const { join } = require('node:path');\nObject.assign(exports, require('../b.cjs'));\n\
             const a = new URL('x', require('node:url').pathToFileURL(__filename).href);\n\
             exports.a = a;\n"
        );
        assert!(text("b.cjs").ends_with("exports.b = b;\n"));
    }

    #[test]
    fn an_unknown_syntax_is_refused() {
        assert!(convert("import all from './all.js';\n").is_err());
        assert!(convert("export default 1;\n").is_err());
        assert!(convert("export { a as b } from './a.js';\n").is_err());
    }
}
