//! `kvorum server`: a member that ends with a signal, and tells systemd when it is ready.

use std::os::unix::net::UnixDatagram;
use std::path::Path;

use anyhow::{Result, bail};
use storage::{Directory, FileError, FileErrorKind};

use crate::server::flags::ServerArgs;
use crate::server::host::Removed;
use crate::server::{self, open_directory};
use crate::transport::stop::wait_for_signal;

/// Serves until a signal ends the server, and returns that signal; `None` if the member was
/// removed. As in etcd, a removal is no failure: a supervisor would restart the member for ever.
pub(super) async fn run<D>(
    args: ServerArgs,
    open: impl FnOnce(&Path) -> Result<D, FileError>,
) -> Result<Option<i32>>
where
    D: Directory + Clone + Send + 'static,
    D::File: Send + Sync + 'static,
{
    let ready = |_| {
        if let Err(error) = notify_systemd() {
            tracing::warn!("cannot notify systemd that this member is ready: {error}");
        }
    };
    let run = server::run(args, |settings| open_directory(settings, open), ready, wait_for_signal);
    match run.await {
        Err(error) if error.is::<Removed>() => {
            eprintln!("kvorum: {error:#}");
            Ok(None)
        }
        Err(error) if error.downcast_ref().is_some_and(is_locked) => {
            bail!("{error:#}; stop that process, or choose another directory with --data-dir")
        }
        ended => ended.map(Some),
    }
}

/// Whether another process holds the lock of the data directory.
fn is_locked(error: &FileError) -> bool {
    error.kind == FileErrorKind::Locked
}

/// Notifies systemd that the member is ready, if `NOTIFY_SOCKET` is set.
fn notify_systemd() -> std::io::Result<()> {
    let Some(path) = std::env::var_os("NOTIFY_SOCKET") else { return Ok(()) };
    let socket = UnixDatagram::unbound()?;
    // The name of an abstract socket begins with `@`.
    #[cfg(target_os = "linux")]
    if let Some(name) = path.as_encoded_bytes().strip_prefix(b"@") {
        use std::os::linux::net::SocketAddrExt as _;
        let address = std::os::unix::net::SocketAddr::from_abstract_name(name)?;
        return socket.send_to_addr(b"READY=1", &address).map(drop);
    }
    socket.send_to(b"READY=1", path).map(drop)
}
