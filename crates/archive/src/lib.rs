//! The format of an archive: a cluster's history in object storage, from which each of its moments
//! can be had again.
//!
//! ```text
//!  CLUSTER/states/REVISION-RANDOM/…      all keys and their history, up to a revision
//!  CLUSTER/changes/REVISION-N            the changes after that revision
//!  CLUSTER/changes/REVISION-N            and so on, every few seconds
//! ```
//!
//! Everything is made of rows, as etcd stores them. Rows are only read from committed changes, so
//! even an old leader writes correct objects, and objects may overlap. This crate knows no storage:
//! it turns names and bytes into data, and back.

#[cfg(test)]
mod golden;
mod keep;
mod name;
mod object;
mod part;
mod rebuild;

pub use keep::{Retention, superfluous};
pub use name::{Catalog, ChangesName, Ended, Name, StateName};
pub use object::{Invalid, Key, NONCE_BYTES, open, seal};
pub use part::{Moment, Part, PartSplitter, Unversioned};
pub use rebuild::{Gap, Rebuild, Rebuilt, RestorePoint};
