//! Runs the command of `kvorum test` as if nothing stood between it and its caller.

use std::ffi::OsString;
use std::io::ErrorKind;
use std::os::unix::process::ExitStatusExt as _;
use std::process::ExitStatus;
use std::time::Duration;

use anyhow::{Context, Result};
use rustix::io::Errno;
use rustix::process::{Resource, Rlimit, setrlimit};
use tokio::process::Command;
use tokio::time::{Instant, sleep};

use super::signals::Signals;
use super::{FAILED, print_notice};
use crate::commands::child;
use crate::transport::descriptors;

/// The exit codes for a command that cannot start, as those of `env`.
const NOT_EXECUTABLE: u8 = 126;
const NOT_FOUND: u8 = 127;
/// A shell adds the number of the signal that has ended a command to this.
const SIGNALED: i32 = 128;
/// The time in which the processes that a command leaves behind may end by themselves. After a
/// signal they may still clean up, as the tests below `go test` do.
const LINGER: Duration = Duration::from_secs(1);
const LINGER_AFTER_SIGNAL: Duration = Duration::from_secs(10);
const POLL_INTERVAL: Duration = Duration::from_millis(20);

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Ended {
    Code(u8),
    Signal(i32),
    NotStarted(u8),
}

/// Runs a command with more variables, and with the limit on open files that this process was
/// given. The first variable marks its processes.
pub(super) async fn run(
    line: Vec<OsString>,
    variables: &[(&str, String)],
    open_files: Rlimit,
) -> Result<Ended> {
    let (program, args) = line.split_first().expect("the command is required");
    let spawn = |command: &mut Command| {
        for name in inherited_flags() {
            command.env_remove(name);
        }
        command.args(args).envs(variables.iter().map(|(name, value)| (name, value))).spawn()
    };
    let mut signals = Signals::before_start().context("cannot listen to signals")?;
    setrlimit(Resource::Nofile, open_files).context("cannot set the limit on open files")?;
    let spawned = match spawn(&mut Command::new(program)) {
        // A file without `#!` is a script for the shell.
        Err(error) if Errno::from_io_error(&error) == Some(Errno::NOEXEC) => {
            spawn(Command::new("/bin/sh").args(["-c", r#"exec "$0" "$@""#]).arg(program))
        }
        spawned => spawned,
    };
    descriptors::raise_limit();
    let mut child = match spawned {
        Ok(child) => child,
        Err(error) => {
            print_notice(&format!("cannot run {}: {error}\n", program.display()));
            let is_missing = error.kind() == ErrorKind::NotFound;
            return Ok(Ended::NotStarted(if is_missing { NOT_FOUND } else { NOT_EXECUTABLE }));
        }
    };
    let status = signals.forward_until_end(&mut child).await;
    let (name, value) = &variables[0];
    let linger = if signals.has_received { LINGER_AFTER_SIGNAL } else { LINGER };
    end_leftovers(&format!("{name}={value}"), linger).await;
    Ok(status.context("cannot wait for the command")?.into())
}

/// The variables with which etcdctl would reach another cluster, such as the team's real one. The
/// manual's recipes for applications read `ETCD_URL`.
fn inherited_flags() -> impl Iterator<Item = OsString> {
    let names = std::env::vars_os().map(|(name, _)| name);
    names.filter(|name| {
        name == "ETCD_URL"
            || name.as_encoded_bytes().starts_with(b"ETCDCTL_") && name != "ETCDCTL_API"
    })
}

async fn end_leftovers(marker: &str, linger: Duration) {
    let deadline = Instant::now() + linger;
    while child::any_has(marker) && Instant::now() < deadline {
        sleep(POLL_INTERVAL).await;
    }
    match child::kill_all(None, Some(marker)) {
        0 => {}
        count => {
            print_notice(&format!("killed processes that the command left running: {count}\n"));
        }
    }
}

impl From<ExitStatus> for Ended {
    fn from(status: ExitStatus) -> Self {
        let code = status.code().and_then(|code| code.try_into().ok());
        status.signal().map_or(Self::Code(code.unwrap_or(FAILED)), Self::Signal)
    }
}

impl Ended {
    /// Ends this process by the signal that has ended the command, because shells and `make` go on
    /// after an exit code. Otherwise returns the exit code.
    pub(super) fn imitate(self) -> u8 {
        match self {
            Self::Code(code) | Self::NotStarted(code) => code,
            Self::Signal(signal) => {
                // The core of this process would replace that of the command.
                let _ = setrlimit(Resource::Core, Rlimit { current: Some(0), maximum: Some(0) });
                let _ = signal_hook::low_level::emulate_default_handler(signal);
                (SIGNALED + signal).try_into().unwrap_or(FAILED)
            }
        }
    }
}
