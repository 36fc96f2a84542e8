//! Runs `kvorum ctl`.

use super::etcd::{CommandOutput, run};
use super::server::Server;

/// The path of the program under test.
pub(crate) const KVORUM: &str = env!("CARGO_BIN_EXE_kvorum");

/// Runs a command that may fail, with this standard input.
pub(crate) fn ctl_at(address: &str, args: &[&str], input: &[u8]) -> CommandOutput {
    run(KVORUM.as_ref(), address, args, input)
}

/// Runs a command that may fail. Spaces separate its arguments.
pub(crate) fn try_ctl(server: &Server, line: &str) -> CommandOutput {
    ctl_at(&server.address(), &line.split(' ').collect::<Vec<_>>(), b"")
}

/// Runs a command that must succeed, and returns its output.
pub(crate) fn ctl(server: &Server, args: &[&str]) -> String {
    let printed = ctl_at(&server.address(), args, b"");
    assert_eq!(printed.code, Some(0), "{args:?}: {printed:?}");
    printed.out
}

/// Like [`ctl`], with a login as `NAME:PASSWORD`.
pub(crate) fn ctl_as(server: &Server, user: &str, args: &[&str]) -> String {
    ctl(server, &[&["--user", user], args].concat())
}
