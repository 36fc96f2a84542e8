//! Copies of the sources in `target`, which can be changed and built without affecting the sources.

use std::fs::{self, File};
use std::path::PathBuf;
use std::process::Command;
use std::time::SystemTime;

use anyhow::{Context, Result};

use crate::{root, run};

/// The files that cargo needs to build the crates.
const SOURCES: &[&str] = &["Cargo.toml", "Cargo.lock", "crates", "examples", "web", "worker"];

pub(crate) struct SourceCopy {
    dir: PathBuf,
}

impl SourceCopy {
    /// Copies the sources to `target/NAME`. `version` is prepended to the workspace version,
    /// because cargo would otherwise mistake the copy's packages for the originals in the shared
    /// target directory.
    pub(crate) fn new(name: &str, version: &str) -> Result<Self> {
        let copy = Self { dir: root::target().join(name) };
        let list = ["ls-files", "-z", "--cached", "--others", "--exclude-standard", "--"];
        let files = run::output(run::command("git").args(list).args(SOURCES))?;
        if copy.dir.exists() {
            fs::remove_dir_all(&copy.dir)?;
        }
        for file in files.split_terminator('\0').filter(|file| root::path(file).exists()) {
            copy.write(file, &fs::read(root::path(file))?, modified(file)?)?;
        }
        let manifest = fs::read_to_string(root::path("Cargo.toml"))?;
        let manifest = manifest.replacen("\nversion = \"", &format!("\nversion = \"{version}"), 1);
        copy.write("Cargo.toml", manifest.as_bytes(), modified("Cargo.toml")?)?;
        Ok(copy)
    }

    pub(crate) fn read(&self, file: &str) -> Result<String> {
        fs::read_to_string(self.dir.join(file)).with_context(|| file.to_owned())
    }

    /// Writes a file with this modification time, because cargo rebuilds only newer files.
    pub(crate) fn write(&self, file: &str, bytes: &[u8], modified: SystemTime) -> Result<()> {
        let path = self.dir.join(file);
        fs::create_dir_all(path.parent().unwrap_or(&self.dir))?;
        fs::write(&path, bytes)?;
        File::options().write(true).open(&path)?.set_modified(modified)?;
        Ok(())
    }

    /// A cargo command in the copy. The copy shares the target directory, so that dependencies are
    /// built only once.
    pub(crate) fn cargo(&self) -> Command {
        let mut cargo = run::cargo();
        if std::env::var_os("CARGO_TARGET_DIR").is_none() {
            cargo.env("CARGO_TARGET_DIR", root::target());
        }
        cargo.current_dir(&self.dir);
        cargo
    }
}

pub(crate) fn modified(file: &str) -> Result<SystemTime> {
    Ok(fs::metadata(root::path(file))?.modified()?)
}
