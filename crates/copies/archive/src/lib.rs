//! The format of an archive: a cluster's history in object storage, from which the store can be
//! restored as of any revision or time (a *moment*).
//!
//! ```text
//!  CLUSTER/states/REVISION-RANDOM/…      a *full state*: all keys and their history up to REVISION
//!  CLUSTER/changes/REVISION-N            the changes after that revision
//!  CLUSTER/changes/REVISION-N            and so on, every few seconds
//! ```
//!
//! Objects hold rows in etcd's encoding. Only committed changes are archived, so even a deposed
//! leader writes correct objects, and objects may overlap. This crate does no I/O: it only encodes
//! and decodes names and contents.

#[cfg(test)]
mod golden;
mod name;
mod object;
mod part;
mod rebuild;
mod retention;
mod survey;

pub use name::{Catalog, ChangesName, EndMarker, Name, StateName};
pub use object::{Invalid, Key, NONCE_BYTES, open, seal};
pub use part::{Moment, Part, PartSplitter, Unversioned};
pub use rebuild::{Gap, Rebuild, Rebuilt, RestorePoint};
pub use retention::{Retention, expired_objects, replacing_states};
pub use survey::{Extent, Missing, Survey};
