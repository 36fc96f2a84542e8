//! Golden tests of the files through which JavaScript gets the constants and the kinds of errors of
//! Rust. The files are committed, so that a fresh clone has them. `cargo xtask fix` runs these
//! tests with `UPDATE_GOLDENFILES=1`, which writes the files.

mod constants;
mod error_kinds;
// The page's own module is compiled only for wasm.
#[path = "../../../../web/src/browser/constants.rs"]
mod page;

use std::path::{Path, PathBuf};
use std::{env, fs};

/// Fails unless the file has this text, or may be updated.
fn assert_current(file: &str, text: &str) {
    if fs::read_to_string(path_of(file)).is_ok_and(|saved| saved == text) {
        return;
    }
    let updates = env::var_os("UPDATE_GOLDENFILES").is_some();
    assert!(updates, "{file} is out of date; `cargo xtask fix` writes it");
    fs::write(path_of(file), text).unwrap_or_else(|error| panic!("cannot write {file}: {error}"));
}

fn read(file: &str) -> String {
    fs::read_to_string(path_of(file)).unwrap_or_else(|error| panic!("cannot read {file}: {error}"))
}

/// The path of a file of the repository.
fn path_of(file: &str) -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("../..").join(file)
}
