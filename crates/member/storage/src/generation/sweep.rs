//! Removes many entries of a table in one pass, for a [sweep](mvcc::sweep).

use std::ops::Bound;

use mvcc::base::Damage;
use mvcc::sweep::SweepWriter;
use mvcc::{KeyVersion, Revision};
use redb::{ReadableTable as _, ReadableTableMetadata as _, Table};

use super::change::ChangeWriter;
use super::to_damage;
use crate::backing::FileState;
use crate::tables::{Key, open, open_version, revision_of, row_key, unsealed_length};

type Bounds<'a> = (Bound<&'a [u8]>, Bound<&'a [u8]>);

impl SweepWriter for ChangeWriter<'_> {
    fn version_count(&self) -> Result<u64, Damage> {
        self.versions.len().map_err(to_damage)
    }

    fn scan_versions(&self, mut visit: impl FnMut(&[u8], KeyVersion)) -> Result<(), Damage> {
        for item in self.versions.range::<&[u8]>(..).map_err(to_damage)? {
            let (key, sealed) = item.map_err(to_damage)?;
            let (key, version) = open_version(key.value(), sealed.value())?;
            visit(key, version);
        }
        Ok(())
    }

    fn remove_rows(
        &mut self,
        first: Revision,
        last: Revision,
        removes: impl FnMut(Revision, usize) -> bool,
    ) -> Result<(), Damage> {
        let (first, last) = (row_key(first), row_key(last));
        let bounds = (Bound::Included(&first[..]), Bound::Included(&last[..]));
        *self.changes += remove_if(&mut self.rows, bounds, self.file_state, removes)?;
        Ok(())
    }

    fn remove_versions(&mut self, removes: impl Fn(Revision) -> bool) -> Result<(), Damage> {
        for table in [&mut self.versions, &mut self.attached] {
            let all = (Bound::Unbounded, Bound::Unbounded);
            *self.changes += remove_if(table, all, self.file_state, |at, _| removes(at))?;
        }
        Ok(())
    }
}

/// Removes the entries that `removes` selects by their revision and the length of their value, and
/// verifies their checksums. Returns their number.
fn remove_if(
    table: &mut Table<'_, Key, &'static [u8]>,
    bounds: Bounds<'_>,
    file_state: &FileState,
    mut removes: impl FnMut(Revision, usize) -> bool,
) -> Result<usize, Damage> {
    let mut is_removed = |key: &[u8], sealed: &[u8]| {
        file_state.check()?;
        let is_selected = removes(revision_of(key)?.1, unsealed_length(sealed));
        if is_selected {
            open(key, sealed)?;
        }
        Ok(is_selected)
    };
    let mut removed = Ok(0);
    // redb cannot end the pass early, so after an error all further entries stay.
    let keeps = |key: &[u8], sealed: &[u8]| {
        let Ok(count) = &mut removed else { return true };
        match is_removed(key, sealed) {
            Ok(is_removed) => {
                *count += usize::from(is_removed);
                !is_removed
            }
            Err(damage) => {
                removed = Err(damage);
                true
            }
        }
    };
    table.retain_in::<&[u8], _>(bounds, keeps).map_err(to_damage)?;
    file_state.check()?;
    removed
}
