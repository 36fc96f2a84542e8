//! Follows the relative imports of scripts, and adapts them to the layout of what is shipped.
//!
//! In the checkout, a script names each file by its real path. The site, the npm package and the
//! project for Cloudflare have layouts of their own, on which open pages and users' projects rely.

use std::ops::Range;

use anyhow::{Context, Result, bail};

use super::generated;
use super::site::Files;

const SCRIPTS: [&str; 3] = [".js", ".mjs", ".jsx"];

/// The relative path of a script or a wasm module in single quotes.
pub(crate) struct Reference {
    /// The position of the path in the script, without the quotes.
    pub(crate) range: Range<usize>,
    /// Whether the path is in a comment, where JSDoc imports types.
    pub(crate) is_comment: bool,
}

/// Returns the entries and all files that they need, each under the name that `place` gives it.
/// The keys of `sources` are paths in the repository.
pub(super) fn link(
    sources: &Files,
    is_entry: impl Fn(&str) -> bool,
    place: impl Fn(&str) -> &str,
) -> Result<Files> {
    let mut pending: Vec<String> = sources.keys().filter(|path| is_entry(path)).cloned().collect();
    let mut linked = Files::new();
    while let Some(path) = pending.pop() {
        if linked.contains_key(&path) {
            continue;
        }
        let mut bytes = sources[&path].clone();
        if is_script(&path) && !path.starts_with(generated::DIR) {
            let mut script = String::from_utf8(bytes).with_context(|| path.clone())?;
            // Replace from the end, so that the earlier ranges stay valid.
            for Reference { range, is_comment } in references(&script).into_iter().rev() {
                if is_comment {
                    continue;
                }
                let target = resolve(&path, &script[range.clone()]);
                if !sources.contains_key(&target) {
                    bail!("{path} needs {target}, which is not among the sources of this build");
                }
                script.replace_range(range, &relative(place(&path), place(&target)));
                pending.push(target);
            }
            bytes = script.into_bytes();
        }
        linked.insert(path, bytes);
    }
    let mut placed = Files::new();
    for (path, bytes) in linked {
        if placed.insert(place(&path).to_owned(), bytes).is_some() {
            bail!("{path} and another file would both be shipped as {}", place(&path));
        }
    }
    Ok(placed)
}

pub(crate) fn is_script(path: &str) -> bool {
    SCRIPTS.iter().any(|end| path.ends_with(end))
}

/// The last part of a path.
pub(super) fn file_name(path: &str) -> &str {
    path.rsplit_once('/').map_or(path, |(_, name)| name)
}

/// The references of a script, in their order.
pub(crate) fn references(script: &str) -> Vec<Reference> {
    let reference = |(quote, _): (usize, &str)| {
        let (before, rest) = script.split_at(quote + 1);
        let (path, _) = rest.split_once('\'')?;
        let is_relative = path.starts_with("./") || path.starts_with("../");
        if !is_relative || !(is_script(path) || path.ends_with(".wasm")) {
            return None;
        }
        let line = before.rsplit('\n').next()?.trim_start();
        let is_comment =
            line.starts_with("//") || line.starts_with("* ") || line.rfind("/*") > line.rfind("*/");
        Some(Reference { range: before.len()..before.len() + path.len(), is_comment })
    };
    script.match_indices("'.").filter_map(reference).collect()
}

/// Resolves an import `./NAME` or `../NAME` in the script at `path`.
pub(crate) fn resolve(path: &str, import: &str) -> String {
    let mut parts: Vec<&str> = path.split('/').collect();
    parts.pop();
    for part in import.split('/') {
        match part {
            "." => {}
            ".." => drop(parts.pop()),
            name => parts.push(name),
        }
    }
    parts.join("/")
}

/// The import by which the script at `from` names the file at `to`.
pub(super) fn relative(from: &str, to: &str) -> String {
    let mut dirs: Vec<&str> = from.split('/').collect();
    dirs.pop();
    let parts: Vec<&str> = to.split('/').collect();
    let shared = dirs.iter().zip(&parts).take_while(|(dir, part)| dir == part).count();
    let up = if shared == dirs.len() { "./".to_owned() } else { "../".repeat(dirs.len() - shared) };
    up + &parts[shared..].join("/")
}

#[cfg(test)]
mod tests {
    use super::{Files, file_name, link, relative};

    fn flat(files: &[(&str, &str)]) -> anyhow::Result<Files> {
        let sources = files.iter().map(|&(path, text)| (path.into(), text.into())).collect();
        link(&sources, |path| path == "a/main.js", file_name)
    }

    #[test]
    fn imported_files_are_shipped_and_their_paths_adapted() {
        let types = "/** @type {import('../types.js').T} */\n";
        let main = format!("{types}import '../b/b.js';\nnew URL(/* c */ '../b/c/m.wasm', '.');\n");
        let files = flat(&[
            ("a/main.js", &main),
            ("b/b.js", "await import('../a/main.js');"),
            ("b/c/m.wasm", "'./bytes.js'"),
            ("b/unused.js", ""),
        ])
        .unwrap();
        assert_eq!(files.keys().collect::<Vec<_>>(), ["b.js", "m.wasm", "main.js"]);
        let main = format!("{types}import './b.js';\nnew URL(/* c */ './m.wasm', '.');\n");
        assert_eq!(files["main.js"], main.as_bytes());
        assert_eq!(files["b.js"], b"await import('./main.js');");
    }

    #[test]
    fn missing_files_and_conflicting_names_are_refused() {
        assert!(flat(&[("a/main.js", "import './gone.js';")]).is_err());
        assert!(flat(&[("a/main.js", "import '../b/main.js';"), ("b/main.js", "")]).is_err());
    }

    #[test]
    fn imports_take_the_shortest_way() {
        assert_eq!(relative("a/b/c.js", "a/d/e.js"), "../d/e.js");
        assert_eq!(relative("a/b/c.js", "e.js"), "../../e.js");
        assert_eq!(relative("c.js", "a/e.js"), "./a/e.js");
    }
}
