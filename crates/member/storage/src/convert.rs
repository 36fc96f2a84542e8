//! Rewrites a store's summary (its revisions and the state saved with them) in a newer format.

use mvcc::base::Summary;

use crate::directory::{Directory, name_of};
use crate::file::FileError;
use crate::generation::Generation;
use crate::store_worker::KIND;

/// Passes the encoded summary of store file number `generation` to `convert`. If that returns a new
/// summary, stores it in one commit. Rows and index stay unchanged.
///
/// # Errors
/// Fails on an I/O error, if the file is not a complete store, or if `convert` fails.
pub fn convert_summary<D>(
    directory: &D,
    generation: u64,
    cache_bytes: usize,
    convert: impl FnOnce(&[u8]) -> Result<Option<Summary>, FileError>,
) -> Result<(), FileError>
where
    D: Directory,
    D::File: Send + Sync + 'static,
{
    let name = name_of(KIND, generation);
    let missing =
        |problem: &str| FileError::other(format!("{name} {problem}; replace this member"));
    if !directory.names()?.contains(&name) {
        return Err(missing("is the store's file, and it is missing"));
    }
    let file = directory.open(&name)?.ok_or_else(|| missing("is not open yet"))?;
    let generation = Generation::open(file, cache_bytes, crate::ReserveSize::NONE)?;
    let bytes = generation.summary_bytes()?;
    let summary = convert(&bytes.ok_or_else(|| missing("is not a complete store"))?)?;
    match summary {
        Some(summary) => generation.change()?.commit(Some(&summary), true),
        None => Ok(()),
    }
}
