//! Stores the hub's bindings in its data directory. A binding records which cluster owns a cluster
//! name, such as `default`.
//!
//! ```text
//!  DIR/lock            locked while a hub runs: two hubs never share a directory
//!  DIR/bindings.json   {"version":1,"bindings":{"default":"3f2a…"}}   cluster ids in hex
//! ```
//!
//! The file is replaced atomically and synced before the relay is notified that a binding is saved.
//! If the file cannot be read, the hub stops and leaves it untouched: if it started without the
//! bindings, other clusters could claim the names.

use std::collections::BTreeMap;
use std::fs::{self, File, TryLockError};
use std::io::Write;
use std::os::unix::fs::OpenOptionsExt as _;
use std::path::{Path, PathBuf};

use anyhow::{Context, Result, bail};
use api::identity::ClusterId;
use serde::{Deserialize, Serialize};
use storage::std_fs::FILE_MODE;

use crate::{directories, file_modes};

const VERSION: u32 = 1;
const FILE: &str = "bindings.json";
const TEMP_FILE: &str = "bindings.json.new";
const LOCK: &str = "lock";

pub(crate) struct Bindings {
    dir: PathBuf,
    names: BTreeMap<String, ClusterId>,
    /// Holds the lock, and is never read.
    _lock: File,
}

#[derive(Serialize, Deserialize)]
struct OnDisk {
    version: u32,
    bindings: BTreeMap<String, String>,
}

/// The field that every version of the file has.
#[derive(Deserialize)]
struct AnyVersion {
    version: u32,
}

impl Bindings {
    /// Opens a data directory, and locks it until this is dropped. Creates the directory if it is
    /// missing.
    pub(crate) fn open(dir: &Path) -> Result<Self> {
        directories::create(dir, directories::BY_UMASK)
            .with_context(|| format!("cannot create the data directory {}", dir.display()))?;
        let lock = lock(dir)?;
        // On a public hub, only the members of a cluster know its name.
        file_modes::restrict(dir, |name| [FILE, TEMP_FILE, LOCK].contains(&name));
        let path = dir.join(FILE);
        let names = match fs::read(&path) {
            Ok(bytes) => decode(&bytes).with_context(|| {
                format!(
                    "cannot use {}; it records which cluster owns which name, and was not modified",
                    path.display()
                )
            })?,
            Err(error) if error.kind() == std::io::ErrorKind::NotFound => BTreeMap::new(),
            Err(error) => {
                return Err(error).with_context(|| format!("cannot read {}", path.display()));
            }
        };
        Ok(Self { dir: dir.to_owned(), names, _lock: lock })
    }

    /// The owner of each bound name.
    pub(crate) fn names(&self) -> &BTreeMap<String, ClusterId> {
        &self.names
    }

    /// Sets or removes the owner of a name durably. After an error the bindings in memory are
    /// unchanged, and the file is either the old or the new one.
    pub(crate) fn save(&mut self, name: &str, cluster: Option<ClusterId>) -> Result<()> {
        let mut names = self.names.clone();
        match cluster {
            Some(cluster) => names.insert(name.to_owned(), cluster),
            None => names.remove(name),
        };
        replace(&self.dir, &encode(&names))
            .with_context(|| format!("cannot write {}", self.dir.join(FILE).display()))?;
        self.names = names;
        Ok(())
    }
}

fn lock(dir: &Path) -> Result<File> {
    let path = dir.join(LOCK);
    let file = File::options()
        .create(true)
        .truncate(false)
        .write(true)
        .mode(FILE_MODE)
        .open(&path)
        .with_context(|| format!("cannot open {}", path.display()))?;
    match file.try_lock() {
        Ok(()) => Ok(file),
        Err(TryLockError::WouldBlock) => bail!(
            "another hub uses the data directory {}; give this one its own with --data-dir",
            dir.display()
        ),
        Err(TryLockError::Error(error)) => {
            Err(error).with_context(|| format!("cannot lock {}", path.display()))
        }
    }
}

fn decode(bytes: &[u8]) -> Result<BTreeMap<String, ClusterId>> {
    let AnyVersion { version } =
        serde_json::from_slice(bytes).context("it is not a bindings file")?;
    if version != VERSION {
        bail!("it is of version {version}; this program reads version {VERSION}");
    }
    let OnDisk { version: _, bindings } = serde_json::from_slice(bytes).context("it is damaged")?;
    bindings.into_iter().map(|(name, id)| Ok((name, parse_id(&id)?))).collect()
}

fn parse_id(text: &str) -> Result<ClusterId> {
    match u64::from_str_radix(text, 16) {
        Ok(id) if id != 0 => Ok(ClusterId(id)),
        _ => bail!("it is damaged: {text:?} is not a cluster id"),
    }
}

fn encode(names: &BTreeMap<String, ClusterId>) -> Vec<u8> {
    let bindings = names.iter().map(|(name, id)| (name.clone(), id.to_string())).collect();
    let mut bytes = serde_json::to_vec(&OnDisk { version: VERSION, bindings })
        .expect("strings and numbers serialize");
    bytes.push(b'\n');
    bytes
}

/// Replaces the file atomically, so that a power failure leaves either the old or the new one.
fn replace(dir: &Path, bytes: &[u8]) -> std::io::Result<()> {
    let new = dir.join(TEMP_FILE);
    let mut options = File::options();
    let mut file = options.write(true).create(true).truncate(true).mode(FILE_MODE).open(&new)?;
    file.write_all(bytes)?;
    file.sync_all()?;
    fs::rename(new, dir.join(FILE))?;
    File::open(dir)?.sync_all()
}

#[cfg(test)]
mod tests {
    use super::*;

    const OTHER: ClusterId = ClusterId(u64::MAX);

    #[test]
    fn saved_bindings_are_loaded_again() {
        let dir = tempfile::tempdir().expect("a directory");
        let mut bindings = Bindings::open(dir.path()).expect("open");
        bindings.save("default", Some(ClusterId(7))).expect("save");
        bindings.save("ünïcode \" name", Some(OTHER)).expect("save");
        bindings.save("gone", Some(OTHER)).expect("save");
        bindings.save("gone", None).expect("release");
        drop(bindings);
        let bindings = Bindings::open(dir.path()).expect("reopen");
        let expected =
            [("default".to_owned(), ClusterId(7)), ("ünïcode \" name".to_owned(), OTHER)];
        assert_eq!(*bindings.names(), BTreeMap::from(expected));
    }

    #[test]
    fn an_unreadable_file_is_refused_and_kept() {
        let dir = tempfile::tempdir().expect("a directory");
        let cases: [(&str, &str); 5] = [
            ("", "not a bindings file"),
            ("{\"version\":1", "not a bindings file"),
            ("{\"version\":2,\"more\":1}", "version 2"),
            ("{\"version\":1,\"bindings\":{\"a\":\"0\"}}", "not a cluster id"),
            ("{\"version\":1,\"bindings\":{\"a\":7}}", "damaged"),
        ];
        for (text, expected) in cases {
            fs::write(dir.path().join(FILE), text).expect("write the file");
            let error = Bindings::open(dir.path()).err().expect("an error");
            let message = format!("{error:#}");
            assert!(message.contains(expected) && message.contains(FILE), "{text}: {message}");
            assert_eq!(fs::read_to_string(dir.path().join(FILE)).expect("read the file"), text);
        }
    }

    #[test]
    fn a_directory_has_one_hub() {
        let dir = tempfile::tempdir().expect("a directory");
        let first = Bindings::open(dir.path()).expect("open");
        let error = Bindings::open(dir.path()).err().expect("the directory is locked");
        let message = error.to_string();
        assert!(message.contains("another hub") && message.contains("--data-dir"), "{message}");
        drop(first);
        Bindings::open(dir.path()).expect("the lock is released");
    }
}
