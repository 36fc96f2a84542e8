//! The format of the write-ahead log: records, batches, and their recovery after a crash.
//!
//! A log is a sequence of segments, files that each hold a header and batches. A [`Batch`] is the
//! unit of persistence: after a crash it is there as a whole or not at all. [`Tail::encode`] turns
//! the next batch into bytes, [`Tail::next_segment`] starts the next file, and [`recover()`] turns
//! the bytes of the segments back into the log's state. `docs/format.md` shows the format byte by
//! byte.
//!
//! A log holds entries and slots, whose contents are opaque to this crate. An entry has an index. A
//! slot is a numbered register: each new value replaces the last. The crate `storage` does the I/O.
//!
//! ```text
//!            its number must follow the tail
//!   Batch ──────────────► Tail::encode ──────────────► bytes at Tail::position
//!                              │
//!                              └──► the next Tail
//!
//!   bytes ──► recover ──► Recovered { slots, entries, next, …, torn }  and the Tail
//! ```

mod error;
mod format;
mod record;
mod recover;
mod scan;
mod tail;
#[cfg(feature = "testing")]
pub mod testing;

pub use error::{BatchError, Damage, RecoverError, Refusal, Refused};
pub use format::{BATCH_BYTES, FORMAT_VERSION, SEGMENT_HEADER_BYTES};
pub use record::{Batch, FIRST_NUMBER, Record};
pub use recover::{
    Recovered, Segment, Torn, fuzz_recover, recover, recover_bytes, recover_segments,
};
pub use tail::Tail;
