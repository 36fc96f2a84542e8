//! Shared test helpers. This file runs `kvorum hub` on a free port, and opens WebSockets to it.

#![allow(dead_code, reason = "each test binary uses only some of the helpers")]

pub(crate) mod cluster;
pub(crate) mod ctl;
pub(crate) mod etcd;
pub(crate) mod mount;
mod ports;
pub(crate) mod server;
pub(crate) mod tab;
pub(crate) mod wait;

use std::fs::File;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, ExitStatus, Stdio};
use std::time::Duration;

use futures_util::{SinkExt, StreamExt};
use tempfile::TempDir;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;
use tokio_tungstenite::tungstenite::client::IntoClientRequest;
use tokio_tungstenite::tungstenite::{Error, Message};
use tokio_tungstenite::{MaybeTlsStream, WebSocketStream};
use tonic::transport::Channel;

use self::wait::{in_time, until_ok, until_ok_blocking};

/// A generous timeout that only a failing test reaches.
pub(crate) const WAIT: Duration = Duration::from_secs(60);

/// The election timeout of members in tests. With the product's default, a busy machine lets their
/// requests time out, and their leader step down.
pub(crate) const LONG_ELECTION_MS: &str = "15000";

/// A running hub. Dropping it kills it.
pub(crate) struct Hub {
    child: Child,
    dir: TempDir,
    flags: &'static [&'static str],
    pub(crate) port: u16,
}

/// A WebSocket to a hub.
pub(crate) type Socket = WebSocketStream<MaybeTlsStream<TcpStream>>;

impl Hub {
    /// Starts a hub on a free port, with a stub of the web page.
    pub(crate) async fn start() -> Self {
        Self::start_with(&[]).await
    }

    /// Like [`start`](Self::start), with more flags.
    pub(crate) async fn start_with(flags: &'static [&'static str]) -> Self {
        let dir = tempfile::tempdir().expect("create a temp dir");
        let site = dir.path().join("site");
        std::fs::create_dir(&site).expect("create a directory");
        let page = "<!doctype html><title>the page</title>".repeat(99);
        std::fs::write(site.join("index.html"), page).expect("write the file");
        std::fs::write(site.join("build.json"), "{\"build\":\"b1\"}").expect("write the file");
        std::fs::write(site.join("node.wasm"), b"\0asm".repeat(999)).expect("write the file");
        let (child, port) = spawn_ready(dir.path(), 0, flags).await;
        Self { child, dir, flags, port }
    }

    /// Kills the hub, and starts it again with the same port and directory.
    pub(crate) async fn kill_and_restart(&mut self) {
        self.kill();
        // The next start empties the log.
        check_no_panic("the hub", &printed(self.dir.path()));
        let (child, port) = spawn_ready(self.dir.path(), self.port, self.flags).await;
        (self.child, self.port) = (child, port);
    }

    /// Kills the process with SIGKILL, so that it cannot clean up.
    pub(crate) fn kill(&mut self) {
        self.child.kill().expect("kill the process");
        self.child.wait().expect("wait for the process");
    }

    /// Sends SIGTERM, and waits for the process to exit.
    pub(crate) fn terminate(&mut self) -> ExitStatus {
        let pid = self.child.id().to_string();
        let kill = Command::new("kill").args(["-TERM", &pid]).status();
        assert!(kill.expect("run kill").success());
        wait_for_exit(&mut self.child)
    }

    pub(crate) fn data(&self) -> PathBuf {
        self.dir.path().join("data")
    }

    pub(crate) fn address(&self) -> String {
        format!("127.0.0.1:{}", self.port)
    }

    /// Opens a gRPC connection.
    pub(crate) async fn channel(&self) -> Channel {
        let url = format!("http://{}", self.address());
        Channel::from_shared(url).expect("a URL").connect().await.expect("connect")
    }

    /// The complete response to a GET request for this path.
    pub(crate) async fn get(&self, path: &str, headers: &[(&str, &str)]) -> String {
        let mut stream = TcpStream::connect(self.address()).await.expect("connect");
        let mut request = format!("GET {path} HTTP/1.1\r\nConnection: close\r\n");
        if !headers.iter().any(|(name, _)| *name == "Host") {
            request += &format!("Host: {}\r\n", self.address());
        }
        for (name, value) in headers {
            request += &format!("{name}: {value}\r\n");
        }
        request += "\r\n";
        stream.write_all(request.as_bytes()).await.expect("write");
        let mut answer = Vec::new();
        in_time("the response", stream.read_to_end(&mut answer)).await.expect("read the response");
        String::from_utf8_lossy(&answer).into_owned()
    }

    /// Opens a WebSocket with these headers.
    pub(crate) async fn socket_with(
        &self,
        headers: &[(&'static str, String)],
    ) -> Result<Socket, Error> {
        let mut request = format!("ws://{}/relay", self.address()).into_client_request()?;
        for (name, value) in headers {
            request.headers_mut().insert(*name, value.parse().expect("a header"));
        }
        Ok(tokio_tungstenite::connect_async(request).await?.0)
    }

    /// Opens a WebSocket with this URL query, including its `?`.
    pub(crate) async fn socket_at(&self, query: &str) -> Socket {
        let url = format!("ws://{}/relay{query}", self.address());
        tokio_tungstenite::connect_async(url).await.expect("open the WebSocket").0
    }

    /// Opens a WebSocket with the `Origin` header of the hub's own page.
    pub(crate) async fn socket(&self) -> Socket {
        let origin = format!("http://{}", self.address());
        self.socket_with(&[("origin", origin)]).await.expect("open the WebSocket")
    }
}

impl Drop for Hub {
    fn drop(&mut self) {
        end("the hub", &mut self.child);
        let log = std::fs::read_to_string(self.dir.path().join("stderr"));
        check_no_panic("the hub", &log.unwrap_or_default());
    }
}

/// Starts a hub that serves the page from `dir/site`, and logs to `dir/stderr`.
pub(crate) fn spawn(dir: &Path, url: &str, data: &Path) -> Child {
    spawn_with(dir, url, data, &[])
}

fn spawn_with(dir: &Path, url: &str, data: &Path, flags: &[&str]) -> Child {
    let log = File::create(dir.join("stderr")).expect("create a file");
    Command::new(env!("CARGO_BIN_EXE_kvorum"))
        .args(["hub", "--listen-client-urls", url, "--data-dir"])
        .arg(data)
        .args(flags)
        .arg("--site")
        .arg(dir.join("site"))
        .stdin(Stdio::null())
        .stdout(Stdio::null())
        .stderr(log)
        .spawn()
        .expect("spawn the process")
}

/// The stderr of the hub that was started in `dir`.
pub(crate) fn printed(dir: &Path) -> String {
    std::fs::read_to_string(dir.join("stderr")).expect("read the file")
}

/// Waits for a process to exit, for at most [`WAIT`].
pub(crate) fn wait_for_exit(child: &mut Child) -> ExitStatus {
    until_ok_blocking(|| {
        child.try_wait().expect("poll the process").ok_or("the process does not exit")
    })
}

async fn spawn_ready(dir: &Path, port: u16, flags: &[&str]) -> (Child, u16) {
    let url = format!("http://127.0.0.1:{port}");
    let mut child = spawn_with(dir, &url, &dir.join("data"), flags);
    let port = until_ok(async || {
        let printed = printed(dir);
        if let Some((_, rest)) = printed.split_once("kvorum hub: http://127.0.0.1:")
            && let Some((port, _)) = rest.split_once('/')
        {
            return Ok(port.parse().expect("a port"));
        }
        let failure = format!("the hub does not start: {printed}");
        assert!(child.try_wait().expect("poll the process").is_none(), "{failure}");
        Err(failure)
    })
    .await;
    (child, port)
}

/// Sends a binary message.
pub(crate) async fn send(socket: &mut Socket, bytes: Vec<u8>) {
    socket.send(Message::Binary(bytes.into())).await.expect("the socket is open");
}

/// Receives the next binary message. The timeout is for the whole wait, because pings keep coming.
pub(crate) async fn receive(socket: &mut Socket) -> Vec<u8> {
    in_time("a frame", async {
        loop {
            match socket.next().await.expect("the socket is open").expect("a message") {
                Message::Binary(bytes) => return bytes.to_vec(),
                Message::Ping(_) | Message::Pong(_) => {}
                other => panic!("not a frame: {other:?}"),
            }
        }
    })
    .await
}

/// Skips messages until the WebSocket is closed. Returns the close code and the reason.
pub(crate) async fn closed(socket: &mut Socket) -> (u16, String) {
    in_time("a close frame", async {
        loop {
            let next = socket.next().await;
            match next.expect("a close frame precedes the end of the stream").expect("a message") {
                Message::Close(Some(close)) => {
                    return (close.code.into(), close.reason.to_string());
                }
                Message::Close(None) => panic!("the close frame has no code and reason"),
                _ => {}
            }
        }
    })
    .await
}

/// Kills a process of a test. If the test is failing and the process has ended by itself, prints
/// that, so that `cargo xtask test` does not take the failure for a timeout.
pub(crate) fn end(process: &str, child: &mut Child) {
    if let Ok(Some(status)) = child.try_wait()
        && std::thread::panicking()
    {
        eprintln!("CRASHED: {process} has ended ({status})");
    }
    // Ignore errors: the process may have exited already.
    let _ = child.kill();
    let _ = child.wait();
}

/// Fails the test if the log of one of its processes has a panic. If the test is failing already,
/// prints the panic, which is the likely cause.
fn check_no_panic(process: &str, log: &str) {
    let Some(start) = log.find("panicked at") else { return };
    let lines: Vec<_> = log[start..].lines().take(20).collect();
    eprintln!("{process} {}", lines.join("\n"));
    assert!(std::thread::panicking(), "{process} has panicked");
}
