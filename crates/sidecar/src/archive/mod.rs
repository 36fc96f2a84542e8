//! Archiving: uploads changes to object storage every few seconds, and occasionally a full state (a
//! copy of the whole store).
//!
//! ```text
//!  node ◄─ HistoryPart ─ upload, series ──► objects ──► rebuild ──► a new cluster, or a backup
//!                        (at the leader)                   └──────► reader: keys for a branch
//! ```
//!
//! The history is read in the same way as for a backup, so writes never wait for the archive. The
//! crate `archive` defines the names and contents of the objects.

mod objects;
mod reader;
mod rebuild;
mod series;
mod settings;
mod upload;

pub use archive::{Key, Rebuilt, RestorePoint};

pub use self::objects::{Archive, Storage};
pub use self::settings::{Settings, format_time, parse_keep, parse_moment};
pub(crate) use self::upload::Archiving;
