//! The command line of `kvorum`. Only this layer reads arguments, installs a logger or a signal
//! handler, and ends the process.

pub(crate) mod args;
mod bench;
mod child;
mod ctl;
mod etcd_flags;
mod grpc_proxy;
mod hub;
mod manual;
mod server;
mod tcp_gateway;
mod test;

use std::path::Path;
use std::process::ExitCode;

use ::ctl::hide_secrets;
use storage::{Directory, FileError};

use self::args::{Args, Command, with_original_bytes};
use self::etcd_flags::{CommandLine, EarlyExit};
use self::grpc_proxy::ProxyCommand;
use self::tcp_gateway::GatewayCommand;
use crate::transport::descriptors;
use crate::{flags, log};

/// Runs the command line. `open` opens the data directory of a member. It is a parameter so that
/// tests can simulate the loss of unsynced data.
pub fn run<D>(open: impl FnOnce(&Path) -> Result<D, FileError>) -> ExitCode
where
    D: Directory + Clone + Send + 'static,
    D::File: Send + Sync + 'static,
{
    if let Some(code) = ctl::run_if_invoked_as_etcd_tool() {
        return code;
    }
    let argv: Vec<_> = std::env::args_os().map(|arg| arg.to_string_lossy().into_owned()).collect();
    let command = match argv.get(1).map(String::as_str) {
        Some("gateway") => "gateway start",
        Some("grpc-proxy") => "grpc-proxy start",
        _ => "server",
    };
    let env = std::env::vars_os().filter_map(|(name, value)| {
        Some((name.into_string().ok()?, value.to_string_lossy().into_owned()))
    });
    let line = match etcd_flags::read(argv, env) {
        Ok(line) => line,
        Err(EarlyExit { message, code }) => {
            match code {
                0 => println!("{message}"),
                _ => eprintln!(
                    "{}\n`kvorum {command} --help` lists the flags",
                    hide_secrets(&message)
                ),
            }
            return ExitCode::from(code);
        }
    };
    let args: Args = flags::parse(line.args.iter().map(Into::into));
    if let Command::Ctl { args } = args.command {
        return ctl::run("kvorum ctl", with_original_bytes(args));
    } else if let Command::Kubectl { args } = args.command {
        return ctl::run("kvorum kubectl", with_original_bytes(args));
    }
    let (result, failure) = match args.command {
        Command::Test(test) => (start_test(args.log.as_deref(), test), test::FAILED),
        _ => (start(args, line, open).map(|()| 0), 1),
    };
    ExitCode::from(result.unwrap_or_else(|error| {
        eprintln!("kvorum: {}", hide_secrets(&format!("{error:#}")));
        failure
    }))
}

/// Returns the exit code.
fn start_test(filter: Option<&str>, args: test::TestArgs) -> anyhow::Result<u8> {
    log::start(filter.unwrap_or(args::DEFAULT_TEST_LOG), None)?;
    block_on(test::run(args))
}

fn start<D>(
    args: Args,
    line: CommandLine,
    open: impl FnOnce(&Path) -> Result<D, FileError>,
) -> anyhow::Result<()>
where
    D: Directory + Clone + Send + 'static,
    D::File: Send + Sync + 'static,
{
    let server = match &args.command {
        Command::Server(server) => Some(&server.log),
        _ => None,
    };
    log::start(args.log.as_deref().unwrap_or(args::DEFAULT_LOG), server)?;
    descriptors::raise_limit();
    line.warnings.iter().for_each(|warning| tracing::warn!("{warning}"));
    match args.command {
        Command::Open(args) => block_on(hub::open(args)),
        Command::Hub(args) => block_on(hub::run(args, |page| eprintln!("kvorum hub: {page}"))),
        Command::Server(args) => {
            let has_log_file = args.log.has_file();
            let signal = block_on(server::run(*args, open)).inspect_err(|error| {
                if has_log_file {
                    tracing::error!("{error:#}");
                }
            })?;
            if let Some(signal) = signal.filter(|_| line.is_etcd) {
                // Like etcd, re-raise the signal after a graceful shutdown.
                signal_hook::low_level::emulate_default_handler(signal)?;
            }
            Ok(())
        }
        Command::Bench(args) => block_on(bench::run(args)),
        Command::Gateway { args, command: GatewayCommand::Start } => {
            block_on(tcp_gateway::run(args))
        }
        Command::GrpcProxy { command: ProxyCommand::Start(args) } => {
            block_on(grpc_proxy::run(args))
        }
        Command::Completion { shell } => manual::completion(shell),
        Command::Man { dir } => manual::man(&dir),
        Command::Ctl { .. } | Command::Kubectl { .. } | Command::Test(_) => {
            unreachable!("`run` has handled it")
        }
    }
}

/// The time in which tasks are dropped, and so remove their Unix sockets. Blocking ones may go on.
const SHUTDOWN_TIMEOUT: std::time::Duration = std::time::Duration::from_millis(250);

/// Runs `work` to completion on a multi-threaded runtime.
fn block_on<T>(work: impl Future<Output = anyhow::Result<T>>) -> anyhow::Result<T> {
    let runtime = tokio::runtime::Builder::new_multi_thread().enable_all().build()?;
    let result = runtime.block_on(work);
    runtime.shutdown_timeout(SHUTDOWN_TIMEOUT);
    result
}
