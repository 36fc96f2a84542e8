//! What unusual clients and the scripts around etcd rely on.

use std::time::Duration;

use etcd_grpc::etcdserverpb as pb;
use etcd_grpc::etcdserverpb::cluster_client::ClusterClient;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::TcpStream;
use tokio::time::{sleep, timeout};

use crate::common::etcd::run;
use crate::common::server::{get, joiner, put, start_one, start_three_with_short_timeouts};
use crate::common::wait::{eventually, in_time};

const DATA: u8 = 0;
const HEADERS: u8 = 1;
const RST_STREAM: u8 = 3;
const SETTINGS: u8 = 4;
const GOAWAY: u8 = 7;

fn frame(kind: u8, flags: u8, stream: u32, payload: &[u8]) -> Vec<u8> {
    let length = (payload.len() as u32).to_be_bytes();
    [&length[1..], &[kind, flags], &stream.to_be_bytes(), payload].concat()
}

/// A header field that is added to HPACK's dynamic table.
fn field(name: &str, value: &str) -> Vec<u8> {
    let string = |text: &str| [&[text.len() as u8], text.as_bytes()].concat();
    [vec![0x40], string(name), string(value)].concat()
}

#[tokio::test(flavor = "multi_thread")]
async fn any_authority_is_accepted() {
    let server = start_one().await;
    for authority in ["#initially=[http://a:1]", "a:1,b:2", "run%2Fetcd.sock", "/run/etcd.sock"] {
        let fields = [
            (":method", "POST"),
            (":scheme", "http"),
            (":path", "/etcdserverpb.KV/Range"),
            (":authority", authority),
            ("content-type", "application/grpc"),
        ];
        let literal = fields.map(|(name, value)| field(name, value)).concat();
        let indexed: Vec<u8> = (62..67).rev().map(|index| 0x80 | index).collect();
        let mut socket = TcpStream::connect(server.address()).await.expect("connect");
        let preface = [&b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n"[..], &frame(SETTINGS, 0, 0, &[])];
        socket.write_all(&preface.concat()).await.expect("write");
        for (stream, block) in [(1, &literal), (3, &indexed), (5, &literal)] {
            let call =
                [frame(HEADERS, 4, stream, block), frame(DATA, 1, stream, b"\0\0\0\0\x03\n\x01a")];
            socket.write_all(&call.concat()).await.expect("write");
            loop {
                let mut head = [0; 9];
                in_time("a frame", socket.read_exact(&mut head)).await.expect("read");
                let mut payload = vec![0; usize::from(u16::from_be_bytes([head[1], head[2]]))];
                socket.read_exact(&mut payload).await.expect("read");
                assert!(![RST_STREAM, GOAWAY].contains(&head[3]), "{authority}: stream {stream}");
                if head[3] == DATA && head[5..] == stream.to_be_bytes() {
                    break;
                }
            }
        }
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_write_that_was_given_up_without_a_leader_is_not_applied() {
    let servers = start_three_with_short_timeouts().await;
    let (first, others) = servers.split_first().expect("three servers");
    others.iter().for_each(|server| server.signal("STOP"));
    eventually("no leader", async || first.status().await.is_some_and(|status| status.leader == 0))
        .await;
    let mut kv = first.kv();
    assert!(timeout(Duration::from_millis(300), kv.put(put("late", "x"))).await.is_err());
    // The member cannot show that it has handled the reset of the stream.
    sleep(Duration::from_millis(500)).await;
    others.iter().for_each(|server| server.signal("CONT"));
    eventually("a write", async || first.kv().put(put("next", "x")).await.is_ok()).await;
    assert_eq!(first.kv().range(get("late")).await.expect("read").into_inner().count, 0);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_member_with_an_address_cannot_be_claimed_through_the_client_port() {
    let server = start_one().await;
    let kvorum = env!("CARGO_BIN_EXE_kvorum").as_ref();
    assert_eq!(run(kvorum, &server.address(), &["member", "invite"], b"").code, Some(0));
    // The stranger knows no peer's address, and the server dials a port at which nobody listens.
    let (mut added, unknown) = (joiner("b", &[&server]), joiner("b", &[]));
    let advertised = format!("--initial-advertise-peer-urls={}", added.peer_url());
    let cluster = format!("--initial-cluster=b={}", added.peer_url());
    let relay = format!("--relay=http://{}", server.address());
    let mut stranger = unknown.with(&[&advertised, &cluster, &relay]);
    let mut members = ClusterClient::new(server.channel());
    let add = pb::MemberAddRequest {
        peer_urls: vec![added.peer_url()],
        is_learner: true,
        ..<_>::default()
    };
    members.member_add(add).await.expect("add a member");
    let mut names = async || {
        let list = members.member_list(pb::MemberListRequest::default()).await.expect("list");
        list.into_inner().members.iter().filter(|member| member.name == "b").count()
    };
    stranger.start();
    stranger.wait_until_listening().await;
    sleep(Duration::from_secs(2)).await;
    assert_eq!(names().await, 0, "{}", stranger.printed());
    stranger.kill();
    added.start_and_wait().await;
    assert_eq!(names().await, 1);
}
