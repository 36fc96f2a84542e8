//! Fuzzing of the rewriter of `:authority`. An input is a list of frames, each with its type, its
//! flags and its payload. It is also tried as the bytes of a connection.

use std::io;

use futures_util::{FutureExt as _, stream};
use tokio::io::AsyncReadExt as _;
use tokio_util::io::StreamReader;

use super::AnyAuthority;
use super::frames::{HEAD_BYTES, HEADERS, PREFACE, replace};
use crate::fuzz_harness::{Reader, fuzz, with_length};

#[test]
fn authority() {
    let frame = |kind, flags, payload: &[u8]| [vec![kind, flags], with_length(payload)].concat();
    let long = [&b"\x41\x7f\x49"[..], &[b'/'; 200]].concat();
    let blocks: [&[u8]; 5] = [
        b"\x83\x86\x44\x02/a\x41\x03a/b",
        b"\x3f\xe1\x1f\x40\x0a:authority\x82\x1b\x03\x86",
        b"\x00\x01a\x01b\x11\x07a:1,b:2",
        b"\x41\x03a:1",
        &long,
    ];
    let seeds = blocks.map(|block| {
        let padded = [&[2, 0, 0, 0, 0, 16], block, &[0, 0]].concat();
        let request = [frame(HEADERS, 4, block), frame(0, 1, block)].concat();
        [frame(4, 0, &[]), request, frame(HEADERS, 0x28, &padded), frame(9, 4, b"\xbe")].concat()
    });
    let run = |input: &[u8]| {
        let (mut reader, mut connection) = (Reader(input), PREFACE.to_vec());
        while !reader.is_empty() {
            let (kind, flags, payload) = (reader.byte(), reader.byte(), reader.bytes());
            let length = (payload.len() as u32).to_be_bytes();
            connection.extend([&length[1..], &[kind, flags, 0, 0, 0, 1], payload].concat());
        }
        assert!(input.starts_with(PREFACE) || read(input, 7, 64) == input, "it is not HTTP/2");
        check(&[PREFACE, input].concat());
        check(&connection)
    };
    assert!(run(&seeds[0]).contains('R'), "the first seed is rewritten");
    fuzz("authority", 3000, seeds.into(), run);
}

/// Checks what becomes of a connection. Returns a letter for each of its first frames.
fn check(connection: &[u8]) -> String {
    let output = read(connection, connection.len(), 8192);
    let size = 1 + connection.len() % 23;
    assert_eq!(read(connection, size, 8192), output, "it depends on how the bytes arrive");
    assert_eq!(read(connection, 8192, size), output, "it depends on the reader's buffer");
    let (sent, passed) = (frames(connection), frames(&output));
    assert_eq!(sent.len(), passed.len());
    let mut outcome = String::new();
    for (sent, passed) in sent.into_iter().zip(passed) {
        if sent != passed {
            assert_eq!((sent[3], &sent[3..HEAD_BYTES]), (HEADERS, &passed[3..HEAD_BYTES]));
            assert!(passed.len() <= sent.len(), "a frame that grows may exceed h2's limit");
            assert_eq!(replace(passed), None, "the new value is invalid");
        }
        outcome.push(match sent.get(3) {
            Some(&HEADERS) if sent != passed => 'R',
            Some(&HEADERS) => 'h',
            _ => '-',
        });
    }
    outcome.truncate(8);
    outcome
}

/// What the server reads with a buffer of the size `buffer`, if the bytes arrive in pieces.
fn read(bytes: &[u8], piece: usize, buffer: usize) -> Vec<u8> {
    let pieces = StreamReader::new(stream::iter(bytes.chunks(piece).map(io::Result::Ok)));
    let (mut stream, mut buffer, mut all) =
        (AnyAuthority::new(pieces), vec![0; buffer], Vec::new());
    loop {
        match stream.read(&mut buffer).now_or_never().expect("all has arrived").expect("read") {
            0 => return all,
            count => all.extend(&buffer[..count]),
        }
    }
}

/// The frames after the preface. The last one may be cut off.
fn frames(connection: &[u8]) -> Vec<&[u8]> {
    let (mut rest, mut frames) = (connection.strip_prefix(PREFACE).expect("a preface"), Vec::new());
    while !rest.is_empty() {
        let length = rest.iter().take(3).fold(0, |sum, byte| sum << 8 | usize::from(*byte));
        frames.extend(rest.split_off(..rest.len().min(HEAD_BYTES + length)));
    }
    frames
}
