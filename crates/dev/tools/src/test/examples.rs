//! The tools of the long test `examples`, which builds the example in Leptos as its users do.

use std::fs;
use std::os::unix::fs::symlink;

use anyhow::{Context, Result};

use super::tools;
use crate::packaging::bindgen::remove_dir;
use crate::{compile, root};

/// Collects Trunk, wasm-pack and wasm-bindgen in one directory, for the PATH of the tests.
pub(super) fn install() -> Result<tools::Env> {
    compile::add_target(compile::WASM)?;
    let conda = tools::from_conda("TRUNK_BIN", &["trunk", "wasm-pack"])?;
    let programs = [
        ("trunk", conda.join("trunk")),
        ("wasm-pack", conda.join("wasm-pack")),
        ("wasm-bindgen", compile::program("examples/wasm-bindgen")?),
        ("wasm-bindgen-test-runner", compile::program("examples/wasm-test-runner")?),
    ];
    // The directory is also the example's target directory, so Leptos is compiled only once.
    let dir = root::target().join("examples");
    let bin = dir.join("bin");
    remove_dir(&bin)?;
    fs::create_dir_all(&bin)?;
    for (name, program) in programs {
        symlink(program, bin.join(name)).with_context(|| format!("cannot link {name}"))?;
    }
    Ok(vec![("KVORUM_EXAMPLES_TARGET", dir)])
}

#[cfg(test)]
mod tests {
    use crate::root;

    #[test]
    fn the_example_has_the_version_of_our_wasm_bindgen() {
        let version = |lock| {
            let text = std::fs::read_to_string(root::path(lock)).unwrap();
            let (_, rest) = text.split_once("name = \"wasm-bindgen\"\n").unwrap();
            rest.lines().next().unwrap().to_owned()
        };
        assert_eq!(
            version("examples/leptos/Cargo.lock"),
            version("Cargo.lock"),
            "copy Cargo.lock to examples/leptos, and run `cargo fetch` there"
        );
    }
}
