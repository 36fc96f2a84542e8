//! Lints JavaScript files with ESLint, and type-checks the shipped ones with TypeScript. Only *new*
//! scripts are checked: those that `tests/older-scripts.txt` does not list.

use std::fs;

use anyhow::{Context, Result};

use super::lines;
use crate::test::tools;
use crate::{root, run};

/// The list of scripts that are exempt from the checks, one per line. Lines that start with `#` are
/// comments.
const OLDER: &str = "tests/older-scripts.txt";

const SCRIPTS: [&str; 3] = [".js", ".mjs", ".cjs"];

pub(super) fn check() -> Result<()> {
    let older = fs::read_to_string(root::path(OLDER)).with_context(|| format!("no {OLDER}"))?;
    let new = new_scripts(lines::files()?, &older);
    let new: Vec<String> = new.into_iter().filter(|path| root::path(path).exists()).collect();
    if new.is_empty() {
        return Ok(());
    }
    tools::packages(&root::path("tests"), "eslint")?;
    let program = |name: &str| run::command(root::path("tests/node_modules/.bin").join(name));
    run::run(program("eslint").args(["--config", "tests/eslint.config.mjs"]).args(&new))?;
    let shipped: Vec<&String> = new.iter().filter(|path| !path.starts_with("tests/")).collect();
    if shipped.is_empty() {
        return Ok(());
    }
    // Check the JavaScript against the types in its JSDoc comments.
    let options = ["--noEmit", "--allowJs", "--checkJs", "--strict", "--skipLibCheck"];
    let target = ["--target", "es2023", "--module", "esnext", "--moduleResolution", "bundler"];
    let types = ["--typeRoots", "tests/node_modules/@types", "--types", "node"];
    run::run(program("tsc").args(options).args(target).args(types).args(shipped))
}

fn new_scripts(files: Vec<String>, older: &str) -> Vec<String> {
    let is_older = |path: &str| older.lines().any(|line| line == path);
    let is_script = |path: &str| SCRIPTS.iter().any(|end| path.ends_with(end));
    files.into_iter().filter(|path| is_script(path) && !is_older(path)).collect()
}

#[cfg(test)]
mod tests {
    use super::new_scripts;

    #[test]
    fn older_scripts_and_other_files_are_left_alone() {
        let files = ["a.js", "b.mjs", "b.rs", "c/d.js"].map(String::from).to_vec();
        assert_eq!(new_scripts(files, "# why\na.js\nc/d.js\n"), ["b.mjs"]);
    }
}
