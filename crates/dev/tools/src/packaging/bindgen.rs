//! Runs wasm-bindgen, which turns rustc's wasm output into `NAME.js` and `NAME_bg.wasm`.

use std::fs;
use std::path::{Path, PathBuf};

use crate::compile::{Kind, LAB};
use crate::digest::Digest;
use crate::{root, run};
use anyhow::{Context, Result};
use wasm_bindgen_cli_support::Bindgen;

use super::{function_order, hooks};

/// The version of the wasm-bindgen tool. It must equal that of the library in the wasm modules.
pub(crate) const VERSION: &str = "0.2.130";

/// Writes both files for `name`, and returns their directory, which contains nothing else.
///
/// This takes seconds, so it is skipped if neither the module nor an option has changed.
pub(crate) fn generate(name: &str, wasm: &Path, kind: Kind) -> Result<PathBuf> {
    let cache_dir = root::target().join("wasm-bindgen").join(kind.profile());
    let (out, stamp) = (cache_dir.join(name), cache_dir.join(format!("{name}.input")));
    let bytes = fs::read(wasm).with_context(|| format!("cannot read {}", wasm.display()))?;
    let input = Digest::default().add(&format!("{VERSION}, merged and sorted"), &bytes).hex();
    let has_output = out.join(format!("{name}_bg.wasm")).exists();
    if has_output && fs::read_to_string(&stamp).is_ok_and(|previous| previous == input) {
        return Ok(out);
    }
    if kind != Kind::Debug && name != LAB.name {
        hooks::ensure_absent(name, &bytes)?;
    }
    // The stamp records the hash of the input. Remove it first, so that an interrupted run does not
    // count as complete.
    let _ = fs::remove_file(&stamp);
    remove_dir(&out)?;
    let debug = kind == Kind::Debug;
    let mut bindgen = Bindgen::new();
    bindgen.input_path(wasm).out_name(name).typescript(false).debug(debug).keep_debug(debug);
    bindgen.remove_producers_section(true).remove_name_section(!debug);
    run::timed("Binding", name, || bindgen.web(true)?.generate(&out))
        .with_context(|| format!("wasm-bindgen fails on {name}"))?;
    if !debug {
        let module = out.join(format!("{name}_bg.wasm"));
        fs::write(&module, function_order::sorted(&fs::read(&module)?)?)?;
    }
    fs::write(&stamp, input)?;
    Ok(out)
}

/// Removes a directory, if it exists.
pub(crate) fn remove_dir(path: &Path) -> Result<()> {
    if path.exists() {
        fs::remove_dir_all(path).with_context(|| format!("cannot remove {}", path.display()))?;
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use crate::root;

    use super::VERSION;

    /// The versions of a package in the lock file.
    fn locked(name: &str) -> Vec<String> {
        let lock = std::fs::read_to_string(root::path("Cargo.lock")).unwrap();
        let head = format!("name = \"{name}\"");
        let mut lines = lock.lines();
        let mut versions = Vec::new();
        while let Some(line) = lines.next() {
            if line == head {
                let version = lines.next().unwrap();
                versions.push(version.trim_start_matches("version = ").trim_matches('"').into());
            }
        }
        versions
    }

    #[test]
    fn all_parts_of_wasm_bindgen_have_one_version() {
        for name in ["wasm-bindgen", "wasm-bindgen-cli-support", "wasm-bindgen-cli"] {
            assert_eq!(locked(name), [VERSION], "{name} in Cargo.lock");
        }
    }
}
