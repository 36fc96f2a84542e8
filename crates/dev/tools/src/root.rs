//! The paths of the repository and of its target directory.

use std::path::{Path, PathBuf};
use std::sync::LazyLock;

pub(crate) fn dir() -> &'static Path {
    static DIR: LazyLock<PathBuf> = LazyLock::new(|| {
        // Cargo sets the variable when it runs this program. If a user runs it directly, the path
        // from compile time is used.
        let manifest_dir = std::env::var_os("CARGO_MANIFEST_DIR")
            .map_or_else(|| PathBuf::from(env!("CARGO_MANIFEST_DIR")), PathBuf::from);
        manifest_dir.ancestors().nth(3).unwrap_or(&manifest_dir).to_path_buf()
    });
    &DIR
}

pub(crate) fn path(relative: &str) -> PathBuf {
    dir().join(relative)
}

/// A path relative to the repository, for messages.
pub(crate) fn relative(path: &Path) -> String {
    path.strip_prefix(dir()).unwrap_or(path).display().to_string()
}

/// Cargo's target directory, which also holds the built site, test tools and test logs.
pub(crate) fn target() -> PathBuf {
    // Cargo resolves a relative path from its working directory, which is the repository.
    dir().join(std::env::var_os("CARGO_TARGET_DIR").unwrap_or_else(|| "target".into()))
}
