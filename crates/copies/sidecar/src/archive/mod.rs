//! Archiving: uploads changes to object storage every few seconds, and occasionally a full state (a
//! copy of the whole store).
//!
//! ```text
//!  node ◄─ HistoryPart ─ upload, series, upkeep ─► writer ─► objects ─► storage
//!                        (at the leader)                        ▲
//!            a new cluster, a backup, a branch ◄─ rebuild ──────┤
//!            what is missing or damaged ◄──────── verify ───────┘
//! ```
//!
//! The history is read in the same way as for a backup, so writes never wait for the archive. The
//! crate `archive` defines the names and contents of the objects.

mod census;
mod compare;
mod founding;
mod histories;
mod history;
mod objects;
mod observer;
mod once;
mod reader;
mod rebuild;
mod resume;
mod samples;
mod series;
mod settings;
mod storage;
mod upkeep;
mod upload;
mod users;
mod verify;
mod writer;

pub use archive::{Key, Rebuilt, RestorePoint};

pub use self::objects::Archive;
pub(crate) use self::once::upload_once;
pub use self::rebuild::Sink;
pub use self::settings::{Settings, format_time, parse_keep, parse_moment};
pub use self::storage::{LIST_PAGE, Storage, Transient};
pub(crate) use self::upload::Archiving;
pub use self::users::Users;
pub use self::verify::Report;
pub use self::writer::PROBE;
