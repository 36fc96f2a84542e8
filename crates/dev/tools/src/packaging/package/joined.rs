//! Joins the modules of `import 'kvorum'` in Node, which spends a millisecond on each file.
//!
//! ```text
//! node/joined.js   the entry with all that it imports, each module in a block
//! joined/PATH      a module as Node imports it: its exports from that file, or else a copy
//! ```
//!
//! In Node all entry points lead to `joined/`, so they share their classes and their state.
//! Bundlers get the separate modules, from which they can drop what is unused.

use std::collections::{BTreeMap, BTreeSet};

use anyhow::{Context, Result, ensure};

use super::commonjs::rewrite;
use crate::packaging::link::{references, relative, resolve};
use crate::packaging::site::Files;

const ENTRY: &str = "node/index.js";
const FILE: &str = "node/joined.js";
const DIR: &str = "joined/";

pub(super) fn add(files: &mut Files) -> Result<()> {
    let joined = Joined::new(files, ENTRY)?;
    for (path, names) in &joined.exports {
        let place = format!("{DIR}{path}");
        let (file, names) = (relative(&place, FILE), Vec::from_iter(names.clone()).join(", "));
        let text = format!(
            "import {{ $modules }} from '{file}';\n\
             export const {{ {names} }} = $modules['{path}'];\n"
        );
        files.insert(place, text.into_bytes());
    }
    files.insert(FILE.into(), format!("export const $modules = {{}};\n{}", joined.text).into());
    let manifest = script(files, "package.json")?.to_owned();
    let mut entries = manifest.split('"').filter_map(|it| it.strip_prefix("./")?.strip_prefix(DIR));
    entries.try_for_each(|entry| copy(files, entry))
}

/// A module with all that it imports, for a file in its directory.
#[derive(Default)]
pub(in crate::packaging) struct Joined {
    entry: String,
    /// Statements that fill an object `$modules`.
    pub(in crate::packaging) text: String,
    begun: BTreeSet<String>,
    /// The exported names of each module in the text.
    exports: BTreeMap<String, BTreeSet<String>>,
}

impl Joined {
    pub(in crate::packaging) fn new(files: &Files, entry: &str) -> Result<Self> {
        let mut joined = Self { entry: entry.into(), ..Self::default() };
        joined.add(files, entry)?;
        Ok(joined)
    }

    /// Appends a module after those that it imports.
    fn add(&mut self, files: &Files, path: &str) -> Result<()> {
        let is_built_in = path.starts_with("node:");
        if !self.begun.insert(path.into()) {
            ensure!(is_built_in || self.exports.contains_key(path), "{path} imports itself");
            return Ok(());
        }
        if is_built_in {
            let name = format!("${}", self.begun.len());
            self.text +=
                &format!("import * as {name} from '{path}';\n$modules['{path}'] = {name};\n");
            return Ok(());
        }
        let target =
            |from: &str| if from.starts_with('.') { resolve(path, from) } else { from.into() };
        let module = rewrite(script(files, path)?, |from| format!("$modules['{}']", target(from)))?;
        ensure!(
            resolve(path, ".") == resolve(&self.entry, ".") || !module.text.contains("import.meta"),
            "{path} uses import.meta, so it must be in the directory of {}",
            self.entry
        );
        for from in &module.imports {
            self.add(files, &target(from)).with_context(|| format!("cannot join {path}"))?;
        }
        let passed_on = module.stars.iter().filter_map(|from| self.exports.get(&target(from)));
        let names = passed_on.flatten().cloned().chain(module.names).collect();
        self.exports.insert(path.into(), names);
        self.text +=
            &format!("{{\nconst exports = $modules['{path}'] = {{}};\n{}}}\n", module.text);
        Ok(())
    }
}

/// Puts a module and its imports into `joined/`.
fn copy(files: &mut Files, path: &str) -> Result<()> {
    let place = format!("{DIR}{path}");
    if files.contains_key(&place) {
        return Ok(());
    }
    let text = script(files, path)?;
    let imports = references(text).into_iter().filter(|it| !it.is_comment);
    let imports: Vec<_> = imports.map(|it| resolve(path, &text[it.range])).collect();
    // The largest scripts, which contain wasm, import nothing.
    let copied = match imports.is_empty() {
        true => format!("export * from '{}';\n", relative(&place, path)),
        false => text.to_owned(),
    };
    files.insert(place, copied.into_bytes());
    imports.iter().try_for_each(|import| copy(files, import))
}

fn script<'a>(files: &'a Files, path: &str) -> Result<&'a str> {
    Ok(str::from_utf8(files.get(path).with_context(|| format!("there is no {path}"))?)?)
}

#[cfg(test)]
mod tests {
    use super::{ENTRY, Files, add};

    #[test]
    fn a_module_that_would_change_its_meaning_is_refused() {
        let error = |module: &str| {
            let entry = (ENTRY.into(), "export * from '../a.js';".into());
            let mut files = Files::from([entry, ("a.js".into(), module.into())]);
            format!("{:#}", add(&mut files).unwrap_err())
        };
        assert!(error("import { a } from './node/index.js';").contains("imports itself"));
        assert!(error("export const a = import.meta.url;").contains("uses import.meta"));
    }
}
