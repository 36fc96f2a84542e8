//! `cargo xtask figures`: benchmarks members in JavaScript, and prints tables for
//! docs/performance.md.

use std::process::ExitCode;

use anyhow::{Result, ensure};

use super::prepare;
use super::steps::{Need, logged, node_tests, test_files};
use crate::compile::Kind;
use crate::packaging::{bundle::Form, site};
use crate::{build, dist, root};

/// Runs the benchmarks, or the one with this name, and prints their tables.
pub(crate) fn figures(name: Option<&str>) -> Result<ExitCode> {
    let mut files = test_files(&root::path("tests/figures"))?;
    if let Some(name) = name {
        files.retain(|file| file.ends_with(format!("{name}.test.mjs")));
        ensure!(!files.is_empty(), "there is no tests/figures/{name}.test.mjs");
    }
    let mut prepared = prepare(
        &[Need::Chromium, Need::Node, Need::Etcd, Need::Edge, Need::Package],
        Kind::Release,
    );
    prepared.ensure_complete()?;
    // Tests take a debug build of the program, which would be the slowest part behind a hub.
    let site = build::site(Kind::Release)?;
    let plain = root::target().join(Form::Plain.dir("site"));
    site::build(Kind::Release, Form::Plain, &plain, None)?;
    prepared.env.extend([("KVORUM_BIN", dist::program(&site)?), ("KVORUM_SITE", plain)]);
    prepared.env.push(("KVORUM_BUNDLED_SITE", site));
    let mut node = node_tests(&prepared, &files);
    // The model of Cloudflare's clock would be part of what is measured.
    node.env("KVORUM_CLOCK", "workerd");
    let (tables, result) = logged("figures", &mut node, tables);
    result?;
    print!("{tables}");
    Ok(ExitCode::SUCCESS)
}

/// The tables in a log. Node's test runner adds `# ` before the output of tests, and `\` before
/// special characters.
fn tables(log: &str) -> String {
    let lines = log.lines().filter_map(|line| line.strip_prefix("# "));
    let lines = lines.map(|line| line.replace('\\', "")).filter(|line| line.starts_with('|'));
    lines.map(|line| line + "\n").collect()
}

#[cfg(test)]
mod tests {
    use super::tables;

    #[test]
    fn tables_contain_the_output_of_their_test() {
        let log =
            "TAP version 13\n# | a | b |\n# | --- | --- |\n# Subtest: c\nok 1 - c\n# pass 1\n";
        assert_eq!(tables(log), "| a | b |\n| --- | --- |\n");
    }
}
