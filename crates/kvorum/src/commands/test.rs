//! `kvorum test`: runs a command beside a cluster that fails on request.

use std::ffi::OsString;
use std::fs::File;
use std::io::{self, ErrorKind};
use std::os::unix::process::ExitStatusExt as _;
use std::process::ExitStatus;
use std::time::Duration;

use anyhow::{Context, Result, anyhow};
use rustix::process::{Signal, kill_process};
use tokio::process::{Child, Command};
use tokio::signal::unix::{self, SignalKind};
use tokio::time::sleep;

use super::args::with_original_bytes;
use super::child;
use crate::testing::{Cluster, MEMBERS};

/// The variables that the command gets.
const ENDPOINTS_VARIABLE: &str = "ETCD_ENDPOINTS";
pub(super) const FAULTS_VARIABLE: &str = "KVORUM_FAULTS";
/// How long the command may take to end after a signal. It is killed then.
const GRACE_PERIOD: Duration = Duration::from_secs(10);

/// The exit codes that are not the command's own, as those of `env` and `timeout`.
pub(super) const FAILED: u8 = 125;
const NOT_EXECUTABLE: u8 = 126;
const NOT_FOUND: u8 = 127;
/// The number of the signal that has ended the command is added to this.
const SIGNALED: i32 = 128;

/// Flags of `kvorum test`.
#[derive(Debug, clap::Args)]
#[command(
    after_help = "The command finds the members in ETCD_ENDPOINTS. It causes faults by HTTP \
                        at KVORUM_FAULTS, or with `kvorum ctl fault`, whose --help lists them."
)]
pub(crate) struct TestArgs {
    /// The number of members, which are named m1, m2 and so on
    #[arg(long, value_name = "N", default_value_t = MEMBERS)]
    members: usize,
    /// Let faults come by themselves, and show their timeline at the end
    #[arg(long)]
    chaos: bool,
    /// The seed of the faults of --chaos [default: a new one, which is printed]
    #[arg(long, value_name = "N", requires = "chaos")]
    seed: Option<u64>,
    /// The command and its arguments
    #[arg(required = true, trailing_var_arg = true)]
    command: Vec<OsString>,
}

/// The signals that ask this process to end.
struct Signals([unix::Signal; 4]);

/// Runs the command, and returns the exit code.
pub(super) async fn run(args: TestArgs) -> Result<u8> {
    let mut signals = Signals::listen().context("cannot listen to signals")?;
    let cluster = Cluster::builder().members(args.members).start().await?;
    let seed = args.chaos.then(|| args.seed.map_or_else(new_seed, Ok)).transpose()?;
    let mut line = with_original_bytes(args.command).into_iter();
    let program = line.next().expect("the command is required");
    let mut command = Command::new(&program);
    command.args(line).env(ENDPOINTS_VARIABLE, cluster.endpoints().join(","));
    if let Some(seed) = seed {
        eprintln!("kvorum test: chaos with --seed {seed}");
    }
    let mut child = match command.env(FAULTS_VARIABLE, cluster.faults_url()).spawn() {
        Ok(child) => child,
        Err(error) => {
            eprintln!("kvorum test: cannot run {}: {error}", program.display());
            return Ok(if error.kind() == ErrorKind::NotFound {
                NOT_FOUND
            } else {
                NOT_EXECUTABLE
            });
        }
    };
    // No other command has this variable, because the URL has the cluster's port.
    let marker = format!("{FAULTS_VARIABLE}={}", cluster.faults_url());
    let status = tokio::select! {
        status = wait(&mut child, &mut signals, &marker) => status,
        () = cluster.chaos(seed.unwrap_or_default()), if seed.is_some() => unreachable!("endless"),
    };
    match child::kill_all(child::id(&child), Some(&marker)) {
        0 => {}
        count => {
            eprintln!("kvorum test: killed processes that the command left running: {count}");
        }
    }
    let code = exit_code(status.context("cannot wait for the command")?);
    report(&cluster.timeline(), seed, code);
    cluster.shutdown().await?;
    Ok(code)
}

/// Waits for the end of the command. After a signal the cluster still runs, so that the command can
/// clean up.
async fn wait(child: &mut Child, signals: &mut Signals, marker: &str) -> io::Result<ExitStatus> {
    let signal = tokio::select! {
        status = child.wait() => return status,
        signal = signals.next() => signal,
    };
    // A terminal sends Ctrl-C and Ctrl-\ to the command too, and a second one would cut its
    // cleanup short.
    let has_got_it =
        [Signal::INT, Signal::QUIT].contains(&signal) && File::open("/dev/tty").is_ok();
    if let Some(id) = child::id(child).filter(|_| !has_got_it) {
        // This fails if the command has just ended.
        let _ = kill_process(id, signal);
    }
    tokio::select! {
        status = child.wait() => return status,
        _ = signals.next() => {}
        () = sleep(GRACE_PERIOD) => {
            eprintln!("kvorum test: killing the command, which still runs after {GRACE_PERIOD:?}");
        }
    }
    child::kill_all(child::id(child), Some(marker));
    child.wait().await
}

/// Prints the timeline after chaos, and if the command has failed.
fn report(timeline: &str, seed: Option<u64>, code: u8) {
    if !timeline.is_empty() && (seed.is_some() || code != 0) {
        eprint!("kvorum test: faults, and the errors that clients were given:\n{timeline}");
    }
    match seed {
        Some(_) if timeline.is_empty() => {
            eprintln!("kvorum test: the command has ended before the first fault");
        }
        Some(seed) => eprintln!("kvorum test: --chaos --seed {seed} repeats these faults"),
        None => {}
    }
}

fn exit_code(status: ExitStatus) -> u8 {
    let code = status.code().or(status.signal().map(|signal| SIGNALED + signal));
    code.and_then(|code| code.try_into().ok()).unwrap_or(FAILED)
}

/// A seed that is short enough to type.
fn new_seed() -> Result<u64> {
    let seed = getrandom::u32().map_err(|error| anyhow!("cannot get a random seed: {error}"))?;
    Ok(seed.into())
}

impl Signals {
    fn listen() -> io::Result<Self> {
        let kinds = [
            SignalKind::interrupt(),
            SignalKind::terminate(),
            SignalKind::hangup(),
            SignalKind::quit(),
        ];
        let [interrupt, terminate, hangup, quit] = kinds.map(unix::signal);
        Ok(Self([interrupt?, terminate?, hangup?, quit?]))
    }

    async fn next(&mut self) -> Signal {
        let [interrupt, terminate, hangup, quit] = &mut self.0;
        tokio::select! {
            _ = interrupt.recv() => Signal::INT,
            _ = terminate.recv() => Signal::TERM,
            _ = hangup.recv() => Signal::HUP,
            _ = quit.recv() => Signal::QUIT,
        }
    }
}
