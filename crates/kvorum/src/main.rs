//! The entry point of `kvorum`. It runs the library with the operating system's file system.

use std::process::ExitCode;
use std::sync::Arc;

use mimalloc::MiMalloc;
// Linking this crate replaces the slow memory functions of musl.
use musl_mem as _;
use storage::std_fs::StdDirectory;

/// Replaces the system's allocator, which would take a fifth of a server's CPU time: a request
/// makes a few dozen small allocations, and some are freed by another thread.
#[global_allocator]
static ALLOCATOR: MiMalloc = MiMalloc;

fn main() -> ExitCode {
    kvorum::run(|path| StdDirectory::open(path).map(Arc::new))
}
