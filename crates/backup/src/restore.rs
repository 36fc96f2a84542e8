//! Writes the bbolt database for a new member, from a backup or from any other source of rows
//! (changes of keys, in etcd's encoding).

use api::history::{GrantedLease, HistoryPartRequest, HistoryPartResponse, HistoryRow, StoredAuth};
use api::{Code, Error};

use crate::export::{Export, HASH_BYTES};
use crate::import::{Import, Invalid};

/// The number of rows that are passed to the export at once.
const ROWS_PER_PART: usize = 1000;

/// The data of a database other than its rows.
#[derive(Clone, Debug, Default)]
pub struct Metadata {
    /// The compact revision, or 0.
    pub compact_revision: i64,
    /// All leases.
    pub leases: Vec<GrantedLease>,
    /// Users and roles.
    pub auth: StoredAuth,
}

/// Writes a database with the keys, leases, users and roles of a backup, but without its members.
/// `compact_revision` overrides the backup's compact revision. If it is above the newest row's
/// revision, the restored store starts at it.
///
/// # Errors
/// Fails if a page of the backup is damaged, or `output` fails.
pub fn restore(
    backup: &Import,
    compact_revision: Option<i64>,
    output: impl FnMut(&[u8]) -> Result<(), Error>,
) -> Result<(), Error> {
    let metadata = || {
        Ok(Metadata {
            compact_revision: compact_revision.map_or_else(|| backup.compact_revision(), Ok)?,
            leases: backup.leases()?,
            auth: backup.auth()?,
        })
    };
    write(&metadata().map_err(damaged)?, || backup.rows(), false, output)
}

fn damaged(error: Invalid) -> Error {
    Error::Other(Code::DataLoss, error.to_string())
}

/// Writes a database, and passes its bytes to `output` in order. `rows` is called twice, because
/// [`Export`] needs two passes. With `append_hash`, the database is followed by its SHA-256, which
/// makes the file a backup.
///
/// # Errors
/// Fails if a row cannot be read, or `output` fails.
pub fn write<R: Iterator<Item = Result<HistoryRow, Invalid>>>(
    metadata: &Metadata,
    rows: impl Fn() -> R,
    append_hash: bool,
    mut output: impl FnMut(&[u8]) -> Result<(), Error>,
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
                compact_revision: metadata.compact_revision,
                leases: metadata.leases.clone(),
                auth: Some(metadata.auth.clone()),
                ..HistoryPartResponse::default()
            };
            // The export takes revision 0 to mean "not started". Any other value will do.
            part.header.revision = 1;
            let mut bytes = export.take(part)?;
            if export.next().is_none() && !append_hash {
                bytes.truncate(bytes.len() - HASH_BYTES as usize);
            }
            output(&bytes)?;
            if is_last {
                break;
            }
        }
    }
    Ok(())
}
