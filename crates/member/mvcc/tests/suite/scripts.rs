//! Runs the golden scripts and compares their output.
//!
//! `UPDATE_GOLDENFILES=1 cargo test -p mvcc` updates the expected output; check the difference.

use std::path::PathBuf;

use crate::runner::{SCRIPTS, run};

fn directory() -> PathBuf {
    PathBuf::from(env!("CARGO_MANIFEST_DIR")).join("tests/scripts")
}

#[test]
fn every_script_is_in_the_list() {
    let mut names: Vec<_> = directory()
        .read_dir()
        .unwrap()
        .map(|entry| entry.unwrap().path().file_stem().unwrap().to_str().unwrap().to_owned())
        .collect();
    names.sort();
    let built_in: Vec<_> = SCRIPTS.iter().map(|(name, _)| *name).collect();
    assert_eq!(names, built_in);
}

#[test]
fn golden_scripts() {
    let update = std::env::var_os("UPDATE_GOLDENFILES").is_some();
    let mut failed = Vec::new();
    for (name, script) in SCRIPTS {
        let output = run(script);
        if output == *script {
            continue;
        }
        // Output without `---` is only an error message, and must not overwrite the script.
        if update && output.contains("---") {
            std::fs::write(directory().join(name).with_extension("txt"), &output).unwrap();
        } else {
            failed.push(difference(name, script, &output));
        }
    }
    assert!(failed.is_empty(), "\n{}", failed.join("\n"));
}

/// The first line that differs.
fn difference(name: &str, script: &str, output: &str) -> String {
    let same = script.lines().zip(output.lines()).take_while(|(a, b)| a == b).count();
    let line = |text: &str| text.lines().nth(same).unwrap_or("(the end)").to_owned();
    let line_number = same + 1;
    format!("{name}.txt:{line_number}\n  script: {}\n  output: {}", line(script), line(output))
}
