//! The environment of commands: a terminal, time, files, and connections to the cluster.

use std::pin::Pin;
use std::sync::Arc;
use std::time::Duration;

use api::history::HistoryRow;
use api::kv::{RangeRequest, RangeResponse};
use api::{Bytes, Error};
use backup::{Import, Metadata, Source};
use units::progress::Output;

use crate::methods::Method;

/// A function that reads keys, from a cluster or from a data directory.
pub type ReadRange<'a> = Box<
    dyn Fn(RangeRequest) -> Pin<Box<dyn Future<Output = Result<RangeResponse, Error>> + 'a>> + 'a,
>;

/// The beginning of an endpoint that names a member without a client URL, as in `member://2`.
pub const MEMBER_SCHEME: &str = "member://";

/// The environment in which commands run: a native process or a browser page.
pub trait Host {
    /// A connection to members.
    type Cluster: Cluster;

    /// Connects to the cluster at these endpoints. This does not wait for the connection, so errors
    /// appear with the first call.
    fn connect(&self, target: Target) -> Result<Self::Cluster, String>;

    /// The endpoint of the only cluster that a page reaches. It replaces the default of
    /// `--endpoints`. `None` outside a page.
    fn page_endpoint(&self) -> Option<String> {
        None
    }

    /// The reader of Kubernetes' objects for commands that name no keys. A page gives it those that
    /// its user has chosen.
    fn kubernetes_reader(&self) -> std::rc::Rc<k8s::Reader> {
        <_>::default()
    }

    /// Whether connections lead to a backup that a page has opened. That answers a watch without
    /// puts by one response, with all deletions.
    fn connects_to_backup(&self) -> bool {
        false
    }

    /// Returns the `/metrics` of the member at this endpoint. Not supported in a browser.
    fn metrics(&self, _: Target) -> impl Future<Output = Result<String, String>> {
        std::future::ready(Err("reading metrics requires the kvorum binary".into()))
    }

    /// Opens the data directory of a stopped member, read-only. Not supported in a browser.
    fn open_data(&self, _path: &str) -> impl Future<Output = Result<ReadRange<'_>, String>> {
        std::future::ready(Err("reading a data directory requires the kvorum binary".into()))
    }

    /// Prints to standard output.
    fn print(&self, bytes: &[u8]);

    /// Sets the code with which the process ends if standard output cannot be written.
    fn set_exit_code_of_print(&self, _code: u8) {}

    /// Prints to standard error.
    fn print_error(&self, bytes: &[u8]);

    /// Prints to standard error what a command has achieved. It must not look like an error.
    fn print_summary(&self, bytes: &[u8]) {
        self.print_error(bytes);
    }

    /// The kind of output that standard error is, for the progress of long commands.
    fn error_output(&self) -> Output {
        Output::Pipe
    }

    /// The environment variables.
    fn variables(&self) -> Vec<(String, String)>;

    /// Reads a line from standard input, including its newline, if any. Empty at the end of input.
    fn line(&self) -> impl Future<Output = Vec<u8>>;

    /// The rest of standard input.
    fn remaining_input(&self) -> impl Future<Output = Vec<u8>>;

    /// Asks for a password without showing the input.
    fn password(&self, prompt: &str) -> impl Future<Output = Result<String, String>>;

    /// The monotonic time since an arbitrary origin.
    fn now(&self) -> Duration;

    /// Sleeps for the given time.
    fn sleep(&self, time: Duration) -> impl Future<Output = ()>;

    /// Waits until the user interrupts the command.
    fn interrupted(&self) -> impl Future<Output = ()>;

    /// Runs a program with these additional environment variables. Returns its exit code.
    /// Dropping the future kills the program.
    fn run(
        &self,
        words: &[Bytes],
        variables: Vec<(&'static str, String)>,
    ) -> impl Future<Output = Result<u8, String>>;

    /// Opens a file for reading.
    fn open(&self, path: &str) -> Result<Arc<dyn Source>, String>;

    /// Creates the data directory to which this backup will be restored. If the directory exists,
    /// it must be empty. Fails at once if the backup cannot fit there.
    fn create_data_dir(
        &self,
        path: &str,
        backup: &Import,
        member: &RestoredMember,
    ) -> Result<impl DataDir, String>;

    /// The step that follows the restore of a data directory, whose path is quoted for a shell.
    fn step_after_restore(&self, dir: &str, member: &RestoredMember) -> String {
        let RestoredMember { name, peer_urls, count, .. } = member;
        match count {
            1 => format!("`kvorum server --data-dir {dir}` serves them"),
            _ => format!(
                "`kvorum server --data-dir {dir} --listen-peer-urls {peer_urls}` starts member \
                 {name}, one of {count}. Restore the same backup for the others: a majority serves \
                 the keys"
            ),
        }
    }

    /// Creates a file.
    fn create(&self, path: &str) -> Result<impl File, String>;
}

/// The member for which a backup is restored.
#[derive(Clone, Debug)]
pub struct RestoredMember {
    /// The member's name.
    pub name: String,
    /// The member's peer URLs, separated by commas.
    pub peer_urls: String,
    /// All members of its cluster, as in `--initial-cluster`.
    pub initial_cluster: String,
    /// The number of these members.
    pub count: usize,
}

/// A file that is being written. If it is dropped before it is finished, the file is removed.
pub trait File {
    /// Appends bytes.
    fn append(&mut self, bytes: &[u8]) -> Result<(), String>;

    /// Completes the file, and makes it durable.
    fn finish(self) -> Result<(), String>;
}

/// A data directory that is being restored. If it is dropped before it is finished, it is emptied.
pub trait DataDir {
    /// Adds the next rows.
    fn add(&mut self, rows: Vec<HistoryRow>) -> Result<(), String>;

    /// Completes the directory, and makes it durable.
    fn finish(self, metadata: Metadata) -> Result<(), String>;
}

/// The addresses of a cluster, with the settings for connecting to it.
#[derive(Clone, Debug, Default)]
pub struct Target {
    /// Addresses of members. A call may be sent to any of them.
    pub endpoints: Vec<String>,
    /// The timeout for establishing a connection.
    pub dial_timeout: Duration,
    /// The idle time after which a ping checks a connection.
    pub keepalive_time: Duration,
    /// The timeout for the reply to a keepalive ping.
    pub keepalive_timeout: Duration,
    /// The token for all calls, if the user has logged in.
    pub token: Option<String>,
    /// Whether to use TLS for members whose address has no scheme, or `unix://`.
    pub tls: bool,
    /// The PEM file with the CA certificates that verify the members.
    pub authority: Option<String>,
    /// The files with the client's certificate and its key, in PEM.
    pub certificate: Option<(String, String)>,
    /// What precedes `cacert`, `cert` and `key` in the flags of these files, such as `--dest-`, for
    /// error messages. `None` if the files do not come from flags.
    pub flag_prefix: Option<&'static str>,
    /// Whether to skip the verification of the members' certificates.
    pub skip_verify: bool,
}

/// A connection to the members of a cluster.
pub trait Cluster: Sized {
    /// The stream type of a streaming call.
    type Stream<M: Method>: Stream<M>;

    /// Sends a request and waits for its answer, without a timeout.
    fn call<M: Method>(
        &self,
        request: M::Request,
    ) -> impl Future<Output = Result<M::Response, Error>>;

    /// Opens a stream with its first request.
    fn open<M: Method>(&self, first: M::Request) -> Self::Stream<M>;

    /// A handle to this connection that sends another token, or none.
    fn with_token(&self, token: Option<&str>) -> Result<Self, String>;

    /// Sends later requests to the next endpoint. Open streams stay where they are.
    fn fail_over(&self) {}

    /// Refuses endpoints at which this connection would reach another cluster than they name.
    fn check_endpoints(&self) -> impl Future<Output = Result<(), String>> {
        std::future::ready(Ok(()))
    }

    /// The reason why another member would answer in place of the endpoint's own, if one would.
    fn why_not_asked(&self) -> impl Future<Output = Option<String>> {
        std::future::ready(None)
    }

    /// The reason why no member can be reached, if that is the case.
    fn connection_error(&self) -> Option<String>;
}

/// A streaming call.
pub trait Stream<M: Method> {
    /// Sends another request.
    fn send(&mut self, request: M::Request);

    /// Receives the next answer; `None` at the end of the stream. Cancel safe.
    fn next(&mut self) -> impl Future<Output = Option<Result<M::Response, Error>>>;
}
