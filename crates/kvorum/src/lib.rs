//! `kvorum`, the native program: the server, which runs a member, and the hub, which serves the web
//! page, relays between members in browsers, and forwards the requests of etcd's clients to them.

mod archive;
mod calls;
mod commands;
mod file_modes;
mod files;
mod flags;
#[cfg(test)]
#[path = "../../sim/tests/fuzz/harness.rs"]
mod fuzz_harness;
mod grpc_client;
mod log;
mod metrics;
mod server;
mod services;
mod text;
mod transport;

pub use commands::run;
