//! Accepts any server name in a client's handshake, as Go does.
//!
//! Some clients send `HOST:PORT`, or the path of a socket, as the name (SNI). A server has only one
//! certificate, and never reads the name. But rustls 0.23 ends such a handshake, and has no setting
//! for it. So the extension is hidden from its parser, under a number that it does not know:
//!
//! ```text
//!  ClientHello ──► extension 0 becomes HIDDEN ──► rustls ──► HIDDEN becomes 0 ──► transcript
//! ```
//!
//! Both sides thus authenticate the bytes that the client has sent.

#[cfg(test)]
mod fuzz;

use std::borrow::Cow;
use std::io::{self, Cursor};

use rustls::crypto::hash::{Context, Hash, HashAlgorithm, Output};
use rustls::pki_types::ServerName;
use rustls::{CipherSuiteCommon, SupportedCipherSuite, Tls12CipherSuite, Tls13CipherSuite};
use tokio::io::{AsyncRead, AsyncReadExt as _};
use tokio_util::io::StreamReader;

use super::Stream;

const SERVER_NAME: [u8; 2] = [0, 0];
/// A number of the range that is reserved for private extensions.
const HIDDEN: [u8; 2] = [0xff, 0x5e];

const RECORD_HEADER_BYTES: usize = 5;
const HANDSHAKE: u8 = 22;
const CLIENT_HELLO: u8 = 1;

/// Waits for the first record of a connection, and hides a name that rustls would refuse.
pub(super) async fn hide_invalid(stream: impl Stream + 'static) -> io::Result<Box<dyn Stream>> {
    let (mut reader, writer) = tokio::io::split(stream);
    let (first, is_hidden) = read_record(&mut reader, true).await?;
    let first = Cursor::new(first);
    if !is_hidden {
        return Ok(Box::new(tokio::io::join(first.chain(reader), writer)));
    }
    // The client repeats the name if the server asks it for another hello.
    let records = futures_util::stream::try_unfold(reader, async |mut reader| {
        let (record, _) = read_record(&mut reader, false).await?;
        io::Result::Ok((!record.is_empty()).then(|| (Cursor::new(record), reader)))
    });
    let rest = StreamReader::new(Box::pin(records));
    Ok(Box::new(tokio::io::join(first.chain(rest), writer)))
}

/// Reads a record, or what is left of the stream. Returns whether a name in it was hidden. Of a
/// first record that is no handshake only the header is read, so that rustls refuses it at once.
async fn read_record(
    reader: &mut (impl AsyncRead + Unpin),
    is_first: bool,
) -> io::Result<(Vec<u8>, bool)> {
    let mut record = Vec::new();
    reader.take(RECORD_HEADER_BYTES as u64).read_to_end(&mut record).await?;
    let [kind, _, _, high, low] = record[..] else { return Ok((record, false)) };
    if kind == HANDSHAKE || !is_first {
        reader.take(u16::from_be_bytes([high, low]).into()).read_to_end(&mut record).await?;
    }
    // The transcript would have it as a name, and so miss that somebody has hidden one on the way.
    if kind == HANDSHAKE && find_extension(&record[RECORD_HEADER_BYTES..], HIDDEN).is_some() {
        let why = "the client's hello has the extension 0xff5e, which this server reserves";
        return Err(io::Error::new(io::ErrorKind::InvalidData, why));
    }
    // The name follows the length of the list, its type and its own length.
    let is_invalid = |data: &[u8]| ServerName::try_from(data.get(5..).unwrap_or_default()).is_err();
    let name = find_extension(&record[RECORD_HEADER_BYTES..], SERVER_NAME);
    let Some((at, _)) = name.filter(|(_, data)| kind == HANDSHAKE && is_invalid(data)) else {
        return Ok((record, false));
    };
    record[RECORD_HEADER_BYTES + at..][..2].copy_from_slice(&HIDDEN);
    Ok((record, true))
}

/// The bytes of a handshake as the client has sent them.
pub(super) fn as_sent(messages: &[u8]) -> Cow<'_, [u8]> {
    let Some((at, _)) = find_extension(messages, HIDDEN) else { return messages.into() };
    [&messages[..at], &SERVER_NAME, &messages[at + 2..]].concat().into()
}

/// The offset and the data of an extension, in bytes that begin with a `ClientHello`. They may end
/// anywhere after that extension.
fn find_extension(hello: &[u8], kind: [u8; 2]) -> Option<(usize, &[u8])> {
    let number = |at: usize, bytes: usize| {
        Some(hello.get(at..at + bytes)?.iter().fold(0, |sum, byte| sum << 8 | usize::from(*byte)))
    };
    hello.first().filter(|first| **first == CLIENT_HELLO)?;
    // After the header, the version and the random bytes: session id, suites, compression methods.
    let mut at = 4 + 2 + 32;
    for length_bytes in [1, 2, 1] {
        at += length_bytes + number(at, length_bytes)?;
    }
    let end = at + 2 + number(at, 2)?;
    at += 2;
    while at < end {
        let data = hello.get(at + 4..at + 4 + number(at + 2, 2)?)?;
        if hello[at..at + 2] == kind {
            return Some((at, data));
        }
        at += 4 + data.len();
    }
    None
}

/// A copy of a suite, whose transcript has the bytes [`as_sent`]. It is leaked.
pub(super) fn hashing_as_sent(suite: SupportedCipherSuite) -> SupportedCipherSuite {
    let common = |common: &CipherSuiteCommon| CipherSuiteCommon {
        hash_provider: Box::leak(Box::new(AsSent(common.hash_provider))),
        ..*common
    };
    match suite {
        SupportedCipherSuite::Tls12(suite) => {
            let suite = Tls12CipherSuite { common: common(&suite.common), ..*suite };
            SupportedCipherSuite::Tls12(Box::leak(Box::new(suite)))
        }
        SupportedCipherSuite::Tls13(suite) => {
            let suite = Tls13CipherSuite { common: common(&suite.common), ..*suite };
            SupportedCipherSuite::Tls13(Box::leak(Box::new(suite)))
        }
    }
}

/// A hash function, or a running hash, that takes each message [`as_sent`].
struct AsSent<T>(T);

impl Hash for AsSent<&'static dyn Hash> {
    fn start(&self) -> Box<dyn Context> {
        Box::new(AsSent(self.0.start()))
    }

    fn hash(&self, data: &[u8]) -> Output {
        self.0.hash(&as_sent(data))
    }

    fn output_len(&self) -> usize {
        self.0.output_len()
    }

    fn algorithm(&self) -> HashAlgorithm {
        self.0.algorithm()
    }
}

impl Context for AsSent<Box<dyn Context>> {
    fn fork_finish(&self) -> Output {
        self.0.fork_finish()
    }

    fn fork(&self) -> Box<dyn Context> {
        Box::new(Self(self.0.fork()))
    }

    fn finish(self: Box<Self>) -> Output {
        self.0.finish()
    }

    fn update(&mut self, data: &[u8]) {
        self.0.update(&as_sent(data));
    }
}
