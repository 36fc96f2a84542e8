//! Runs a server until `cargo xtask` ends.

use std::io::{Read as _, Write as _};
use std::net::{SocketAddr, TcpStream};
use std::process::Child;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread;
use std::time::{Duration, Instant};

use anyhow::{Context, Result, bail};
use rustix::process::{Pid, Signal, kill_process};
use signal_hook::consts::{SIGHUP, SIGINT, SIGTERM};
use signal_hook::iterator::Signals;

/// The time limit for the first answer of a server.
const STARTUP_TIMEOUT: Duration = Duration::from_secs(30);
/// The interval at which a starting server is polled.
const POLL_INTERVAL: Duration = Duration::from_millis(50);
const REQUEST_TIMEOUT: Duration = Duration::from_secs(2);

/// How to recognise that a server is ready, and how to stop it.
pub(crate) struct Readiness {
    pub(crate) path: &'static str,
    /// A text that the response must contain.
    pub(crate) text: &'static str,
    pub(crate) stop_signal: Signal,
}

/// Prints the address of a server once it is ready, and waits until it exits. SIGINT, SIGTERM and
/// SIGHUP stop the server.
pub(crate) fn serve(mut server: Child, address: SocketAddr, readiness: &Readiness) -> Result<()> {
    let (pid, signal) = (Pid::from_child(&server), readiness.stop_signal);
    let mut signals = Signals::new([SIGINT, SIGTERM, SIGHUP]).context("cannot catch signals")?;
    let stopping = Arc::new(AtomicBool::new(false));
    let stop_flag = Arc::clone(&stopping);
    thread::spawn(move || {
        for _ in signals.forever() {
            stop_flag.store(true, Ordering::SeqCst);
            // This fails only if the server has already ended.
            let _ = kill_process(pid, signal);
        }
    });
    if wait_ready(&mut server, address, readiness)? {
        println!("kvorum ready: http://{address}/");
        std::io::stdout().flush()?;
    }
    let status = server.wait()?;
    if !status.success() && !stopping.load(Ordering::SeqCst) {
        bail!("the server ended ({status}); see its output above");
    }
    Ok(())
}

/// Waits until the server is ready. Returns false if it exits first.
fn wait_ready(server: &mut Child, address: SocketAddr, readiness: &Readiness) -> Result<bool> {
    let start = Instant::now();
    while start.elapsed() < STARTUP_TIMEOUT {
        if server.try_wait()?.is_some() {
            return Ok(false);
        }
        if responds_with(address, readiness.path, readiness.text) {
            return Ok(true);
        }
        thread::sleep(POLL_INTERVAL);
    }
    server.kill()?;
    server.wait()?;
    bail!("the server does not answer at http://{address}/ within {} s", STARTUP_TIMEOUT.as_secs());
}

/// Whether a server at this address responds to `GET path` with a body that contains `text`.
pub(crate) fn responds_with(address: SocketAddr, path: &str, text: &str) -> bool {
    http_get(address, path).is_some_and(|response| response.contains(text))
}

/// The response to a `GET`, with its headers; `None` unless the status is 200.
fn http_get(address: SocketAddr, path: &str) -> Option<String> {
    let mut stream = TcpStream::connect_timeout(&address, REQUEST_TIMEOUT).ok()?;
    stream.set_read_timeout(Some(REQUEST_TIMEOUT)).ok()?;
    let request = format!("GET {path} HTTP/1.1\r\nHost: {address}\r\nConnection: close\r\n\r\n");
    stream.write_all(request.as_bytes()).ok()?;
    let mut response = Vec::new();
    // Ignore a read timeout: if the server keeps the connection open, use the bytes so far.
    let _ = stream.take(64 * 1024).read_to_end(&mut response);
    let response = String::from_utf8_lossy(&response).into_owned();
    response.starts_with("HTTP/1.1 200").then_some(response)
}
