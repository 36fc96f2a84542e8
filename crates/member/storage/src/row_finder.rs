//! Finds the rows of a range read. Keys that were written in their order have consecutive rows. A
//! cursor walks along these, which saves a descent through the tree for each row.

use std::sync::{Mutex, PoisonError};

use mvcc::Revision;
use redb::{OwnedAccessGuard, OwnedRange, ReadOnlyTable, StorageError};

use crate::IS_NATIVE;
use crate::tables::{Key, row_key};

type Row = &'static [u8];

/// The number of consecutive rows after which a cursor is opened, which costs more than a lookup.
const CURSOR_AFTER_ROWS: usize = 4;

/// Finds rows in one read-only table.
#[derive(Default)]
pub(crate) struct RowFinder(Mutex<Run>);

/// The consecutive rows that were asked for last.
#[derive(Default)]
struct Run {
    last: Revision,
    length: usize,
    cursor: Option<Box<OwnedRange<Key, Row>>>,
}

impl RowFinder {
    /// The sealed row of a change.
    pub(crate) fn find(
        &self,
        rows: &ReadOnlyTable<Key, Row>,
        at: Revision,
    ) -> Result<Option<OwnedAccessGuard<Row>>, StorageError> {
        if IS_NATIVE {
            let mut run = self.0.lock().unwrap_or_else(PoisonError::into_inner);
            if let Some(row) = run.advance(rows, at)? {
                return Ok(Some(row));
            }
        }
        rows.get_owned(row_key(at).as_slice())
    }
}

impl Run {
    /// The row at `at`, if it is the next one of the cursor.
    fn advance(
        &mut self,
        rows: &ReadOnlyTable<Key, Row>,
        at: Revision,
    ) -> Result<Option<OwnedAccessGuard<Row>>, StorageError> {
        let last = std::mem::replace(&mut self.last, at);
        let follows = match at.sub {
            0 => at.main.checked_sub(1) == Some(last.main),
            sub => at.main == last.main && sub - 1 == last.sub,
        };
        let (cursor, key) = (self.cursor.take(), row_key(at));
        self.length = if follows { self.length + 1 } else { 0 };
        if self.length < CURSOR_AFTER_ROWS {
            return Ok(None);
        }
        let mut cursor = match cursor {
            Some(cursor) => cursor,
            None => Box::new(rows.range_owned::<&[u8]>(key.as_slice()..)?),
        };
        match cursor.next().transpose()? {
            Some((found, row)) if found.value() == key => {
                self.cursor = Some(cursor);
                Ok(Some(row))
            }
            // The read has skipped the last rows of a revision.
            _ => {
                self.length = 0;
                Ok(None)
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use redb::backends::InMemoryBackend;
    use redb::{Builder, ReadableDatabase as _};

    use super::*;
    use crate::tables::ROWS;

    #[test]
    fn rows_are_found_across_skipped_and_missing_ones() {
        let database = Builder::new().create_with_backend(InMemoryBackend::new()).unwrap();
        let all = || (2..40).flat_map(|main| (0..10).map(move |sub| Revision { main, sub }));
        let is_stored = |at: &Revision| at.main % 7 != 0 || at.sub != 6;
        let transaction = database.begin_write().unwrap();
        let mut table = transaction.open_table(ROWS).unwrap();
        for key in all().filter(is_stored).map(row_key) {
            table.insert(key.as_slice(), key.as_slice()).unwrap();
        }
        drop(table);
        transaction.commit().unwrap();

        let rows = database.begin_read().unwrap().open_table(ROWS).unwrap();
        let finder = RowFinder::default();
        let beyond = (0..10).map(|sub| Revision { main: 40, sub });
        let with_gaps = all().filter(|at| at.main % 3 != 0 || at.sub < 8);
        for at in all().chain(beyond).chain(with_gaps).chain(all().rev()) {
            let found = finder.find(&rows, at).unwrap().map(|row| row.value().to_vec());
            let expected = (at.main < 40 && is_stored(&at)).then(|| row_key(at).to_vec());
            assert_eq!(found, expected, "{at:?}");
        }
    }
}
