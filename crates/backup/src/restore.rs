//! Writes the database of a new member, from a backup or from other rows.

use api::history::{GrantedLease, HistoryPartRequest, HistoryPartResponse, HistoryRow, StoredAuth};
use api::{Code, Error};

use crate::export::{Export, HASH_BYTES};
use crate::import::{Import, Invalid};

/// The number of rows that are passed to the export at once.
const ROWS_PER_PART: usize = 1000;

/// The contents of a database other than its rows.
#[derive(Clone, Debug, Default)]
pub struct Contents {
    /// The compact revision, or 0.
    pub compact_revision: i64,
    /// All leases.
    pub leases: Vec<GrantedLease>,
    /// Users and roles.
    pub auth: StoredAuth,
}

/// Writes a database with the keys, leases, users and roles of a backup, but without its members.
/// `compacted` overrides the compact revision, and the next write then gets the revision after it.
///
/// # Errors
/// Fails if a page of the backup is damaged, or `write` fails.
pub fn restore(
    backup: &Import,
    compacted: Option<i64>,
    write: impl FnMut(&[u8]) -> Result<(), Error>,
) -> Result<(), Error> {
    let contents = || {
        Ok(Contents {
            compact_revision: compacted.map_or_else(|| backup.compact_revision(), Ok)?,
            leases: backup.leases()?,
            auth: backup.auth()?,
        })
    };
    self::write(&contents().map_err(damaged)?, || backup.rows(), false, write)
}

fn damaged(error: Invalid) -> Error {
    Error::Other(Code::DataLoss, error.to_string())
}

/// Writes a database with the given rows, which are read twice. With `has_hash`, appends the
/// database's SHA-256, which makes the file a backup.
///
/// # Errors
/// Fails if a row cannot be read, or `write` fails.
pub fn write<R: Iterator<Item = Result<HistoryRow, Invalid>>>(
    contents: &Contents,
    rows: impl Fn() -> R,
    has_hash: bool,
    mut write: impl FnMut(&[u8]) -> Result<(), Error>,
) -> Result<(), Error> {
    let mut export = Export::new();
    while export.next().is_some() {
        let mut rows = rows().peekable();
        loop {
            let part = rows
                .by_ref()
                .take(ROWS_PER_PART)
                .collect::<Result<Vec<_>, _>>()
                .map_err(damaged)?;
            let is_last = rows.peek().is_none();
            let mut part = HistoryPartResponse {
                rows: part,
                next: (!is_last).then(HistoryPartRequest::default),
                compact_revision: contents.compact_revision,
                leases: contents.leases.clone(),
                auth: Some(contents.auth.clone()),
                ..HistoryPartResponse::default()
            };
            part.header.revision = 1;
            let mut bytes = export.take(part)?;
            if export.next().is_none() && !has_hash {
                bytes.truncate(bytes.len() - HASH_BYTES as usize);
            }
            write(&bytes)?;
            if is_last {
                break;
            }
        }
    }
    Ok(())
}
