//! Fuzzing of the code that hides a server name. An input is what a client sends.

use futures_util::{FutureExt as _, stream};
use rustls::server::Acceptor;

use super::*;
use crate::fuzz_harness::fuzz;

#[test]
fn server_name() {
    let names = ["etcd.example", "127.0.0.1:2379", "/run/etcd.sock"];
    let seeds = names.map(|name| {
        // After a request for another hello, a client sends ChangeCipherSpec and that hello.
        [hello(name), vec![20, 3, 3, 0, 1, 1], hello(name), vec![23, 3, 3, 0, 2, 1, 0]].concat()
    });
    for seed in &seeds {
        assert!(check(seed).ends_with("Ok(true)"), "{}", check(seed));
    }
    let mut reserved = hello("a:1");
    let at = reserved.iter().position(|byte| *byte == HIDDEN[1] - 1).expect("the extension");
    reserved[at] = HIDDEN[1];
    assert_eq!(check(&reserved), "refused");
    fuzz("server_name", 3000, seeds.into(), check);
}

/// Checks what becomes of a connection. Returns which records have changed, and rustls's verdict.
fn check(sent: &[u8]) -> String {
    let passed = read(sent, sent.len().max(1));
    assert_eq!(read(sent, 1 + sent.len() % 23), passed, "it depends on how the bytes arrive");
    let Some(passed) = passed else { return "refused".into() };
    assert_eq!(passed.len(), sent.len());
    let (mut at, mut changes) = (0, Vec::new());
    while let Some(header @ &[kind, _, _, high, low]) = sent.get(at..at + RECORD_HEADER_BYTES) {
        assert!(passed[at..].starts_with(header));
        let start = at + RECORD_HEADER_BYTES;
        at = sent.len().min(start + usize::from(u16::from_be_bytes([high, low])));
        let (sent, passed) = (&sent[start..at], &passed[start..at]);
        if sent != passed || (changes.is_empty() && kind == HANDSHAKE) {
            assert_eq!((kind, &*as_sent(passed)), (HANDSHAKE, sent), "the transcript differs");
        }
        changes.push(sent != passed);
    }
    assert_eq!(passed[at..], sent[at..]);
    let mut acceptor = Acceptor::default();
    acceptor.read_tls(&mut &*passed).expect("an empty buffer has room");
    let verdict = acceptor.accept().map(|hello| hello.is_some()).map_err(|(error, _)| error);
    format!("{:?} {verdict:?}", &changes[..changes.len().min(4)])
}

/// What rustls reads if the bytes arrive in pieces; `None` if the connection is refused.
fn read(bytes: &[u8], piece: usize) -> Option<Vec<u8>> {
    let pieces = bytes.chunks(piece).map(|piece| io::Result::Ok(Cursor::new(piece.to_vec())));
    let reader = StreamReader::new(stream::iter(Vec::from_iter(pieces)));
    let read = async {
        let mut all = Vec::new();
        let mut stream = hide_invalid(tokio::io::join(reader, tokio::io::sink())).await.ok()?;
        stream.read_to_end(&mut all).await.ok().map(|_| all)
    };
    read.now_or_never().expect("all has arrived")
}

/// A record with a `ClientHello`.
fn hello(name: &str) -> Vec<u8> {
    let sized = |bytes: &[u8]| [&(bytes.len() as u16).to_be_bytes(), bytes].concat();
    let names = sized(&[vec![0], sized(name.as_bytes())].concat());
    // An unknown extension that is one change away from `HIDDEN`, the name, a signature algorithm,
    // and TLS 1.3.
    let extensions = [
        &[HIDDEN[0], HIDDEN[1] - 1, 0, 0][..],
        &SERVER_NAME,
        &sized(&names),
        &[0, 13, 0, 4, 0, 2, 8, 7],
        &[0, 43, 0, 3, 2, 3, 4],
    ];
    // The version, the random bytes, no session id, one suite, and no compression.
    let body = [&[3, 3][..], &[7; 32], &[0, 0, 2, 0x13, 1, 1, 0], &sized(&extensions.concat())];
    let message = [vec![CLIENT_HELLO, 0], sized(&body.concat())].concat();
    [vec![HANDSHAKE, 3, 1], sized(&message)].concat()
}
