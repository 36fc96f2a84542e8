//! Reads the log of a stopped etcd: the files in `member/wal`, and the members in those of
//! `member/snap`.
//!
//! ```text
//!  0000000000000000-0000000000000000.wal   crc, metadata, state, entries 1 … 90
//!  0000000000000001-000000000000005b.wal   crc, metadata, state, entries 91 … 130, zeros
//!                                                        │
//!  the database has entries up to 120 ──► Log ───────────┴─► 121 … 130
//! ```
//!
//! This crate does no I/O: the caller passes the names and contents of the files. The logged
//! operations are returned as requests of the crate [`api`].

mod command;
mod fields;
mod files;
mod frames;
mod log;
mod members;
mod snapshot;

pub use command::{Change, Command};
pub use files::files;
pub use frames::frame_bytes;
pub use log::{Entry, Log, Position};
pub use members::{Database, Member, Members, UrlUpdate};
pub use snapshot::Snapshot;

use thiserror::Error;

/// The reason why a log cannot be read.
#[derive(Clone, Debug, PartialEq, Eq, Error)]
pub enum Invalid {
    /// A record before the end of the log is damaged.
    #[error("{file} is damaged at byte {at}")]
    Damaged {
        /// The file's name.
        file: String,
        /// The position of the record.
        at: usize,
    },
    /// A file is missing between others.
    #[error("there is no file between {0} and {1}")]
    Gap(String, String),
    /// The log begins after the first entry that is needed.
    #[error("entries {from} to {to} are missing")]
    Missing {
        /// The first missing entry.
        from: u64,
        /// The last missing entry.
        to: u64,
    },
    /// An entry was written by a later version of etcd.
    #[error("entry {0} has a type or field that this version cannot decode")]
    Unknown(u64),
}
