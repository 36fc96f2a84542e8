//! A member inside another program. It has a thread and a runtime of its own, so it works with any
//! executor, and leaves no task behind.

use std::collections::BTreeMap;
use std::ffi::{OsStr, OsString};
use std::fmt;
use std::path::Path;
use std::sync::Arc;

use anyhow::{Context as _, anyhow};
use clap::{Args as _, Command, FromArgMatches as _};
use storage::MemDirectory;
use storage::std_fs::StdDirectory;
use tokio::runtime::Runtime;
use tokio::sync::oneshot;

use crate::server::flags::ServerArgs;
use crate::server::{self, Ready, open_directory, open_memory};
use crate::transport::url::ListenUrl;

const FREE_PORT: &str = "http://127.0.0.1:0";
/// The data directory of a member in memory: a path below which no file can exist.
const NO_DIRECTORY: &str = "/dev/null";

/// A running member, which serves etcd's API over gRPC and JSON.
///
/// Dropping it stops the member in the background. [`shutdown`](Self::shutdown) also waits until
/// its ports and its data directory are free.
#[derive(Debug)]
pub struct Server {
    client_url: String,
    peer_url: Option<String>,
    /// Dropping this stops the member.
    running: oneshot::Sender<()>,
    ended: oneshot::Receiver<anyhow::Result<()>>,
}

/// The settings of a [`Server`]. Without any, it is a cluster of one member, in memory, on free
/// ports of 127.0.0.1.
#[derive(Clone)]
#[must_use]
pub struct Builder {
    /// The flags of `kvorum server`, by name.
    flags: BTreeMap<String, OsString>,
}

/// Why a member has not started or has stopped by itself, or why a fault is not possible. The text
/// says what to do.
pub struct Error(pub(crate) anyhow::Error);

impl Server {
    /// Begins to configure a member.
    pub fn builder() -> Builder {
        let builder = Builder { flags: BTreeMap::new() };
        builder.in_memory().client_url(FREE_PORT).peer_url(FREE_PORT).flag("site", "none")
    }

    /// The URL for clients, such as `http://127.0.0.1:41387`.
    #[must_use]
    pub fn client_url(&self) -> &str {
        &self.client_url
    }

    /// The URL for other members; `None` for a member behind a relay.
    #[must_use]
    pub fn peer_url(&self) -> Option<&str> {
        self.peer_url.as_deref()
    }

    /// Stops the member. It first answers its open requests, and a leader transfers its leadership.
    ///
    /// # Errors
    /// Fails if the member had stopped by itself, for example because its disk has failed.
    pub async fn shutdown(self) -> Result<(), Error> {
        drop(self.running);
        outcome(self.ended).await
    }
}

impl Builder {
    /// Keeps the data in memory, where it ends with the member. This is the default.
    pub fn in_memory(self) -> Self {
        self.flag("data-dir", NO_DIRECTORY)
    }

    /// Keeps the data in a directory, which is created if it is missing.
    pub fn data_dir(self, path: impl AsRef<Path>) -> Self {
        self.flag("data-dir", path.as_ref())
    }

    /// Sets the member's name; by default `default`.
    pub fn name(self, name: &str) -> Self {
        self.flag("name", name)
    }

    /// Listens for clients at this URL, and advertises it. Port 0 takes a free port.
    pub fn client_url(self, url: &str) -> Self {
        self.flag("listen-client-urls", url).flag("advertise-client-urls", url)
    }

    /// Listens for other members at this URL, and advertises it. Port 0 takes a free port.
    pub fn peer_url(self, url: &str) -> Self {
        self.flag("listen-peer-urls", url).flag("initial-advertise-peer-urls", url)
    }

    /// Names all members of a new cluster, this one included, each with its peer URL.
    pub fn initial_cluster<N: AsRef<str>, U: AsRef<str>>(
        self,
        members: impl IntoIterator<Item = (N, U)>,
    ) -> Self {
        let pair = |(name, url): (N, U)| format!("{}={}", name.as_ref(), url.as_ref());
        self.flag("initial-cluster", members.into_iter().map(pair).collect::<Vec<_>>().join(","))
    }

    /// Sets the certificate and its key, in PEM, for a [`client_url`](Self::client_url) with
    /// `https`.
    pub fn client_tls(self, certificate: impl AsRef<Path>, key: impl AsRef<Path>) -> Self {
        self.flag("cert-file", certificate.as_ref()).flag("key-file", key.as_ref())
    }

    /// Sets the certificate and its key for a [`peer_url`](Self::peer_url) with `https`, and the CA
    /// that has signed the certificates of all members. All are in PEM.
    pub fn peer_tls(
        self,
        certificate: impl AsRef<Path>,
        key: impl AsRef<Path>,
        authority: impl AsRef<Path>,
    ) -> Self {
        self.flag("peer-cert-file", certificate.as_ref())
            .flag("peer-key-file", key.as_ref())
            .flag("peer-trusted-ca-file", authority.as_ref())
    }

    /// Sets a flag that `kvorum server --help` lists, by its name without dashes. The last value
    /// counts.
    ///
    /// ```
    /// let builder = kvorum::Server::builder().flag("auto-compaction-retention", "5m");
    /// ```
    pub fn flag(mut self, name: &str, value: impl AsRef<OsStr>) -> Self {
        self.flags.insert(name.trim_start_matches('-').into(), value.as_ref().into());
        self
    }

    /// Starts the member, and waits until it can serve writes. That needs a majority, so start the
    /// members of a cluster together. Dropping the future stops the member.
    ///
    /// # Errors
    /// Fails if a setting is invalid, or if a port or the data directory cannot be used.
    pub async fn start(self) -> Result<Server, Error> {
        let (args, is_in_memory) = (self.args()?, self.flags["data-dir"] == NO_DIRECTORY);
        let ((running, stopped), (ready, started)) = (oneshot::channel(), oneshot::channel());
        let (end, mut ended) = oneshot::channel();
        // Sending fails if the `Server`, or the future of this function, has been dropped.
        let run = move || drop(end.send(serve(args, is_in_memory, ready, stopped)));
        let thread = std::thread::Builder::new().name("kvorum".into()).spawn(run);
        thread.context("cannot start a thread for the member").map_err(Error)?;
        let Ok(Ready { client_urls, peer_urls }) = started.await else {
            outcome(&mut ended).await?;
            return Err(Error(anyhow!("the member has stopped before it was ready")));
        };
        let first = |urls: &[ListenUrl]| urls.first().map(ToString::to_string);
        let (client_url, peer_url) = (first(&client_urls).unwrap_or_default(), first(&peer_urls));
        Ok(Server { client_url, peer_url, running, ended })
    }

    pub(crate) fn has_flag(&self, name: &str) -> bool {
        self.flags.contains_key(name)
    }

    /// Parses the flags, without the environment variables that `kvorum server` reads.
    pub(crate) fn args(&self) -> Result<ServerArgs, Error> {
        let command = ServerArgs::augment_args(Command::new("kvorum").no_binary_name(true));
        let flags = self.flags.iter().map(|(name, value)| {
            let mut flag = OsString::from(format!("--{name}="));
            flag.push(value);
            flag
        });
        let matches = command.mut_args(|arg| arg.env(None)).try_get_matches_from(flags);
        matches.and_then(|matches| ServerArgs::from_arg_matches(&matches)).map_err(|error| {
            let text = error.to_string();
            let reason = text.split("\n\n").next().unwrap_or_default();
            Error(anyhow!(reason.trim_start_matches("error: ").to_owned()))
        })
    }
}

/// Runs the member on this thread, until `stopped` is closed. All its tasks end with the runtime.
fn serve(
    args: ServerArgs,
    is_in_memory: bool,
    ready: oneshot::Sender<Ready>,
    stopped: oneshot::Receiver<()>,
) -> anyhow::Result<()> {
    let runtime = runtime()?;
    let ready = move |urls| drop(ready.send(urls));
    let stopped = || async {
        let _ = stopped.await;
        Ok(())
    };
    if is_in_memory {
        let open = |settings: &mut _| open_memory(MemDirectory::new(), settings);
        return runtime.block_on(server::run(args, open, ready, stopped));
    }
    let open =
        |settings: &mut _| open_directory(settings, |dir| StdDirectory::open(dir).map(Arc::new));
    runtime.block_on(server::run(args, open, ready, stopped))
}

/// A runtime for this thread alone.
pub(crate) fn runtime() -> anyhow::Result<Runtime> {
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build();
    runtime.context("cannot start a runtime for the member")
}

/// The result of the member's thread.
pub(crate) async fn outcome(
    ended: impl Future<Output = Result<anyhow::Result<()>, oneshot::error::RecvError>>,
) -> Result<(), Error> {
    ended.await.unwrap_or_else(|_| Err(anyhow!("the member's thread has panicked"))).map_err(Error)
}

/// Shows only the names of the flags, because values may be secrets.
impl fmt::Debug for Builder {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Builder").field("flags", &self.flags.keys()).finish()
    }
}

impl fmt::Display for Error {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&ctl::hide_secrets(&format!("{:#}", self.0)))
    }
}

/// `main` and `unwrap` print this, so it is the text too.
impl fmt::Debug for Error {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Display::fmt(self, f)
    }
}

impl std::error::Error for Error {}
