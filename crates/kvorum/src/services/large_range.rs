//! Sends the answer to a large range read while it is being encoded. tonic would encode all of it
//! first, into a second copy in memory, and the client would wait for that.
//!
//! ```text
//!  service ── an empty answer, with the real one as an extension ──► tonic ──► replace_body
//! ```

use std::convert::Infallible;
use std::time::Duration;

use api::{Bytes, Message as _};
use etcd_grpc::etcdserverpb as pb;
use futures_util::StreamExt as _;
use http::{HeaderMap, HeaderValue};
use http_body_util::StreamBody;
use hyper::body::Frame;
use tokio::sync::mpsc;
use tokio::time::{Instant, timeout_at};
use tokio_stream::wrappers::ReceiverStream;
use tonic::body::Body;
use tonic::{Response, Status};

/// The approximate size of a piece. A smaller answer is left to tonic.
const PIECE_BYTES: usize = 256 * 1024;
/// The pieces that are encoded ahead of the connection.
const PIECES_AHEAD: usize = 4;
/// The time after which the rest of an answer is encoded at once. Its pairs share memory with the
/// store, which cannot reuse free space until they are dropped. A slow client must not delay that.
const HOLD_TIMEOUT: Duration = Duration::from_secs(1);
/// The protobuf tag of `RangeResponse::kvs`: field 2, with a length.
const KVS_FIELD: u8 = (2 << 3) | 2;

/// An answer that tonic has not encoded.
#[derive(Clone)]
struct Deferred {
    answer: pb::RangeResponse,
    length: u32,
}

/// Moves a large answer out of tonic's way. The response must then pass [`replace_body`].
pub(super) fn defer(response: &mut Response<pb::RangeResponse>) {
    // tonic refuses an answer that is too long for gRPC.
    let Ok(length) = u32::try_from(response.get_ref().encoded_len()) else { return };
    if length as usize > PIECE_BYTES {
        let answer = std::mem::take(response.get_mut());
        response.extensions_mut().insert(Deferred { answer, length });
    }
}

/// Gives a response with a deferred answer its real body.
pub(super) fn replace_body(mut response: http::Response<Body>) -> http::Response<Body> {
    let Some(deferred) = response.extensions_mut().remove() else { return response };
    let (sender, frames) = mpsc::channel(PIECES_AHEAD);
    tokio::spawn(send(deferred, sender));
    // A stream without trailers is an error for the client, so it notices a task that has failed.
    let frames = ReceiverStream::new(frames).map(Ok::<_, Infallible>);
    response.map(|_| Body::new(StreamBody::new(frames)))
}

async fn send(deferred: Deferred, sender: mpsc::Sender<Frame<Bytes>>) {
    let is_ok = (Status::GRPC_STATUS, HeaderValue::from_static("0"));
    let trailers = Frame::trailers(HeaderMap::from_iter([is_ok]));
    let mut frames = pieces(deferred).map(Frame::data).chain([trailers]);
    let deadline = Instant::now() + HOLD_TIMEOUT;
    while let Ok(permit) = timeout_at(deadline, sender.reserve()).await {
        let (Ok(permit), Some(frame)) = (permit, frames.next()) else { return };
        permit.send(frame);
    }
    let mut rest = Vec::new();
    for frame in frames {
        rest.push(frame);
        tokio::task::yield_now().await;
    }
    for frame in rest {
        if sender.send(frame).await.is_err() {
            return;
        }
    }
}

/// The gRPC message of an answer, in pieces. The pairs of a piece are dropped when it is encoded.
fn pieces(Deferred { mut answer, length }: Deferred) -> impl Iterator<Item = Bytes> {
    let mut kvs = std::mem::take(&mut answer.kvs).into_iter();
    // The pairs belong between the header and the other fields.
    let mut head = answer.encode_to_vec();
    let only_header = pb::RangeResponse { header: answer.header, ..<_>::default() };
    let tail = head.split_off(only_header.encoded_len());
    let head = [&[0][..], &length.to_be_bytes(), &head].concat();
    let pairs = std::iter::from_fn(move || {
        let mut piece = Vec::with_capacity(PIECE_BYTES + PIECE_BYTES / 8);
        for kv in kvs.by_ref() {
            piece.push(KVS_FIELD);
            kv.encode_length_delimited(&mut piece).expect("a vector grows");
            if piece.len() >= PIECE_BYTES {
                break;
            }
        }
        (!piece.is_empty()).then_some(piece)
    });
    [head].into_iter().chain(pairs).chain([tail]).map(Bytes::from)
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use http_body_util::BodyExt as _;

    use super::*;

    fn answer(value: &Bytes) -> pb::RangeResponse {
        let kv = |n: i64| pb::KeyValue {
            key: n.to_string().into(),
            value: value.clone(),
            mod_revision: n,
            ..<_>::default()
        };
        let header = pb::ResponseHeader { revision: 77, ..<_>::default() };
        pb::RangeResponse { header, kvs: (0..3000).map(kv).collect(), more: true, count: 5000 }
    }

    fn body_of(answer: pb::RangeResponse) -> Body {
        let mut response = Response::new(answer);
        defer(&mut response);
        let mut http = http::Response::new(Body::empty());
        *http.extensions_mut() = response.into_parts().2;
        replace_body(http).into_body()
    }

    #[tokio::test(start_paused = true)]
    async fn a_client_that_does_not_read_holds_no_pairs_and_later_gets_all_bytes() {
        let value: Arc<[u8]> = vec![7; 1000].into();
        let answer = answer(&Bytes::from_owner(value.clone()));
        let (expected, body) = (answer.encode_to_vec(), body_of(answer));
        tokio::time::sleep(HOLD_TIMEOUT / 2).await;
        assert!(Arc::strong_count(&value) > 1, "the answer waits for its client");
        tokio::time::sleep(HOLD_TIMEOUT).await;
        assert_eq!(Arc::strong_count(&value), 1, "the pairs are dropped");
        let all = body.collect().await.expect("a body");
        assert_eq!(all.trailers().expect("trailers")[Status::GRPC_STATUS], "0");
        let length = (expected.len() as u32).to_be_bytes();
        assert!(all.to_bytes() == [&[0][..], &length, &expected].concat());
    }
}
