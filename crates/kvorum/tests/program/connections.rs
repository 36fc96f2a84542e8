//! Connections that idle, cancel many calls, answer no ping, or are too many, and the addresses at
//! which a server accepts them.

use std::time::Duration;

use etcd_grpc::etcdserverpb::kv_client::KvClient;
use etcd_grpc::etcdserverpb::maintenance_client::MaintenanceClient;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::TcpStream;
use tokio::time::sleep;

use crate::common::Hub;
use crate::common::server::{Server, members, put, start_one};
use crate::common::wait::{eventually, in_time};

/// The types of HTTP/2 frames.
const DATA: u8 = 0;
const HEADERS: u8 = 1;
const RST_STREAM: u8 = 3;
const SETTINGS: u8 = 4;
const PING: u8 = 6;
const GOAWAY: u8 = 7;

fn frame(kind: u8, flags: u8, stream: u32, payload: &[u8]) -> Vec<u8> {
    let length = (payload.len() as u32).to_be_bytes();
    [&length[1..], &[kind, flags], &stream.to_be_bytes(), payload].concat()
}

/// The frames of a call of the KV service for the key `a`.
fn call(stream: u32, method: &str) -> Vec<u8> {
    let path = format!("/etcdserverpb.KV/{method}");
    let headers = [
        (":method", "POST"),
        (":scheme", "http"),
        (":path", &path),
        (":authority", "localhost"),
        ("content-type", "application/grpc"),
    ];
    let literal = |(name, value): (&str, &str)| {
        [&[0, name.len() as u8], name.as_bytes(), &[value.len() as u8], value.as_bytes()].concat()
    };
    let head = frame(HEADERS, 4, stream, &headers.map(literal).concat());
    [head, frame(DATA, 1, stream, b"\0\0\0\0\x03\n\x01a")].concat()
}

/// An HTTP/2 connection that answers no pings.
struct Http2(TcpStream);

impl Http2 {
    /// Connects, and makes one call.
    async fn open(address: &str) -> Self {
        let mut connection = Self(TcpStream::connect(address).await.expect("connect"));
        let preface = b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n".to_vec();
        connection.send(&[preface, frame(SETTINGS, 0, 0, &[]), call(1, "Put")].concat()).await;
        assert!(connection.receives(HEADERS, 1).await);
        connection.send(&frame(SETTINGS, 1, 0, &[])).await;
        connection
    }

    async fn send(&mut self, bytes: &[u8]) {
        self.0.write_all(bytes).await.expect("write");
    }

    /// Whether a frame of this type arrives for this stream before the connection ends.
    async fn receives(&mut self, kind: u8, stream: u32) -> bool {
        let mut head = [0; 9];
        while in_time("a frame", self.0.read_exact(&mut head)).await.is_ok() {
            let mut payload = vec![0; u32::from_be_bytes([0, head[0], head[1], head[2]]) as usize];
            self.0.read_exact(&mut payload).await.expect("a whole frame");
            if head[3] == GOAWAY || (head[3] == kind && head[5..] == stream.to_be_bytes()) {
                return head[3] == kind;
            }
        }
        false
    }
}

/// Whether a request is answered on this connection of HTTP/1.
async fn is_served(stream: &mut TcpStream) -> bool {
    let request = b"HEAD /version HTTP/1.1\r\nHost: localhost\r\n\r\n";
    let mut answer = [0; 4096];
    stream.write_all(request).await.is_ok()
        && in_time("the response", stream.read(&mut answer)).await.is_ok_and(|n| n > 0)
}

#[tokio::test(flavor = "multi_thread")]
async fn a_burst_of_cancelled_calls_does_not_close_the_connection() {
    let server = start_one().await;
    let mut connection = Http2::open(&server.address()).await;
    let cancel = |stream| frame(RST_STREAM, 0, stream, &8u32.to_be_bytes());
    let cancelled = (3..4003).step_by(2).flat_map(|n| [call(n, "Range"), cancel(n)].concat());
    connection.send(&cancelled.chain(call(4003, "Put")).collect::<Vec<_>>()).await;
    assert!(connection.receives(DATA, 4003).await);
}

#[tokio::test(flavor = "multi_thread")]
async fn only_a_public_hub_closes_idle_connections() {
    let (server, hub) = (start_one().await, Hub::start_with(&["--public"]).await);
    let mut http2 = Http2::open(&server.address()).await;
    let mut kept = TcpStream::connect(server.address()).await.expect("connect");
    assert!(is_served(&mut kept).await);
    sleep(Duration::from_millis(500)).await;
    let mut closed = TcpStream::connect(hub.address()).await.expect("connect");
    assert!(is_served(&mut closed).await);
    let _ = in_time("the end of the idle connection", closed.read_to_end(&mut Vec::new())).await;
    assert!(is_served(&mut kept).await);
    let mut head = [0; 4096];
    let read = http2.0.try_read(&mut head).unwrap_or(0);
    assert!(!head[..read].windows(9).any(|head| head == &frame(PING, 0, 0, &[0; 8])[..9]));
    http2.send(&call(3, "Put")).await;
    assert!(http2.receives(DATA, 3).await);
}

#[tokio::test(flavor = "multi_thread")]
async fn the_keepalive_flags_close_a_connection_that_answers_no_ping() {
    let flags = ["--grpc-keepalive-interval=1s", "--grpc-keepalive-timeout=100ms"];
    let mut server = members(&["a"]).remove(0).with(&flags);
    server.start_and_wait().await;
    let mut connection = Http2::open(&server.address()).await;
    assert!(connection.receives(PING, 0).await);
    assert!(!connection.receives(DATA, 3).await, "the connection is closed");
}

/// A server whose limits on open files are set by this shell command.
async fn limited(ulimit: &str) -> Server {
    let script = format!("{ulimit}; exec \"$0\" \"$@\"");
    let args = ["-c", &script, env!("CARGO_BIN_EXE_kvorum")].map(Into::into);
    let server = members(&["a"]).remove(0).with_program("sh", args.into());
    let mut server = server.with(&["--snapshot-count=1"]);
    server.start_and_wait().await;
    server
}

#[tokio::test(flavor = "multi_thread")]
async fn too_many_clients_are_refused_and_the_member_goes_on() {
    let (hard, soft) = (limited("ulimit -n 128").await, limited("ulimit -S -n 128").await);
    let channel = hard.channel();
    let mut kv = KvClient::new(channel.clone());
    kv.put(put("a", "1")).await.expect("put");
    let mut open = Vec::new();
    for (server, has_room) in [(&hard, false), (&soft, true)] {
        let mut served = 0;
        for _ in 0..150 {
            let mut stream = TcpStream::connect(server.address()).await.expect("connect");
            served += usize::from(is_served(&mut stream).await);
            open.push(stream);
        }
        assert!(if has_room { served == 150 } else { (50..=64).contains(&served) }, "{served}");
    }
    // A defragmentation opens a new file.
    let mut maintenance = MaintenanceClient::new(channel);
    maintenance.defragment(api::maintenance::DefragmentRequest {}).await.expect("defragment");
    kv.put(put("a", "2")).await.expect("put");
    assert!(hard.printed().contains("new client connections are refused"), "{}", hard.printed());
    drop(open);
    eventually("room for a client", async || hard.status().await.is_some()).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn addresses_and_empty_settings_are_taken_as_in_etcd() {
    if std::net::TcpListener::bind("[::1]:0").is_err() {
        // The test runner would hide the output of `eprintln!`.
        let line = b"SKIPPED: this machine has no IPv6\n";
        return std::io::Write::write_all(&mut std::io::stderr(), line).expect("write to stderr");
    }
    for hosts in [&["0.0.0.0"][..], &["[::]"], &["127.0.0.1", "[0:0::0001]", "localhost"]] {
        let server = members(&["a"]).remove(0);
        let (client, peer) = (server.client, server.peer);
        let urls: Vec<_> = hosts.iter().map(|host| format!("http://{host}:{client}")).collect();
        let mut server = server.with(&[
            &format!("--listen-client-urls={}", urls.join(",")),
            &format!("--initial-advertise-peer-urls=http://[::1]:{peer}"),
            &format!("--initial-cluster=a=http://[0:0:0:0:0:0:0:1]:{peer}"),
            "--auto-compaction-retention=",
            "--auth-token=",
            "--cert-file=",
        ]);
        server.start_and_wait().await;
        for host in ["127.0.0.1", "::1"] {
            let mut stream = TcpStream::connect((host, client)).await.expect(host);
            assert!(is_served(&mut stream).await, "{host} at {hosts:?}");
        }
    }
}
