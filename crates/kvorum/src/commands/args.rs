//! The command line.

use std::ffi::OsString;
use std::path::PathBuf;

use clap::{Parser, Subcommand};
use clap_complete::Shell;

use crate::commands::bench::BenchArgs;
use crate::commands::grpc_proxy::ProxyCommand;
use crate::commands::tcp_gateway::{GatewayArgs, GatewayCommand};
use crate::commands::test::TestArgs;
use crate::server::flags::ServerArgs;
use crate::services::site::Site;
use crate::transport::url::ListenUrl;

pub(super) const DEFAULT_LOG: &str = "warn,news=info";
/// The members of a test cluster warn of every fault, which would bury the output of the command.
pub(super) const DEFAULT_TEST_LOG: &str = "error";

/// The release and its commit.
const VERSION: &str = concat!(env!("CARGO_PKG_VERSION"), " (", env!("KVORUM_COMMIT"), ")");

/// etcd, wherever WebAssembly runs.
#[derive(Debug, Parser)]
#[command(name = "kvorum", version = VERSION)]
pub(crate) struct Args {
    /// What to log to stderr: error, warn, info, debug, or a filter such as `kvorum=debug`
    /// [default: warn,news=info; for `kvorum test`: error]
    #[arg(long, global = true, env = "KVORUM_LOG")]
    pub(crate) log: Option<String>,
    #[command(subcommand)]
    pub(crate) command: Command,
}

/// The subcommands.
#[derive(Debug, Subcommand)]
pub(crate) enum Command {
    /// Serve the web UI on this machine and open it in a browser (the default command)
    Open(OpenArgs),
    /// Serve the web UI, a relay between members, and etcd's API, without running a member
    Hub(HubArgs),
    /// Run a member that stores its data in a local directory, with etcd's flags and API
    Server(Box<ServerArgs>),
    /// Read, write and administer a cluster, with the commands of etcdctl: see `kvorum ctl help`
    #[command(disable_help_flag = true)]
    Ctl {
        /// A command, its flags and arguments
        #[arg(trailing_var_arg = true, allow_hyphen_values = true)]
        args: Vec<OsString>,
    },
    /// Read the objects of Kubernetes from etcd or a backup: see `kvorum kubectl help`
    #[command(disable_help_flag = true)]
    Kubectl {
        /// A command, its flags and arguments
        #[arg(trailing_var_arg = true, allow_hyphen_values = true)]
        args: Vec<OsString>,
    },
    /// Run a command, such as your tests, against an in-memory cluster with fault injection
    Test(TestArgs),
    /// Measure the throughput and latency of a cluster
    Bench(BenchArgs),
    /// Forward TCP connections to members, so that clients need only one address
    Gateway {
        #[command(flatten)]
        args: GatewayArgs,
        #[command(subcommand)]
        command: GatewayCommand,
    },
    /// Forward requests to members, and share watches of the same keys
    GrpcProxy {
        #[command(subcommand)]
        command: ProxyCommand,
    },
    /// Print the completion script for a shell
    Completion {
        /// The shell to print the script for
        shell: Shell,
    },
    /// Write the man pages into a directory
    #[command(hide = true)]
    Man {
        /// The directory; created if missing
        dir: PathBuf,
    },
}

/// Flags of `kvorum open`.
#[derive(Debug, clap::Args)]
pub(crate) struct OpenArgs {
    /// The port on 127.0.0.1; browsers keep a cluster's data separately for each port
    #[arg(long, default_value_t = 2379, value_parser = clap::value_parser!(u16).range(1..))]
    pub(crate) port: u16,
    /// Do not open the web UI in a browser
    #[arg(long)]
    pub(crate) no_open: bool,
    /// Report readiness only after the members of an open page have connected.
    #[arg(long, hide = true)]
    pub(crate) await_members: bool,
    /// Where to record which cluster owns which name [default: in the user's data directory]
    #[arg(long, value_name = "DIR")]
    pub(crate) data_dir: Option<PathBuf>,
    /// Serve the web UI from this directory instead of the built-in files
    #[arg(long, value_name = "DIR")]
    pub(crate) site: Option<Site>,
}

/// Flags of `kvorum hub`.
#[derive(Debug, clap::Args)]
pub(crate) struct HubArgs {
    /// URLs to listen on, separated by commas
    #[arg(long, value_delimiter = ',', default_value = "http://127.0.0.1:2379")]
    pub(crate) listen_client_urls: Vec<ListenUrl>,
    /// URLs at which others reach the hub, if they differ from --listen-client-urls, such as
    /// `https://hub.example:443`
    #[arg(long, value_delimiter = ',', value_name = "URLS")]
    pub(crate) advertise_client_urls: Vec<ListenUrl>,
    /// The certificate for https:// URLs, in PEM; read again when it changes
    #[arg(long, value_name = "FILE")]
    pub(crate) cert_file: Option<PathBuf>,
    /// The private key of the certificate, in PEM
    #[arg(long, value_name = "FILE")]
    pub(crate) key_file: Option<PathBuf>,
    /// Where to record which cluster owns which name; created if missing
    #[arg(long, value_name = "DIR", default_value = "hub.kvorum")]
    pub(crate) data_dir: PathBuf,
    /// Let anyone form a cluster on this hub. Each cluster is private: only its members can use it
    #[arg(long)]
    pub(crate) public: bool,
    /// Serve the web UI from this directory instead of the built-in files; `none` turns it off
    #[arg(long, value_name = "DIR")]
    pub(crate) site: Option<Site>,
    /// Other web sites whose pages may use this hub, separated by commas; `*` allows any
    #[arg(long, value_delimiter = ',', value_name = "ORIGINS")]
    pub(crate) cors: Vec<String>,
    /// Other web sites that may show the web UI in a frame, separated by commas; `*` allows any
    #[arg(long, value_delimiter = ',', value_name = "ORIGINS")]
    pub(crate) frame_ancestors: Vec<String>,
}

/// The last arguments as this process has got them. The parser has read them as text, but keys,
/// values and file names may be any bytes.
pub(super) fn with_original_bytes(mut args: Vec<OsString>) -> Vec<OsString> {
    for (arg, original) in args.iter_mut().rev().zip(std::env::args_os().rev()) {
        if *arg == *original.to_string_lossy() {
            *arg = original;
        }
    }
    args
}

#[cfg(test)]
mod tests {
    use clap::CommandFactory;

    use super::*;

    #[test]
    fn the_command_line_is_well_formed() {
        Args::command().debug_assert();
    }

    #[test]
    fn the_help_names_both_defaults_of_the_log() {
        let error = Args::try_parse_from(["kvorum", "test", "--help"]).expect_err("the help");
        let defaults = format!("[default: {DEFAULT_LOG}; for `kvorum test`: {DEFAULT_TEST_LOG}]");
        assert!(error.to_string().contains(&defaults), "{error}");
    }
}
