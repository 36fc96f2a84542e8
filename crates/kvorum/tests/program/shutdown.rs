//! A process that has announced its address shuts down gracefully on SIGTERM.

use std::io::{BufRead as _, BufReader};
use std::process::{Command, Stdio};

use rustix::process::{Pid, Signal, kill_process};

use crate::common::server::free_port;
use crate::common::wait_for_exit;

/// The signal races with the process, so one start might miss a late handler.
const STARTS: usize = 5;

/// Sends SIGTERM as soon as the command prints `announcement`, and expects the exit code 0.
fn check_shutdown(command_line: &str, announcement: &str) {
    let dir = tempfile::tempdir().expect("create a temp dir");
    std::fs::write(dir.path().join("build.json"), r#"{"build":"test"}"#).expect("write a file");
    for _ in 0..STARTS {
        let mut child = Command::new(env!("CARGO_BIN_EXE_kvorum"))
            .args(command_line.split(' '))
            .current_dir(&dir)
            .env_remove("KVORUM_LOG")
            .stderr(Stdio::piped())
            .spawn()
            .expect("spawn the process");
        let (mut log, mut printed) = (BufReader::new(child.stderr.take().unwrap()), String::new());
        while !printed.contains(announcement) {
            assert!(log.read_line(&mut printed).expect("read the log") > 0, "{printed}");
        }
        kill_process(Pid::from_child(&child), Signal::TERM).expect("send the signal");
        let status = wait_for_exit(&mut child);
        assert!(status.success(), "{status}");
    }
}

#[test]
fn a_server_handles_sigterm_once_it_serves() {
    let [client, peer] = [free_port(), free_port()].map(|port| format!("http://127.0.0.1:{port}"));
    let command_line = format!(
        "server --listen-client-urls {client} --advertise-client-urls {client} \
         --listen-peer-urls {peer} --initial-advertise-peer-urls {peer}"
    );
    check_shutdown(&command_line, "clients are served");
}

#[test]
fn a_hub_handles_sigterm_once_it_serves() {
    let command_line = "hub --listen-client-urls http://127.0.0.1:0 --data-dir data --site .";
    check_shutdown(command_line, "kvorum hub: ");
}

#[test]
fn a_proxy_handles_sigterm_once_it_serves() {
    let [member, proxy] = [free_port(), free_port()].map(|port| format!("127.0.0.1:{port}"));
    let command_line = format!("grpc-proxy start --endpoints {member} --listen-addr {proxy}");
    check_shutdown(&command_line, "started gRPC proxy");
}
