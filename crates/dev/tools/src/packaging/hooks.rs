//! Checks that a module or a program has none of the code with which tests pose as members, or
//! break them. That code is compiled with `node`, and the linker drops it if nothing calls it.

use anyhow::{Result, ensure};

/// Parts of the mangled names of that code, and texts in it.
const MARKS: [&str; 6] = [
    "4node7testing",
    "4node4node4view",
    "15memory_snapshot",
    "node..testing",
    "an impostor says so",
    "prevote-answer",
];

/// Fails if a file, which must still have the names of its functions, has such code.
pub(crate) fn ensure_absent(name: &str, file: &[u8]) -> Result<()> {
    let text = String::from_utf8_lossy(file);
    ensure!(text.contains("4core3fmt"), "{name} has no names of functions to check");
    let found = Vec::from_iter(MARKS.into_iter().filter(|mark| text.contains(mark)));
    ensure!(found.is_empty(), "{name} has code of `node::testing`: {}", found.join(", "));
    Ok(())
}
