//! Prepares a data directory before its node starts: from a [backup](restored), from
//! [etcd's data](from_etcd), or from [an older format](converted).

pub mod converted;
pub mod from_etcd;
pub mod restored;
