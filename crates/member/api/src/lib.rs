//! The etcd v3 data model, the error catalogue, and the frames between processes.
//!
//! The crate only has types, without behaviour that needs a store, a clock or a socket. All other
//! crates use them: gRPC, logs, stores and sessions encode them in protobuf, with etcd's field
//! numbers.
//!
//! * [`kv`], [`watch`], [`lease`], [`auth`], [`cluster`], [`maintenance`]: the messages of etcd's
//!   clients.
//! * [`lock`]: the messages of locks and elections.
//! * [`error`]: etcd's errors, each with its code and text, and Kvorum's own.
//! * [`session`]: the messages between a client and the member that serves it.
//! * [`identity`]: the identity of a member across restarts, and wiped or copied directories.
//! * [`member_keys`]: the keys by which members prove their identity.
//! * [`noise`]: the handshake that proves such a key, and the encryption that follows it.
//! * [`bootstrap`]: how the initial members agree on the list of members.
//! * [`frame`]: the envelopes in which all these messages travel between processes.
//! * [`report`]: the status report of a member.
//! * [`status_lines`]: alarms, and the states of replicas and archives, in etcd's status.
//! * [`history`]: paged reads of the history and the archive.
//! * [`follow`]: the changes that a replica copies from the cluster that it follows.
//! * [`sidecar`]: the messages between a member and its task for following and archiving.
//! * [`limits`]: limits on sizes and counts.
//! * [`lists`]: the memory that a request will take when it is decoded.
//! * [`sort`]: a sort with little code.

#[cfg(test)]
#[macro_use]
extern crate portable_test;

pub mod ask;
pub mod auth;
pub mod bootstrap;
mod borrowed;
pub mod cluster;
pub mod error;
mod error_kind;
pub mod follow;
pub mod frame;
pub mod history;
pub mod identity;
pub mod kv;
pub mod lease;
pub mod limits;
pub mod lists;
pub mod lock;
pub mod maintenance;
pub mod member_keys;
pub mod noise;
mod one_of;
mod outcome;
pub mod paging;
mod peer;
mod prefix;
mod reason;
pub mod report;
pub mod session;
pub mod sidecar;
pub mod sort;
pub mod status_lines;
mod through;
pub mod watch;
pub mod wire;

pub use bytes::Bytes;
pub use error::{Code, Error, Result};
pub use error_kind::{ErrorKind, KindEntry};
pub use prefix::{prefix_end, prefix_range};
pub use prost::Message;
pub use reason::Reason;

/// The version of etcd whose API and behaviour Kvorum implements.
pub const ETCD_VERSION: &str = "3.7.3";
/// The matching cluster version, which in etcd always has patch level 0.
pub const ETCD_CLUSTER_VERSION: &str = "3.7.0";
