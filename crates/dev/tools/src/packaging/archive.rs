//! Reproducible archives: the same files give the same bytes.

use std::collections::BTreeSet;
use std::io::Write as _;
use std::path::Path;

use anyhow::Result;
use flate2::Compression;
use flate2::write::GzEncoder;

/// A file of an archive.
pub(crate) struct Entry<'a> {
    pub(crate) path: String,
    pub(crate) bytes: &'a [u8],
    pub(crate) is_executable: bool,
}

pub(crate) fn tar<'a>(files: impl IntoIterator<Item = Entry<'a>>) -> Result<Vec<u8>> {
    let mut archive = tar::Builder::new(Vec::new());
    for Entry { path, bytes, is_executable } in files {
        archive.append_data(&mut file_header(bytes, is_executable), path, bytes)?;
    }
    Ok(archive.into_inner()?)
}

/// Creates a tar archive in which each directory comes before its files, as installers require.
pub(crate) fn tar_with_dirs(files: &[Entry<'_>]) -> Result<Vec<u8>> {
    let mut archive = tar::Builder::new(Vec::new());
    let mut dirs = BTreeSet::new();
    for Entry { path, bytes, is_executable } in files {
        let ancestors: Vec<&Path> = Path::new(path).ancestors().skip(1).collect();
        for dir in ancestors.into_iter().rev().filter(|dir| *dir != Path::new("")) {
            if dirs.insert(dir.to_owned()) {
                let mut header = tar::Header::new_gnu();
                header.set_entry_type(tar::EntryType::Directory);
                header.set_size(0);
                header.set_mode(0o755);
                archive.append_data(&mut header, format!("./{}/", dir.display()), &[][..])?;
            }
        }
        archive.append_data(
            &mut file_header(bytes, *is_executable),
            format!("./{path}"),
            *bytes,
        )?;
    }
    Ok(archive.into_inner()?)
}

fn file_header(bytes: &[u8], is_executable: bool) -> tar::Header {
    let mut header = tar::Header::new_gnu();
    header.set_size(bytes.len() as u64);
    header.set_mode(if is_executable { 0o755 } else { 0o644 });
    header
}

pub(crate) fn gzip(bytes: &[u8]) -> Result<Vec<u8>> {
    let mut packed = GzEncoder::new(Vec::new(), Compression::best());
    packed.write_all(bytes)?;
    Ok(packed.finish()?)
}
