//! Runs the real etcd and etcdctl, which `cargo xtask test` builds.

use std::fs::File;
use std::io::Write;
use std::os::unix::process::CommandExt;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::sync::mpsc::RecvTimeoutError;

use tempfile::TempDir;

use super::WAIT;
use super::server::free_port;
use super::wait::{timed_out, until_ok_blocking};

/// A running etcd with one member. Dropping it kills the process.
pub(crate) struct Etcd {
    child: Child,
    dir: TempDir,
    pub(crate) address: String,
}

/// The advertised peer URL. The cluster has one member, so nothing connects to it.
const PEER_URL: &str = "http://127.0.0.1:1";

/// The exit code, stdout and stderr of a command.
#[derive(Debug, PartialEq, Eq)]
pub(crate) struct CommandOutput {
    pub(crate) code: Option<i32>,
    pub(crate) out: String,
    pub(crate) err: String,
}

/// Finds one of etcd's binaries: at the path in the environment variable `variable` if that is set,
/// or else where `cargo xtask test` builds it.
pub(crate) fn find_binary(variable: &str, name: &str) -> PathBuf {
    // Without this check a test that lacks the mark would fail only in a fresh clone.
    assert!(
        std::env::args().any(|argument| argument.ends_with("-ignored")),
        "a test that needs {name} must have #[ignore]: `cargo test` needs nothing but Rust"
    );
    let built = Path::new(env!("CARGO_MANIFEST_DIR")).join("../../target/etcd").join(name);
    let path = std::env::var_os(variable).map_or(built, PathBuf::from);
    assert!(
        path.is_file(),
        "there is no {name} at {}: `cargo xtask test --only native` builds it, or {variable} \
         names it",
        path.display()
    );
    path
}

impl Etcd {
    /// Starts an etcd on free ports with an empty directory. All instances have the same peer URL,
    /// and therefore the same cluster id.
    pub(crate) fn start(program: &Path, etcdctl: &Path) -> Self {
        Self::start_in(tempfile::tempdir().expect("create a temp dir"), program, etcdctl)
    }

    /// Starts an etcd with the data in `dir`.
    pub(crate) fn start_in(dir: TempDir, program: &Path, etcdctl: &Path) -> Self {
        let [client, peer] = [free_port(), free_port()].map(|p| format!("http://127.0.0.1:{p}"));
        let log = File::create(dir.path().join("log")).expect("create a file");
        let child = Command::new(program)
            // Use bcrypt's lowest cost, so that tests with passwords run fast.
            .args(["--bcrypt-cost", "4"])
            .arg("--data-dir")
            .arg(dir.path().join("data"))
            .args(["--listen-client-urls", &client, "--advertise-client-urls", &client])
            .args(["--listen-peer-urls", &peer, "--initial-advertise-peer-urls", PEER_URL])
            .args(["--initial-cluster", &format!("default={PEER_URL}")])
            .stdin(Stdio::null())
            .stdout(Stdio::null())
            .stderr(log)
            .spawn()
            .expect("etcd starts");
        let address = client.trim_start_matches("http://").to_owned();
        let etcd = Self { child, dir, address };
        until_ok_blocking(|| match run(etcdctl, &etcd.address, &["get", "x"], b"").code {
            Some(0) => Ok(()),
            _ => Err("etcd does not answer"),
        });
        etcd
    }

    /// Kills the process, and returns its directory.
    pub(crate) fn kill(mut self) -> TempDir {
        self.child.kill().expect("kill the process");
        self.child.wait().expect("wait for the process");
        std::mem::replace(&mut self.dir, tempfile::tempdir().expect("create a temp dir"))
    }

    /// Stops the process by SIGTERM, and returns its directory.
    pub(crate) fn stop(mut self) -> TempDir {
        let sent = Command::new("kill").arg(self.child.id().to_string()).status();
        assert!(sent.expect("run kill").success());
        self.child.wait().expect("wait for the process");
        self.kill()
    }

    pub(crate) fn data(&self) -> PathBuf {
        self.dir.path().join("data")
    }

    pub(crate) fn has_exited(&mut self) -> bool {
        self.child.try_wait().expect("poll the process").is_some()
    }
}

impl Drop for Etcd {
    fn drop(&mut self) {
        let _ = self.child.kill();
        let _ = self.child.wait();
    }
}

fn command(etcdctl: &Path, address: &str, args: &[&str]) -> Command {
    let mut command = Command::new(etcdctl);
    // Set argv[0] in case the binary is `kvorum`, which acts as etcdctl under this name.
    command.arg0("etcdctl").env_clear().arg("--endpoints").arg(address).args(args);
    command.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::piped());
    command
}

/// Runs etcdctl to completion. The address is replaced by `ENDPOINT` in its output.
pub(crate) fn run(etcdctl: &Path, address: &str, args: &[&str], input: &[u8]) -> CommandOutput {
    let mut child = command(etcdctl, address, args).spawn().expect("etcdctl starts");
    // Ignore a failed write: the command may exit without reading its input.
    let _ = child.stdin.take().expect("the stream is piped").write_all(input);
    let output = child.wait_with_output().expect("wait for the process");
    CommandOutput {
        code: output.status.code(),
        out: String::from_utf8_lossy(&output.stdout).replace(address, "ENDPOINT"),
        err: normalize_stderr(&String::from_utf8_lossy(&output.stderr), address),
    }
}

/// Runs a command until it has printed this many lines.
pub(crate) fn lines(etcdctl: &Path, address: &str, args: &[&str], count: usize) -> Vec<String> {
    lines_of(command(etcdctl, address, args).spawn().expect("etcdctl starts"), count)
}

/// Reads up to `count` lines of a process's stdout, and then kills the process.
pub(crate) fn lines_of(mut child: Child, count: usize) -> Vec<String> {
    use std::io::{BufRead, BufReader};
    let out = BufReader::new(child.stdout.take().expect("the stream is piped"));
    let (sender, receiver) = std::sync::mpsc::channel();
    let reader = std::thread::spawn(move || {
        for line in out.lines().map_while(Result::ok) {
            if sender.send(line).is_err() {
                break;
            }
        }
    });
    let mut lines = Vec::new();
    let end = (0..count).try_for_each(|_| receiver.recv_timeout(WAIT).map(|line| lines.push(line)));
    child.kill().expect("kill the process");
    child.wait().expect("wait for the process");
    drop(receiver);
    reader.join().expect("no panic");
    if end == Err(RecvTimeoutError::Timeout) {
        timed_out(format_args!("waiting for {count} lines, after {lines:?}"));
    }
    lines
}

/// Normalizes stderr for comparison: of a JSON log line, only the field `error` is kept.
fn normalize_stderr(text: &str, address: &str) -> String {
    let mut lines = Vec::new();
    for line in text.lines() {
        match serde_json::from_str::<serde_json::Value>(line) {
            Ok(log) => lines.push(format!("log: {}", log["error"])),
            Err(_) => lines.push(line.replace(address, "ENDPOINT")),
        }
    }
    lines.join("\n")
}
