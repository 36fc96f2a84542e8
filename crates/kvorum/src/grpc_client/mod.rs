//! Clients of other members and clusters, for `ctl`, the proxy, `--follow`, discovery and `bench`.

pub(crate) mod address;
pub(crate) mod connection;
pub(crate) mod http1;
mod json;
mod liveness;
pub(crate) mod members;
