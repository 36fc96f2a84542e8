//! The wheel for Python: the program, and the package of `crates/kvorum/fixtures/python`.
//!
//! The format is that of Python's specification "Binary distribution format".

use std::fs;
use std::io::{Cursor, Write as _};

use anyhow::{Context, Result};
use base64::Engine as _;
use base64::prelude::BASE64_URL_SAFE_NO_PAD;
use flate2::Compression;
use sha2::{Digest as _, Sha256};
use zip::write::SimpleFileOptions;
use zip::{CompressionMethod, ZipWriter};

use super::archive::Entry;
use super::site::{Files, collect};
use crate::root;

/// The name and the bytes of the wheel with this program.
pub(crate) fn wheel(program: Vec<u8>, compression: Compression) -> Result<(String, Vec<u8>)> {
    let version = pep_440(env!("CARGO_PKG_VERSION"));
    let read = |path| fs::read_to_string(root::path(path)).with_context(|| format!("no {path}"));
    let (info, script) =
        (format!("kvorum-{version}.dist-info"), format!("kvorum-{version}.data/scripts/kvorum"));
    let mut files = Files::from([(script.clone(), program)]);
    collect(&root::path("crates/kvorum/fixtures/python/kvorum"), "kvorum/", &mut files)?;
    files.retain(|name, _| !name.contains("__pycache__"));
    let tags: String = platforms().iter().map(|name| format!("Tag: py3-none-{name}\n")).collect();
    let metadata = format!(
        "Metadata-Version: 2.4\nName: kvorum\nVersion: {version}\n\
         Summary: A cluster with etcd's API for each test, which fails on command\n\
         License-Expression: Apache-2.0\nLicense-File: LICENSE\nClassifier: Framework :: Pytest\n\
         Requires-Python: >=3.9\nDescription-Content-Type: text/markdown\n\n{}",
        read("crates/kvorum/fixtures/python/README.md")?
    );
    for (name, text) in [
        ("METADATA", metadata),
        ("WHEEL", format!("Wheel-Version: 1.0\nGenerator: kvorum\nRoot-Is-Purelib: false\n{tags}")),
        ("entry_points.txt", "[pytest11]\nkvorum = kvorum.pytest_plugin\n".into()),
        ("licenses/LICENSE", read("LICENSE")?),
    ] {
        files.insert(format!("{info}/{name}"), text.into_bytes());
    }
    let line = |(name, bytes): (&String, &Vec<u8>)| {
        let hash = BASE64_URL_SAFE_NO_PAD.encode(Sha256::digest(bytes));
        format!("{name},sha256={hash},{}\n", bytes.len())
    };
    let record = files.iter().map(line).collect::<String>() + &format!("{info}/RECORD,,\n");
    files.insert(format!("{info}/RECORD"), record.into_bytes());
    let entries = files.iter().map(|(path, bytes)| Entry {
        path: path.clone(),
        bytes,
        is_executable: *path == script,
    });
    let name = format!("kvorum-{version}-py3-none-{}.whl", platforms().join("."));
    Ok((name, zip(entries, compression)?))
}

/// A version as Python's PEP 440 spells it. In the name of a wheel, a hyphen would end it.
fn pep_440(version: &str) -> String {
    match version.split_once('-') {
        None => version.to_owned(),
        Some((release, "dev")) => format!("{release}.dev0"),
        Some((release, pre)) => {
            release.to_owned() + &pre.replace('.', "").replace("alpha", "a").replace("beta", "b")
        }
    }
}

/// The platform tags of this machine. The program for Linux needs no C library of the system.
fn platforms() -> Vec<String> {
    match (std::env::consts::OS, std::env::consts::ARCH) {
        ("macos", "aarch64") => vec!["macosx_11_0_arm64".into()],
        ("macos", arch) => vec![format!("macosx_10_12_{arch}")],
        (_, arch) => vec![format!("manylinux_2_17_{arch}"), format!("musllinux_1_1_{arch}")],
    }
}

/// A ZIP archive whose files all have the first date that the format can give.
pub(super) fn zip<'a>(
    files: impl Iterator<Item = Entry<'a>>,
    compression: Compression,
) -> Result<Vec<u8>> {
    let options = match compression.level() {
        0 => SimpleFileOptions::DEFAULT.compression_method(CompressionMethod::Stored),
        level => SimpleFileOptions::DEFAULT
            .compression_method(CompressionMethod::Deflated)
            .compression_level(Some(level.into())),
    };
    let mut archive = ZipWriter::new(Cursor::new(Vec::new()));
    for Entry { path, bytes, is_executable } in files {
        let mode = if is_executable { 0o755 } else { 0o644 };
        archive.start_file(path, options.unix_permissions(mode))?;
        archive.write_all(bytes)?;
    }
    Ok(archive.finish()?.into_inner())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_archive_has_its_modes_and_a_fixed_date() {
        for compression in [Compression::none(), Compression::best()] {
            let entry = |path: &str| Entry {
                path: path.into(),
                bytes: b"text",
                is_executable: path == "run",
            };
            let bytes = zip(["run", "a/b"].map(entry).into_iter(), compression).unwrap();
            let mut archive = zip::ZipArchive::new(Cursor::new(bytes)).unwrap();
            for (name, mode) in [("run", 0o100_755), ("a/b", 0o100_644)] {
                let file = archive.by_name(name).unwrap();
                assert_eq!(file.unix_mode(), Some(mode));
                assert_eq!(file.last_modified().unwrap().year(), 1980);
                assert_eq!(std::io::read_to_string(file).unwrap(), "text");
            }
        }
    }

    #[test]
    fn a_prerelease_has_a_version_that_pip_accepts() {
        let versions = ["0.4.0", "0.4.0-dev", "0.4.0-rc.1", "0.4.0-beta.2"];
        assert_eq!(versions.map(pep_440), ["0.4.0", "0.4.0.dev0", "0.4.0rc1", "0.4.0b2"]);
    }
}
