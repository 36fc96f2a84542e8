//! Some proxies of HTTP/2 send an empty DATA frame after the data of each request. A server must
//! not take these frames for a flood, and end the connection.

use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::TcpStream;

use crate::common::server::{get, start_one};
use crate::common::wait::in_time;

/// The types of HTTP/2 frames.
const DATA: u8 = 0;
const HEADERS: u8 = 1;
const SETTINGS: u8 = 4;
const GOAWAY: u8 = 7;

/// The flags of frames.
const END_STREAM: u8 = 1;
const ACK: u8 = 1;
const END_HEADERS: u8 = 4;

const PUTS: u32 = 150;

#[tokio::test]
async fn puts_with_empty_data_frames_share_one_connection() {
    let server = start_one().await;
    let mut connection = TcpStream::connect(server.address()).await.expect("connect");
    let preface = [b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n".to_vec(), frame(SETTINGS, 0, 0, &[])];
    connection.write_all(&preface.concat()).await.expect("write");
    for stream in (0..PUTS).map(|count| 2 * count + 1) {
        connection.write_all(&put(stream)).await.expect("write");
        in_time("the answer", read_answer(&mut connection, stream)).await;
    }
    let range = server.kv().range(get("k")).await.expect("read the key").into_inner();
    assert_eq!(range.kvs[0].version, i64::from(PUTS));
}

/// The frames of a put of the key `k`.
fn put(stream: u32) -> Vec<u8> {
    let headers = [
        (":method", "POST"),
        (":scheme", "http"),
        (":path", "/etcdserverpb.KV/Put"),
        (":authority", "localhost"),
        ("content-type", "application/grpc"),
    ];
    let literal = |(name, value): (&str, &str)| {
        [&[0, name.len() as u8], name.as_bytes(), &[value.len() as u8], value.as_bytes()].concat()
    };
    [
        frame(HEADERS, END_HEADERS, stream, &headers.map(literal).concat()),
        frame(DATA, 0, stream, b"\0\0\0\0\x03\n\x01k"),
        frame(DATA, 0, stream, &[]),
        frame(DATA, END_STREAM, stream, &[]),
    ]
    .concat()
}

fn frame(kind: u8, flags: u8, stream: u32, payload: &[u8]) -> Vec<u8> {
    let length = (payload.len() as u32).to_be_bytes();
    [&length[1..], &[kind, flags], &stream.to_be_bytes(), payload].concat()
}

/// Reads frames up to the trailers of the only open stream.
async fn read_answer(connection: &mut TcpStream, stream: u32) {
    loop {
        let mut head = [0; 9];
        connection.read_exact(&mut head).await.expect("the connection stays open");
        let mut payload = vec![0; u32::from_be_bytes([0, head[0], head[1], head[2]]) as usize];
        connection.read_exact(&mut payload).await.expect("a whole frame");
        match (head[3], head[4]) {
            (GOAWAY, _) => {
                panic!("GOAWAY at stream {stream}: {}", String::from_utf8_lossy(&payload[8..]))
            }
            (SETTINGS, 0) => {
                connection.write_all(&frame(SETTINGS, ACK, 0, &[])).await.expect("write");
            }
            (HEADERS, flags) if flags & END_STREAM != 0 => return,
            _ => {}
        }
    }
}
