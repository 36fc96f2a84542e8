//! Measures the compressed bytes that a first visit of the site downloads, and checks their
//! budgets.

use std::path::Path;

use crate::compile::MODULES;
use crate::run;
use anyhow::{Result, bail};

use super::site::File;

/// The budget for the wasm module of the node (a running member), in bytes.
const NODE_MAX: usize = 480_000;
/// The budget for all files of a first visit, in bytes.
const LOAD_MAX: usize = 1_000_000;

/// The node's module in the site.
pub(crate) const NODE_WASM: &str = "kvorum_worker_bg.wasm";

/// Path prefixes of the files that a first visit does not load. They serve lessons, the terminal,
/// the console, the Lab, embedding, the manual, backups, old data formats, archives, or a page
/// without a hub.
const ON_DEMAND: [&str; 16] = [
    "docs/",
    "lessons/",
    "assets/console.",
    "assets/embed.js",
    "assets/lab.css",
    "assets/manifest.js",
    "assets/manual.",
    "assets/reader.js",
    "assets/terminal",
    "assets/viewer.js",
    "convert.js",
    "folder.js",
    "offline.js",
    "restore.js",
    "restorer.js",
    "tabs.js",
];

/// Sizes after compression with brotli.
pub(crate) struct Sizes {
    /// The node's module.
    node: usize,
    /// All files of the site, except those that are loaded on demand.
    first_load: usize,
    /// The name and size of each wasm module.
    wasm: Vec<(String, usize)>,
}

pub(crate) fn measure<'a>(files: impl Iterator<Item = (&'a str, &'a File)>) -> Sizes {
    let mut sizes = Sizes { node: 0, first_load: 0, wasm: Vec::new() };
    for (name, file) in files {
        let size = file.sent().len();
        let mut dirs = MODULES.iter().map(|module| module.dir).filter(|dir| !dir.is_empty());
        let is_on_demand = ON_DEMAND.iter().any(|prefix| name.starts_with(prefix));
        if !is_on_demand && !dirs.any(|dir| name.starts_with(dir)) {
            sizes.first_load += size;
        }
        if name == NODE_WASM {
            sizes.node = size;
        }
        if Path::new(name).extension().is_some_and(|e| e == "wasm") {
            sizes.wasm.push((name.to_owned(), size));
        }
    }
    sizes
}

impl Sizes {
    /// Prints the size of each wasm module and of a first visit, with their limits.
    pub(crate) fn print(&self) {
        for (name, size) in &self.wasm {
            let budget = if name == NODE_WASM { budget_suffix(NODE_MAX) } else { String::new() };
            run::step("Size", &format!("{name}: {}{budget}", kb(*size)));
        }
        let budget = budget_suffix(LOAD_MAX);
        run::step("Size", &format!("first load: {}{budget}", kb(self.first_load)));
    }

    /// Fails if a limit is exceeded.
    pub(crate) fn check(&self) -> Result<()> {
        for (what, size, max) in [
            ("the node's wasm", self.node, NODE_MAX),
            ("the first load", self.first_load, LOAD_MAX),
        ] {
            if size > max {
                bail!("{what} is {}, over its budget of {}", kb(size), kb(max));
            }
        }
        Ok(())
    }
}

fn budget_suffix(budget: usize) -> String {
    format!(" (budget {})", kb(budget))
}

fn kb(bytes: usize) -> String {
    format!("{}.{} KB", bytes / 1000, bytes % 1000 / 100)
}

#[cfg(test)]
mod tests {
    use super::{LOAD_MAX, NODE_MAX, NODE_WASM, measure};
    use crate::bundle::site::File;

    #[test]
    fn exceeded_budgets_fail() {
        let check = |name, bytes| {
            let file = File { bytes: vec![0; bytes], packed: None };
            measure([(name, &file)].into_iter()).check()
        };
        assert!(check(NODE_WASM, NODE_MAX).is_ok());
        let large = check(NODE_WASM, NODE_MAX + 1);
        assert!(large.unwrap_err().to_string().contains("480.0 KB"));
        assert!(check("other.wasm", LOAD_MAX).is_ok());
        assert!(check("other.wasm", LOAD_MAX + 1).is_err());
    }
}
