//! Lets a file grow in steps. redb doubles a file up to the size of a *region*, by default 4 GiB,
//! and then adds one region at a time. It has no option for that size, but reads it from the header
//! of each file, where its format documents it.
//!
//! A page cannot be larger than a region, and redb panics if it needs one. So values in a file with
//! small regions are limited. A store with a larger value has *outgrown* them, and moves to a file
//! with the default ones.

use std::ops::Range;

use super::PAGE;

/// The size of a server's small regions.
pub const STEP_BYTES: u64 = 64 * 1024 * 1024;

/// The size of the regions in a browser. Chromium charges for a file as for the next power of two,
/// so the multiples of this size lie just below those.
pub const SHORT_STEP_BYTES: u64 = 10 * 1024 * 1024;

/// The largest row in small regions. redb may put three large rows, or their keys, into one page.
/// No request makes a larger row, but a backup of etcd may have one.
pub const STEPPED_ROW_BYTES: usize = 15 * 1024 * 1024;

/// The largest summary in small regions. Its page has at most one more value, of a row's size.
pub const STEPPED_SUMMARY_BYTES: usize = 40 * 1024 * 1024;

/// The field of redb's header that has the number of pages in a region.
pub(super) const FIELD: Range<usize> = 20..24;

/// The value of that field for regions of `step` bytes.
pub(super) fn field(step: u64) -> [u8; 4] {
    ((step / PAGE as u64) as u32).to_le_bytes()
}

/// Scales one of the limits above, which are those of [`STEP_BYTES`], to the largest page in
/// regions of `step` bytes.
pub(crate) fn scaled(limit: usize, step: u64) -> usize {
    limit >> (STEP_BYTES.ilog2() - step.ilog2())
}
