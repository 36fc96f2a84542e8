//! etcd's backup file, as `etcdctl snapshot save` writes it: a
//! [bbolt](https://github.com/etcd-io/bbolt) database with etcd's buckets, followed by its SHA-256.
//!
//! ```text
//!  HistoryPart responses ──► Export ──► bytes of the file, in order
//!  file                  ──► Import ──► rows, leases, revision
//! ```
//!
//! An export holds only one part of the history in memory; an import holds the whole file.

mod export;
mod import;
mod pages;
mod restore;
mod status;

pub use export::Export;
pub use import::{Import, Invalid};
pub use restore::{Metadata, restore, write};
pub use status::{KvHash, Status, check};

/// The names of etcd's buckets, and of some keys in them.
const KEY: &str = "key";
const META: &str = "meta";
const LEASE: &str = "lease";
const AUTH: &str = "auth";
const USERS: &str = "authUsers";
const ROLES: &str = "authRoles";
const ALARM: &str = "alarm";
const MEMBERS: &str = "members";
const REMOVED_MEMBERS: &str = "members_removed";
const SCHEDULED_COMPACTION: &str = "scheduledCompactRev";
const AUTH_ENABLED: &[u8] = b"authEnabled";
const AUTH_REVISION: &[u8] = b"authRevision";
