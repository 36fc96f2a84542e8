//! Lets a file grow in steps. redb doubles a file up to the size of a *region*, by default 4 GiB,
//! and then adds one region at a time. It has no option for that size, but reads it from the header
//! of each file, where its format documents it.
//!
//! A page cannot be larger than a region, and redb panics if it needs one. So values in a file with
//! small regions are limited. A store with a larger value has *outgrown* them, and moves to a file
//! with the default ones.

use std::ops::Range;

use super::PAGE;

/// The size of a small region.
pub(crate) const STEP_BYTES: u64 = 64 * 1024 * 1024;

/// The largest row in small regions. redb may put three large rows, or their keys, into one page.
/// No request makes a larger row, but a backup of etcd may have one.
pub const STEPPED_ROW_BYTES: usize = 15 * 1024 * 1024;

/// The largest summary in small regions. Its page has at most one more value, of a row's size.
pub const STEPPED_SUMMARY_BYTES: usize = 40 * 1024 * 1024;

/// The field of redb's header that has the number of pages in a region.
pub(super) const FIELD: Range<usize> = 20..24;

/// The value of that field for small regions.
pub(super) const SMALL: [u8; 4] = ((STEP_BYTES / PAGE as u64) as u32).to_le_bytes();
