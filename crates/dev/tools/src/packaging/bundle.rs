//! Bundles and minifies what is released, with esbuild and the scripts in `tests/bundle`.

use std::collections::BTreeMap;
use std::io::Write as _;
use std::path::PathBuf;
use std::process::Stdio;

use anyhow::{Context, Result, ensure};

use super::site::Files;
use crate::test::tools;
use crate::{root, run};

/// How a product has its scripts and styles.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Form {
    /// As they are written. `up` and `cargo install` use this form, because it needs no Node.
    Plain,
    /// As they are released.
    Bundled,
}

impl Form {
    /// The directory for a product in this form.
    pub(crate) fn dir(self, product: &str) -> String {
        format!("{}{product}", if self == Self::Plain { "plain-" } else { "" })
    }
}

/// Replaces the scripts and styles of a product: `site`, `worker` or `package`.
pub(super) fn bundle(product: &str, files: &mut Files) -> Result<()> {
    let is_source = |name: &str| {
        name == "package.json" || [".js", ".mjs", ".css"].iter().any(|end| name.ends_with(end))
    };
    let mut sources = BTreeMap::new();
    for (name, bytes) in files.extract_if(.., |name, _| is_source(name)) {
        let text = String::from_utf8(bytes).with_context(|| format!("{name} is not text"))?;
        sources.insert(name, text);
    }
    let mut command = run::command(node()?);
    command.arg(root::path("tests/bundle/main.mjs")).arg(product);
    let child = command.stdin(Stdio::piped()).stdout(Stdio::piped()).spawn();
    let mut child = child.context("cannot start Node.js")?;
    let input = serde_json::to_vec(&sources)?;
    let written = child.stdin.take().expect("the input is piped").write_all(&input);
    let output = child.wait_with_output()?;
    ensure!(output.status.success(), "esbuild could not bundle the {product}");
    written?;
    let shipped: BTreeMap<String, String> = serde_json::from_slice(&output.stdout)?;
    files.extend(shipped.into_iter().map(|(name, text)| (name, text.into_bytes())));
    Ok(())
}

/// Finds Node, and installs esbuild. Unlike the tests, a build installs nothing in the system.
fn node() -> Result<PathBuf> {
    let find = |variable, names| std::env::var_os(variable).map(PathBuf::from).or(run::find(names));
    let node = find("NPM", &["npm"]).and(find("NODE", &["node", "nodejs"])).context(
        "this build needs Node.js and npm on the PATH, for esbuild; `cargo xtask up` and \
         `cargo install` do not",
    )?;
    tools::test_packages()?;
    Ok(node)
}
