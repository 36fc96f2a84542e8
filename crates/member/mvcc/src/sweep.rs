//! Purges many versions at once, in the order in which the tables store them.
//!
//! [`purge`](crate::base_writer::purge) looks each row up in the index, and removes one entry at a
//! time. A *sweep* instead scans the whole index for the oldest obsolete versions, its *window*.
//! It removes their rows in the order of revisions, and then their entries in the order of keys.
//! That reads no row that stays, and rewrites each page once.
//!
//! A sweep keeps the invariants of [`base_writer`](crate::base_writer), so either way of purging
//! can go on where the other has stopped.
//!
//! ```text
//!  compact 9     index   a: 2 4 6 8    b: 5 7(deleted)    c: 3 9
//!  `next` is 4   window  (2, 4) 5 6 7 (3)       2 and 3 are due with their successors, 4 and 9
//! ```

use crate::base::{Damage, Purge, Summary};
use crate::base_writer::{LARGE_ROW_BYTES, STEP_BYTES};
use crate::encode;
use crate::key_version::{KeyVersion, Revision};

type Result<T> = std::result::Result<T, Damage>;

/// A write transaction that can sweep its tables. All methods fail if the base cannot be read or
/// written.
pub trait SweepWriter {
    /// The number of versions in the index.
    fn version_count(&self) -> Result<u64>;

    /// Visits all versions of all keys, in order.
    fn scan_versions(&self, visit: impl FnMut(&[u8], KeyVersion)) -> Result<()>;

    /// Removes the rows from `first` to `last` that `removes` selects by revision and length.
    fn remove_rows(
        &mut self,
        first: Revision,
        last: Revision,
        removes: impl FnMut(Revision, usize) -> bool,
    ) -> Result<()>;

    /// Removes the versions of the selected revisions from the index, and from their leases.
    fn remove_versions(&mut self, removes: impl Fn(Revision) -> bool) -> Result<()>;
}

/// The most versions that a sweep scans for each that it can hope to remove. Scanning one costs
/// about a thirtieth of what a purge spends on a row.
const SCANNED_PER_REMOVED_MAX: u64 = 16;

/// The bytes of rows that a sweep may remove for each row of its limit.
const BYTES_PER_ROW: u64 = 2048;

/// The bytes of remaining rows that a sweep may rewrite for each row of its limit. Their old pages
/// are free only after the commit, so the file grows by as much.
const REWRITTEN_BYTES_PER_ROW: u64 = 256;

/// The size of a page that small rows share.
const PAGE_BYTES: u64 = 4096;

/// A sweep checks its bytes so many times in a full window.
const CHUNKS: usize = 1000;

/// Rows whose main revisions differ by more than this are sought anew, which costs less than
/// reading the rows between them.
const GAP_MAX: i64 = 4;

/// The outcome of a [`sweep`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Swept {
    /// Nothing was changed, because the index is too large for the changes to purge.
    Declined,
    /// The window has ended too early to pay for the scan. The rest is better purged row by row.
    Sparse,
    /// The window was worth its scan, or was the last.
    Dense,
}

/// The bytes of the rows that a sweep has passed.
#[derive(Default)]
struct RowBytes {
    removed: u64,
    /// An estimate for the rows that stay, and share a page with a removed one.
    rewritten: u64,
}

/// A version that no read and no watch can reach any more.
#[derive(Clone, Copy)]
struct Obsolete {
    /// The change at whose visit a purge removes the version: its own, or for a version that an
    /// earlier purge has kept, its successor.
    due: Revision,
    version: KeyVersion,
}

impl Obsolete {
    /// The order of removal. A tombstone follows the versions that it hides.
    fn order(&self) -> (Revision, Revision) {
        (self.due, self.version.at)
    }
}

/// Removes up to `limit` obsolete versions, or 2 KiB of rows for each, and updates the summary.
pub fn sweep(writer: &mut impl SweepWriter, summary: &mut Summary, limit: usize) -> Result<Swept> {
    let (target, from) = summary.purge_position();
    let end = target.min(summary.revision);
    let max_bytes = BYTES_PER_ROW.saturating_mul(limit as u64);
    let max_rewritten = REWRITTEN_BYTES_PER_ROW.saturating_mul(limit as u64).max(STEP_BYTES as u64);
    let versions = writer.version_count()?;
    let pays_off = |removed: u64| versions <= SCANNED_PER_REMOVED_MAX.saturating_mul(removed);
    let usual_bytes = summary.bytes.checked_div(versions).unwrap_or(0).max(1);
    // Two versions can be due at one revision, and a window has to get past them.
    let rows = (max_bytes / usual_bytes).min(limit as u64).max(2);
    let revisions = u64::try_from(end - from.main + 1).unwrap_or(0);
    if !pays_off(rows.min(revisions)) {
        return Ok(Swept::Declined);
    }

    let rows = usize::try_from(rows).unwrap_or(limit);
    let obsolete = oldest_obsolete(writer, from, end, target, rows.saturating_add(1))?;
    let mut removed = Vec::new();
    let mut bytes = RowBytes::default();
    for chunk in obsolete[..rows.min(obsolete.len())].chunks((limit / CHUNKS).max(2)) {
        remove_rows(writer, chunk, &mut bytes)?;
        removed.extend(chunk.iter().map(|obsolete| obsolete.version.at));
        if bytes.removed >= max_bytes || bytes.rewritten >= max_rewritten {
            break;
        }
    }
    if !removed.is_empty() {
        removed.sort_unstable();
        writer.remove_versions(|at| removed.binary_search(&at).is_ok())?;
    }
    summary.bytes = summary.bytes.saturating_sub(bytes.removed);
    summary.purge = match obsolete.get(removed.len()) {
        Some(left) => Purge { target, next: Some(left.due) },
        None => Purge::through(end, target, from),
    };
    let is_last = removed.len() == obsolete.len();
    Ok(if is_last || pays_off(removed.len() as u64) { Swept::Dense } else { Swept::Sparse })
}

/// The first `count` versions to remove, in that order, for a purge that has reached `from` and can
/// go on through revision `end`.
fn oldest_obsolete(
    writer: &impl SweepWriter,
    from: Revision,
    end: i64,
    target: i64,
    count: usize,
) -> Result<Vec<Obsolete>> {
    let mut found = Vec::new();
    let mut add = |version: KeyVersion, successor: Revision| {
        let due = if version.at >= from { version.at } else { successor.max(from) };
        found.push(Obsolete { due, version });
        if found.len() / 2 > count {
            found.select_nth_unstable_by_key(count, Obsolete::order);
            found.truncate(count);
        }
    };
    let mut last_key = Vec::new();
    let mut kept = None;
    writer.scan_versions(|key, version| {
        if key != last_key {
            key.clone_into(&mut last_key);
            kept = None;
        }
        if version.at.main > end {
            return;
        }
        if let Some(replaced) = kept.take() {
            add(replaced, version.at);
        }
        // A watch may start at the compact revision, and needs the tombstones there.
        match version.is_live() || version.at.main == target {
            true => kept = Some(version),
            false => add(version, version.at),
        }
    })?;
    found.sort_unstable_by_key(Obsolete::order);
    found.truncate(count);
    Ok(found)
}

/// Removes the rows of these versions, and adds to `bytes`.
fn remove_rows(
    writer: &mut impl SweepWriter,
    obsolete: &[Obsolete],
    bytes: &mut RowBytes,
) -> Result<()> {
    let mut versions = Vec::from_iter(obsolete.iter().map(|obsolete| obsolete.version));
    versions.sort_unstable_by_key(|version| version.at);
    for run in versions.chunk_by(|a, b| b.at.main - a.at.main <= GAP_MAX) {
        let mut shares_pages = false;
        writer.remove_rows(run[0].at, run[run.len() - 1].at, |at, length| {
            let is_small = length < LARGE_ROW_BYTES;
            shares_pages |= is_small;
            let index = run.binary_search_by_key(&at, |version| version.at);
            match index {
                Ok(index) => bytes.removed += encode::stored_bytes(length, run[index]),
                Err(_) if is_small => bytes.rewritten += length as u64,
                Err(_) => {}
            }
            index.is_ok()
        })?;
        // The pages at both ends of a run also hold rows outside of it.
        bytes.rewritten += if shares_pages { PAGE_BYTES } else { 0 };
    }
    Ok(())
}
