//! Sockets, TLS, and the links that carry frames. Nothing here knows etcd's API.
//!
//! ```text
//!  bind ─► connection ─► tls ─► HTTP with `settings` ─► origin ─► upgrade ─► socket ◄► link
//! ```

pub(crate) mod authority;
pub(crate) mod bind;
pub(crate) mod bundle;
pub(crate) mod cork;
pub(crate) mod descriptors;
pub(crate) mod executor;
mod idle;
pub(crate) mod initial_cluster;
pub(crate) mod link;
pub(crate) mod meter;
pub(crate) mod origin;
mod ping;
pub(crate) mod queue;
pub(crate) mod rate_limit;
pub(crate) mod rest;
pub(crate) mod settings;
pub(crate) mod socket;
pub(crate) mod stop;
pub(crate) mod tls;
mod unix;
pub(crate) mod upgrade;
pub(crate) mod url;

use std::net::SocketAddr;
use std::time::Duration;

/// The pause after a failed accept, because the process may have too many open files.
pub(crate) const ACCEPT_BACKOFF: Duration = Duration::from_millis(100);

/// The address of the client that has sent a request.
#[derive(Clone, Copy, Debug)]
pub(crate) struct RemoteAddr(pub(crate) SocketAddr);
