//! A member of an etcd-compatible cluster, inside your program.
//!
//! ```no_run
//! use std::io::{Read, Write};
//!
//! # #[tokio::main(flavor = "current_thread")]
//! # async fn main() -> Result<(), Box<dyn std::error::Error>> {
//! let server = kvorum::Server::builder().in_memory().start().await?;
//!
//! // Any client of etcd works with this URL, over gRPC or JSON.
//! let address = server.client_url().trim_start_matches("http://");
//! let (mut connection, mut answer) = (std::net::TcpStream::connect(address)?, String::new());
//! write!(connection, "GET /health HTTP/1.0\r\nHost: {address}\r\n\r\n")?;
//! connection.read_to_string(&mut answer)?;
//! assert!(answer.contains(r#""health":"true""#));
//!
//! server.shutdown().await?;
//! # Ok(())
//! # }
//! ```
//!
//! A [`Server`] reads no arguments and none of the variables of `kvorum server`. It installs no
//! signal handler and no logger, and never ends the process. It logs through `tracing`.
//!
//! [`Server`], [`Builder`], [`Error`] and [`testing`], a cluster that fails on command, are the
//! public interface. Nothing else is promised.

mod archive;
mod calls;
mod commands;
mod directories;
mod file_modes;
mod files;
mod flags;
#[cfg(test)]
#[path = "../../dev/sim/tests/fuzz/harness.rs"]
mod fuzz_harness;
mod grpc_client;
#[cfg(test)]
mod javascript;
mod library;
mod log;
mod long_work;
mod member_database;
mod metrics;
mod restored;
mod resume;
mod server;
mod services;
pub mod testing;
mod transport;

#[doc(hidden)]
pub use commands::run;
pub use library::{Builder, Error, Server};
