//! Sends invalid requests to every interface of a server. The sender gets an error, and other
//! clients are not affected.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use etcd_grpc::etcdserverpb as pb;
use etcd_grpc::etcdserverpb::watch_client::WatchClient;
use futures_util::future::join_all;
use futures_util::{SinkExt, StreamExt};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;
use tokio_tungstenite::connect_async;
use tokio_tungstenite::tungstenite::Message;

use crate::common::server::{Server, get, put, start_one};
use crate::common::wait::in_time;

/// The number of watch streams that never send a message, all on one connection.
const IDLE_STREAMS: usize = 1000;
/// The number of connections that stall in the middle of a request.
const HALF_OPEN: usize = 200;

/// Sends these bytes, then shuts down the write half if `half_close` is set. Returns the response.
async fn send(port: u16, bytes: &[u8], half_close: bool) -> String {
    let mut stream = TcpStream::connect(("127.0.0.1", port)).await.expect("connect");
    // The server may close the connection before it has read everything.
    let _ = stream.write_all(bytes).await;
    if half_close {
        let _ = stream.shutdown().await;
    }
    let mut answer = Vec::new();
    let _ = in_time("the end of the response", stream.read_to_end(&mut answer)).await;
    String::from_utf8_lossy(&answer).into_owned()
}

async fn post(server: &Server, path: &str, mime: &str, body: &[u8]) -> String {
    let (host, length) = (server.address(), body.len());
    let head = format!(
        "POST {path} HTTP/1.1\r\nHost: {host}\r\nConnection: close\r\nContent-Type: {mime}\r\n\
         Content-Length: {length}\r\n\r\n"
    );
    send(server.client, &[head.as_bytes(), body].concat(), false).await
}

/// Encodes a gRPC message whose length prefix is `length`, whatever the size of `body`.
fn frame(length: u32, body: &[u8]) -> Vec<u8> {
    [&[0], &length.to_be_bytes()[..], body].concat()
}

#[tokio::test(flavor = "multi_thread")]
async fn only_the_sender_of_bad_input_gets_an_error() {
    let server = start_one().await;
    // Another client sends valid requests all the time.
    let (stop, mut kv) = (Arc::<AtomicBool>::default(), server.kv());
    let stopped = stop.clone();
    let other = tokio::spawn(async move {
        let mut count = 0;
        while !stopped.load(Ordering::Relaxed) {
            in_time("the put", kv.put(put("a", "1"))).await.expect("put");
            count += 1;
        }
        count
    });

    // Connections that stop in the middle of a request, and streams without messages.
    let half = format!("POST /v3/kv/put HTTP/1.1\r\nHost: {}\r\nContent-Le", server.address());
    let mut open = Vec::new();
    for _ in 0..HALF_OPEN {
        let mut stream = TcpStream::connect(server.address()).await.expect("connect");
        stream.write_all(half.as_bytes()).await.expect("write");
        open.push(stream);
    }
    let channel = server.channel();
    let silent = (0..IDLE_STREAMS).map(|_| {
        let (mut client, nothing) =
            (WatchClient::new(channel.clone()), futures_util::stream::pending());
        async move { client.watch(nothing).await }
    });
    let silent = join_all(silent).await;
    assert!(silent.iter().all(Result::is_ok), "idle watch streams must be accepted");

    let range = "/etcdserverpb.KV/Range";
    let web = "application/grpc-web+proto";
    for (case, body) in [
        ("a length of 4 GiB and no body", frame(u32::MAX, b"")),
        ("a truncated body", frame(9, b"\x0a\x01a")),
        ("a key that is longer than the message", frame(3, b"\x0a\x7fa")),
        ("a key that is a number", frame(2, b"\x08\x01")),
        (
            "an unterminated varint",
            frame(11, &[0x18, 255, 255, 255, 255, 255, 255, 255, 255, 255, 255]),
        ),
        ("unterminated groups", frame(4, &[0x0b; 4])),
    ] {
        let answer = post(&server, range, web, &body).await;
        let status = answer.to_ascii_lowercase();
        assert!(
            status.contains("grpc-status") && !status.contains("grpc-status: 0"),
            "{case}: {answer}"
        );
    }
    let deep = "{\"success\":[{\"request_txn\":".repeat(5000);
    for (case, body) in [("deep", &*deep), ("open", "{\"key\":"), ("a type", "{\"compare\":1}")] {
        let answer = post(&server, "/v3/kv/txn", "application/json", body.as_bytes()).await;
        assert!(answer.starts_with("HTTP/1.1 4"), "{case}: {answer}");
    }
    let junk = [
        &[0x16, 3, 1, 255, 255][..],
        &[0xff; 4000],
        b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n\xff\xff\xff",
    ];
    for bytes in junk {
        for port in [server.client, server.peer] {
            let answer = send(port, bytes, true).await;
            assert!(!answer.contains("200 OK"), "{answer}");
        }
    }
    for url in [format!("{}/relay", server.address()), format!("127.0.0.1:{}/peer", server.peer)] {
        let Ok((mut socket, _)) = connect_async(format!("ws://{url}")).await else { continue };
        for bytes in [&b"\xff\xff\xff\xff\xff\xff"[..], &[0; 64], b"", &[1; 100_000]] {
            let _ = socket.send(Message::binary(bytes.to_vec())).await;
        }
        let closed = async { while socket.next().await.is_some_and(|message| message.is_ok()) {} };
        in_time(&format!("{url} to close the socket"), closed).await;
    }

    stop.store(true, Ordering::Relaxed);
    let count = other.await.expect("all puts of the other client succeed");
    let read = server.kv().range(get("a")).await.expect("range").into_inner();
    assert_eq!((read.kvs[0].version, read.header.revision), (count, count + 1));
    let request =
        pb::WatchRequest::Create(pb::WatchCreateRequest { key: "a".into(), ..<_>::default() });
    let requests = tokio_stream::iter([request]).chain(futures_util::stream::pending());
    let mut watch =
        WatchClient::new(server.channel()).watch(requests).await.expect("open another watch");
    let created = watch.get_mut().message().await.expect("receive").expect("a response");
    assert!(created.created && !created.canceled);
    assert!(!server.printed().contains("panicked"), "{}", server.printed());
}
