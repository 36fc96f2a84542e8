//! Tells a directory that has lost its log from a new one, whose start removes all store files, and
//! an old copy of the log from the one that the store's files were written with.
//!
//! The log's header is synced before any other data is written to a directory, also by a restore.
//! A member's first batch then sets a slot. So a log without slots means:
//!
//! | header | other data | the directory |
//! |---|---|---|
//! | either | none | is new, or its first start was interrupted |
//! | yes | only the first store file | has an interrupted restore, whose source still exists |
//! | either | anything else | has lost its log |

use wal::{Recovered, Tail};

use crate::backing::stamp;
use crate::directory::{Directory, name_of, numbered};
use crate::file::{File as _, FileError};
use crate::log::LogError;
use crate::restore::RESTORED_FILE;
use crate::store_worker::{KIND, RESERVE};

/// A file that a server writes once its log has a header. Until the first flush, no other file
/// shows that the directory had a log.
pub const IMPORTS_MARKED_FILE: &str = "imports-marked";

/// A file that a member in Node or Deno writes once its log has a header, for the same reason.
pub const IN_USE_FILE: &str = "in-use";

/// The files that only show that the log has a header.
const MARKS: [&str; 2] = [IMPORTS_MARKED_FILE, IN_USE_FILE];

/// Fails if the files in `directory` show that its log has held more than `recovered`.
pub(crate) fn check(directory: &impl Directory, recovered: &Recovered) -> Result<(), LogError> {
    if !recovered.slots.is_empty() {
        return Ok(());
    }
    let mut found = written_after_log(directory).map_err(LogError::File)?;
    let has_header = !recovered.segments.is_empty();
    if has_header {
        found.retain(|name| name != RESTORED_FILE && !MARKS.contains(&name.as_str()));
    }
    let Some(name) = found.first() else { return Ok(()) };
    Err(LogError::Directory(format!(
        "the files log-* are missing or empty, but {name} shows that this directory was in use. \
         They hold the member's identity and its newest writes, so it cannot start without them. \
         Nothing was changed. Put them back; if they are lost, keep this directory, and replace \
         this member or restore a backup in a new one"
    )))
}

/// Fails if a store file was written beside another log, or beside a later state of this one. The
/// start would remove such a file, or apply entries to it that do not follow its own.
pub(crate) fn check_age(directory: &impl Directory, tail: &Tail) -> Result<(), LogError> {
    for number in numbered(directory, KIND).map_err(LogError::File)? {
        let name = name_of(KIND, number);
        let file = directory.open(&name).map_err(LogError::File)?;
        let problem = match file.and_then(|file| stamp::newest(&file)) {
            Some(stamp) if stamp.log_id != tail.log_id() => "belong to another directory than",
            Some(stamp) if stamp.batch >= tail.next() => "are older than",
            _ => continue,
        };
        return Err(LogError::Directory(format!(
            "the files log-* {problem} {name}. Nothing was changed. Put back the files of the \
             member's last run; if they are lost, keep this directory, and replace this member or \
             restore a backup in a new one"
        )));
    }
    Ok(())
}

/// The names of the files that are written only after the log's header, store files first.
fn written_after_log(directory: &impl Directory) -> Result<Vec<String>, FileError> {
    let mut found = Vec::new();
    for number in numbered(directory, KIND)? {
        let name = name_of(KIND, number);
        // A browser creates the file for a restore before the log, and leaves it empty until then.
        if !directory.open(&name)?.map_or(Ok(false), |file| file.is_empty())? {
            found.push(name);
        }
    }
    let names = directory.names()?.into_iter();
    found.extend(names.filter(|name| name == RESERVE || MARKS.contains(&name.as_str())));
    Ok(found)
}
