//! Converts a data directory from an early version's format (serialized with postcard) into the
//! current format.
//!
//! ```text
//!  log-1 … log-N   in the old format            read, never written
//!  log-N+1         empty                        while this file exists, the log ends at log-N
//!  log-N+2 …       the same log, current format
//!
//!  1. write log-N+2 … and sync them; their last batch holds the member's identity
//!  2. rewrite the store's summary, in one commit
//!  3. remove log-N+1: a log begins after the last gap in its files' numbers
//! ```
//!
//! The next start removes the old files, as it removes all files before a gap. After a crash,
//! [`migrate`] starts again if the new files do not contain the identity, and otherwise continues
//! with the second step. Until the conversion is complete, versions without this crate reject the
//! directory and leave it unchanged.

mod log;
mod old;

use api::Bytes;
use mvcc::base::{Purge, Summary};
use mvcc::{LeaseList, Revision};
use node::StartError;
use storage::{Directory, FileError, Log, LogError, LogOptions, convert_summary};
use thiserror::Error;

use crate::log::NewLog;
use crate::old::OldLog;

/// The reason why a directory was not converted.
#[derive(Debug, Error)]
pub enum MigrateError {
    /// A file of the log cannot be used.
    #[error(transparent)]
    Log(#[from] LogError),
    /// Another file cannot be used.
    #[error(transparent)]
    File(#[from] FileError),
    /// The new log cannot be read.
    #[error(transparent)]
    Start(#[from] StartError),
    /// The data in the old format cannot be read.
    #[error(
        "the directory has the format of an early version, and {0}. Nothing was changed: start the \
         version that wrote it, or replace this member"
    )]
    Unreadable(String),
    /// The host opens files asynchronously, and has not opened the named file yet.
    #[error("{0}: the host has not opened this file yet")]
    NotOpen(String),
}

/// Converts a directory that cannot be opened, if it has the old format or a conversion was
/// interrupted. Returns whether it can now be opened.
///
/// `peer_urls` returns the URLs of an initial member, because the old format does not contain them.
/// They are empty for a member behind a relay.
///
/// # Errors
/// Fails on an I/O error, a full disk or a damaged directory. The old files are then unchanged, and
/// the conversion can be retried.
pub fn migrate<D>(
    directory: &D,
    options: LogOptions,
    cache_bytes: usize,
    peer_urls: impl Fn(&str) -> Vec<String>,
) -> Result<bool, MigrateError>
where
    D: Directory + Clone,
    D::File: Send + Sync + 'static,
{
    if let Some(unfinished) = NewLog::find(directory)? {
        if unfinished.is_complete(options)? {
            return finish(directory, &unfinished, options, cache_bytes);
        }
        unfinished.discard()?;
    }
    let (old, recovered) = Log::open_unless_lost(directory.clone(), options)?;
    drop(old);
    let Some(old) = OldLog::read(recovered, peer_urls).map_err(MigrateError::Unreadable)? else {
        return Ok(false);
    };
    let new = NewLog::begin(directory)?;
    new.write(options, old)?;
    finish(directory, &new, options, cache_bytes)
}

fn finish<D>(
    directory: &D,
    new: &NewLog<D>,
    options: LogOptions,
    cache_bytes: usize,
) -> Result<bool, MigrateError>
where
    D: Directory + Clone,
    D::File: Send + Sync + 'static,
{
    if let Some(generation) = node::generation(&new.recover(options)?)? {
        convert_summary(directory, generation, cache_bytes, upgrade_summary)?;
    }
    new.replace_old()?;
    Ok(true)
}

/// Converts a store's summary (its revisions and saved state); `None` if it is already converted.
fn upgrade_summary(bytes: &[u8]) -> Result<Option<Summary>, FileError> {
    // Try the current format first. This is unambiguous: bytes that are valid in both formats would
    // describe an impossible store, at revision 8 but compacted at revision 16.
    if Summary::read(bytes).is_ok_and(|summary| summary.write() == bytes) {
        return Ok(None);
    }
    let damaged =
        |error: String| FileError::other(format!("the store's summary is damaged: {error}"));
    let old: old::Summary = old::read(bytes).map_err(damaged)?;
    let next = old.next.map(|(main, sub)| Revision { main: main.cast_signed(), sub });
    let (applied, alarms) = old::applied_state(&old.applied_state).map_err(damaged)?;
    Ok(Some(Summary {
        revision: old.revision.cast_signed(),
        compact_revision: old.compact_revision.cast_signed(),
        purge: Purge { target: old.target.cast_signed(), next },
        bytes: old.bytes,
        applied_state: node::converted::applied_state(applied, alarms),
        // The old version had no leases.
        leases: LeaseList::default(),
        counts: Bytes::new(),
    }))
}

type Indexed = (u64, Bytes);
