//! Answers what fills a store: sums the sizes of keys and of their old versions, by prefix.
//!
//! ```text
//!  a cluster ──► scan ──► KeyUsage ─┐
//!  a backup  ──► backup::Catalog ───┴─► Report
//! ```
//!
//! All sizes are those of keys and values. A database's file is larger, by its pages and indexes.

mod key_usage;
mod report;
mod scan;

pub use key_usage::{KeyUsage, Use};
pub use report::{Entry, Report};
pub use scan::{Cluster, Ranges, compact_revision, read_range, replay, scan};
