//! Saves the values that an import is about to delete or replace. After a compaction, a value that
//! a restore of the followed cluster has lost looks like one that was changed, and the replica may
//! have its only copy. Each import writes one backup, which is named after the replica's revision.

use std::collections::BTreeMap;

use api::history::{HistoryPartRequest, HistoryPartResponse, HistoryRow};
use api::kv::KeyValue;
use api::{Bytes, Code, Error, Message as _, Result};
use backup::{Export, Metadata};

use super::local::{self, Local, Version};
use crate::USER_LOG;
use crate::member::Member;

/// The most files that a member keeps.
const KEPT_FILES: usize = 16;
/// The most bytes in those files, without the newest. That one is never cut: it has at most the
/// replica's keys, which the quota bounds.
const KEPT_BYTES: u64 = 256 * 1024 * 1024;

const NAME_START: &str = "deleted-keys-";
const NAME_END: &str = ".db";

/// The directory of a member, for files that outlive its process. Errors are the system's
/// descriptions.
pub trait SavedFiles: Send + Sync {
    /// The names of all files.
    fn names(&self) -> Result<Vec<String>, String>;

    /// The size of a file.
    fn size(&self, name: &str) -> Result<u64, String>;

    /// Begins a file of this many bytes, which replaces any of the same name.
    fn create(&self, name: &str, bytes: u64) -> Result<Box<dyn NewFile>, String>;

    /// Removes a file.
    fn remove(&self, name: &str) -> Result<(), String>;

    /// Where a user finds a file.
    fn location(&self, name: &str) -> String;
}

/// A file that is being written. Dropping it removes the file.
pub trait NewFile: Send {
    /// Appends bytes.
    fn append(&mut self, bytes: &[u8]) -> Result<(), String>;

    /// Makes the file durable, and keeps it.
    fn finish(self: Box<Self>) -> Result<(), String>;
}

/// Saves these keys of the replica. If that fails, they must not be deleted.
pub(super) async fn save(
    files: Option<&dyn SavedFiles>,
    member: &Member,
    keys: &BTreeMap<Bytes, Version>,
) -> Result<()> {
    let found =
        format!("the followed cluster has deleted or replaced {} keys of this replica", keys.len());
    let Some(files) = files else {
        tracing::warn!(target: USER_LOG, "{found}, and a member in memory cannot save them");
        return Ok(());
    };
    let name = write(files, member, keys).await?;
    tracing::warn!(
        target: USER_LOG,
        "{found}, which does the same. In case a restore there has lost them, they are saved in \
         the backup {}",
        files.location(&name)
    );
    if let Err(why) = remove_oldest(files, &name) {
        tracing::warn!("cannot remove older files of deleted keys: {why}");
    }
    Ok(())
}

/// Writes the backup, and returns its name. Only one part of the history is in memory at a time.
async fn write(
    files: &dyn SavedFiles,
    member: &Member,
    keys: &BTreeMap<Bytes, Version>,
) -> Result<String> {
    let Local { revision, auth, .. } = local::state(member).await?;
    let name = format!("{NAME_START}{revision}{NAME_END}");
    let failed = |why: String| {
        let text = format!(
            "kvorum: cannot save the keys that the followed cluster has deleted or replaced in {}: \
             {why}. The replica keeps them, and goes on once there is space",
            files.location(&name)
        );
        Error::Other(Code::ResourceExhausted, text)
    };
    // With the users, a restore of the file is as protected as the replica.
    let metadata = Metadata { compact_revision: revision, leases: Vec::new(), auth };
    let (mut export, mut file) = (Export::new(), None);
    // The export makes two passes, of which the first finds the length.
    while export.next().is_some() {
        let mut next = Some(HistoryPartRequest::default());
        while let Some(request) = next {
            let part = local::history(member, request).await?;
            next = part.next;
            let rows = part.rows.into_iter().filter_map(|row| row_to_save(row, keys)).collect();
            let own = metadata.clone().into_part();
            let bytes =
                export.take(HistoryPartResponse { header: part.header, rows, next, ..own })?;
            let file = match (&mut file, export.length()) {
                (Some(file), _) => file,
                (none, Some(length)) => none.insert(files.create(&name, length).map_err(failed)?),
                (_, None) => continue,
            };
            file.append(&bytes).map_err(failed)?;
        }
    }
    file.expect("an export that has ended has a length").finish().map_err(failed)?;
    Ok(name)
}

/// The row, if it is the last version of one of the keys. It loses its lease, or the key would
/// expire after a restore.
fn row_to_save(row: HistoryRow, keys: &BTreeMap<Bytes, Version>) -> Option<HistoryRow> {
    let (key, version) = Version::of(&row);
    if *keys.get(&key)? != version? {
        return None;
    }
    let pair = KeyValue { lease: 0, ..KeyValue::decode(row.value).ok()? };
    Some(HistoryRow { key: row.key, value: pair.encode_to_vec().into() })
}

/// Removes the files that exceed the limits, beginning with the oldest.
fn remove_oldest(files: &dyn SavedFiles, newest: &str) -> Result<(), String> {
    let revision = |name: &str| -> Option<i64> {
        name.strip_prefix(NAME_START)?.strip_suffix(NAME_END)?.parse().ok()
    };
    let older = files.names()?.into_iter().filter(|name| name != newest);
    let older: BTreeMap<i64, String> =
        older.filter_map(|name| Some((revision(&name)?, name))).collect();
    let mut bytes = 0;
    for (count, name) in (2..).zip(older.values().rev()) {
        bytes += files.size(name)?;
        if count > KEPT_FILES || bytes > KEPT_BYTES {
            files.remove(name)?;
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use std::sync::Mutex;

    use super::*;
    use crate::member::lock;

    struct Sizes(Mutex<BTreeMap<String, u64>>);

    impl SavedFiles for Sizes {
        fn names(&self) -> Result<Vec<String>, String> {
            Ok(lock(&self.0).keys().cloned().collect())
        }

        fn size(&self, name: &str) -> Result<u64, String> {
            Ok(lock(&self.0)[name])
        }

        fn create(&self, _: &str, _: u64) -> Result<Box<dyn NewFile>, String> {
            Err("the test creates no file".into())
        }

        fn remove(&self, name: &str) -> Result<(), String> {
            lock(&self.0).remove(name);
            Ok(())
        }

        fn location(&self, name: &str) -> String {
            name.into()
        }
    }

    /// The revisions whose files are removed, if those from 1 on have these sizes.
    fn removed(sizes: &[u64]) -> Vec<usize> {
        let name = |revision| format!("{NAME_START}{revision}{NAME_END}");
        let files = (1..).map(name).zip(sizes.iter().copied());
        let files = Sizes(Mutex::new(files.chain([("log-1".into(), u64::MAX)]).collect()));
        remove_oldest(&files, &name(sizes.len())).unwrap();
        let left = files.names().unwrap();
        assert!(left.contains(&"log-1".into()));
        (1..=sizes.len()).filter(|revision| !left.contains(&name(*revision))).collect()
    }

    #[test]
    fn the_oldest_files_beyond_a_limit_go_and_the_newest_always_stays() {
        assert!(removed(&[1; KEPT_FILES]).is_empty());
        assert_eq!(removed(&[1; KEPT_FILES + 2]), [1, 2]);
        assert!(removed(&[1, KEPT_BYTES - 1, 2 * KEPT_BYTES]).is_empty());
        assert_eq!(removed(&[1, KEPT_BYTES, 1]), [1]);
    }
}
