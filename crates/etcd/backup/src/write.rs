//! Writes a backup from any source of rows (changes of keys, in etcd's encoding).

use api::history::{HistoryPartRequest, HistoryPartResponse, HistoryRow};
use api::{Error, limits};

use crate::export::Export;
use crate::import::Metadata;

/// Writes a backup, and passes its bytes to `output` in order. `rows` is called twice, because
/// [`Export`] needs two passes.
///
/// # Errors
/// Fails if a row cannot be read, or `output` fails.
pub fn write<R: Iterator<Item = Result<HistoryRow, Error>>>(
    metadata: &Metadata,
    rows: impl Fn() -> R,
    mut output: impl FnMut(&[u8]) -> Result<(), Error>,
) -> Result<(), Error> {
    let mut export = Export::new();
    let mut first = Some(metadata.clone());
    while export.next().is_some() {
        let mut rows = rows().peekable();
        loop {
            let mut part = first.take().unwrap_or_default().into_part();
            let mut bytes = 0;
            while let Some(row) = rows.next_if(|_| bytes < limits::PIECE_BYTES).transpose()? {
                bytes += row.key.len() + row.value.len();
                part.rows.push(row);
            }
            let is_last = rows.peek().is_none();
            let next = (!is_last).then(HistoryPartRequest::default);
            // The export takes revision 0 to mean "not started". Any other value will do.
            part.header.revision = 1;
            let compact_revision = metadata.compact_revision;
            output(&export.take(HistoryPartResponse { next, compact_revision, ..part })?)?;
            if is_last {
                break;
            }
        }
    }
    Ok(())
}
