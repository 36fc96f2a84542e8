//! What decoding may allocate: `api::lists` against the real decoder, and the limits within frames.

#[macro_use]
extern crate portable_test;

use api::cluster::MemberAddRequest;
use api::frame::{Frame, PeerBody, VERSION};
use api::kv::{Compare, RequestOp, TxnRequest};
use api::limits::{
    FRAME_BYTES, FRAME_CONTROL_BYTES, FRAME_HEADER_BYTES, REQUEST_BYTES, REQUEST_OVERHEAD_BYTES,
    RequestLimits, TXN_OPS_MAX,
};
use api::lists::{self, OP_BYTES};
use api::session::{Call, ClientMessage, Request};
use api::{Error, Message};

const EMPTY_OP: &[u8] = b"\x12\x00";
/// The shortest valid operation.
const EMPTY_TXN_OP: &[u8] = b"\x12\x02\x22\x00";

fn field(tag: u8, value: &[u8]) -> Vec<u8> {
    let mut out = vec![tag << 3 | 2];
    prost::encoding::encode_varint(value.len() as u64, &mut out);
    [&out, value].concat()
}

/// The memory that the lists of a transaction have allocated.
fn allocated(txn: &TxnRequest) -> usize {
    let nested = txn.success.iter().chain(&txn.failure).map(|op| match op {
        RequestOp::Txn(nested) => allocated(nested),
        _ => 0,
    });
    txn.compare.capacity() * size_of::<Compare>()
        + (txn.success.capacity() + txn.failure.capacity()) * size_of::<RequestOp>()
        + nested.sum::<usize>()
}

fn next(seed: &mut u64, below: u64) -> u64 {
    *seed = seed.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1_442_695_040_888_963_407);
    (*seed >> 33) % below
}

/// A transaction with nested ones, unknown fields and groups, and fields that the decoder merges.
fn random_txn(seed: &mut u64, depth: u32) -> Vec<u8> {
    let items = (0..next(seed, 7)).map(|_| match next(seed, if depth == 0 { 4 } else { 7 }) {
        0 => field(1, b"\x1a\x01k"),
        1 => field(3, &field(2, &field(2, &EMPTY_OP.repeat(9)))),
        2 => EMPTY_OP.to_vec(),
        3 => b"\x28\x01\x33\x12\x00\x34".to_vec(),
        4 => field(2, &field(4, &random_txn(seed, depth - 1)).repeat(2)),
        _ => field(3, &field(4, &random_txn(seed, depth - 1))),
    });
    items.flatten().collect()
}

#[test]
fn the_measure_covers_what_the_decoder_allocates() {
    for mut seed in 0..3000 {
        let first_seed = seed;
        let mut bytes = random_txn(&mut seed, 3);
        let is_damaged = !bytes.is_empty() && next(&mut seed, 2) == 0;
        if is_damaged {
            let at = next(&mut seed, bytes.len() as u64) as usize;
            bytes[at] = next(&mut seed, 256) as u8;
        }
        // A failed merge keeps what it has allocated so far.
        let mut txn = TxnRequest::default();
        assert!(txn.merge(&*bytes).is_ok() || is_damaged, "seed {first_seed}");
        let measured = lists::of_txn(&bytes).unwrap();
        assert!(allocated(&txn) <= measured, "seed {first_seed}");
        assert!(is_damaged || lists::of_decoded(&txn.into()) == measured, "seed {first_seed}");
    }
    let urls = b"\x0a\x00".repeat(1025);
    let add = MemberAddRequest::decode(&*urls).unwrap();
    assert!(add.peer_urls.capacity() * size_of::<String>() <= lists::of_urls(&urls));
}

#[test]
fn only_transactions_that_cannot_be_valid_are_refused() {
    assert_eq!(lists::of_txn(&EMPTY_OP.repeat(TXN_OPS_MAX)), Ok(TXN_OPS_MAX * OP_BYTES));
    assert_eq!(lists::of_txn(&EMPTY_OP.repeat(TXN_OPS_MAX + 1)), Err(Error::TooManyOps));
    let densest = EMPTY_TXN_OP.repeat(100_000);
    assert_eq!(lists::of_txn(&densest), Ok(100_000 * OP_BYTES));
    assert_eq!(lists::of_txn(&[&densest, EMPTY_OP].concat()), Err(Error::TooManyOps));
    assert!(matches!(lists::of_txn(&densest[..densest.len() - 1]), Err(Error::Invalid(_))));
}

#[test]
fn a_transaction_that_is_too_deep_to_decode_gets_the_error_of_the_limit() {
    let mut txn = Vec::new();
    for depth in 1..=1000 {
        let call = field(1, &[&b"\x08\x07"[..], &field(2, &field(4, &txn))].concat());
        let refusal = lists::decode_client_message(&call, &RequestLimits::DEFAULT).err();
        match lists::of_txn(&txn) {
            Ok(_) => assert!(TxnRequest::decode(&*txn).is_ok() && refusal.is_none(), "{depth}"),
            Err(error) => {
                assert!(depth > api::limits::TXN_DEPTH && error == lists::too_deep(), "{depth}");
                // A short message that can still be decoded is left to the node.
                assert!(refusal.is_none_or(|it| it == (Some(7), error)), "{depth}");
            }
        }
        txn = field(2, &field(4, &txn));
    }
}

#[test]
fn a_consoles_message_is_checked_before_it_is_decoded() {
    let limits = RequestLimits { list_bytes: 1000 * OP_BYTES, ..RequestLimits::DEFAULT };
    let call = |request: &[u8]| field(1, &[&b"\x08\x07"[..], &field(2, request)].concat());
    let refusal = |message: &[u8]| lists::decode_client_message(message, &limits).err();
    let txn = |ops| field(4, &EMPTY_TXN_OP.repeat(ops));
    assert_eq!(refusal(&call(&txn(1000))), None);
    assert_eq!(refusal(&call(&txn(1001))), Some((Some(7), Error::TooManyOps)));
    assert_eq!(refusal(&field(1, &field(2, &txn(1001)))), Some((Some(0), Error::TooManyOps)));
    for merged in [call(&txn(1000).repeat(2)), call(&txn(1000)).repeat(2)] {
        assert!(matches!(refusal(&merged), Some((None, Error::Invalid(_)))));
    }
    let rows = vec![<_>::default(); 1000];
    let follow = Request::Follow(api::follow::FollowRequest { rows, ..<_>::default() });
    let follow = ClientMessage::Request(Call::new(7, follow)).encode_to_vec();
    assert_eq!(refusal(&follow), Some((Some(7), Error::PermissionDenied)));

    let put = |bytes: usize| call(&field(2, &field(2, &vec![0; bytes - 18])));
    let max = REQUEST_BYTES + REQUEST_OVERHEAD_BYTES;
    assert_eq!((put(max).len(), refusal(&put(max))), (max, None));
    assert_eq!(refusal(&put(max + 1)), Some((Some(7), Error::RequestTooLarge)));
}

#[test]
fn the_parts_of_frames_are_limited() {
    let is_valid =
        |tag, value: &[u8]| Frame::decode(&[&[VERSION][..], &field(tag, value)].concat()).is_ok();
    // Field 1 is a name in an identity (frame 3) and in a report (frame 5).
    let named = |bytes, header: usize| field(1, &vec![b'a'; bytes - header]);
    assert!(is_valid(3, &named(FRAME_HEADER_BYTES, 3)));
    assert!(!is_valid(3, &named(FRAME_HEADER_BYTES + 1, 3)));
    assert!(is_valid(5, &named(FRAME_CONTROL_BYTES, 4)));
    assert!(!is_valid(5, &named(FRAME_CONTROL_BYTES + 1, 4)));

    let messages = FRAME_BYTES / size_of::<&[u8]>();
    assert!(PeerBody::decode(&b"\x22\x00".repeat(messages)).is_ok());
    assert!(PeerBody::decode(&b"\x22\x00".repeat(messages + 1)).is_err());
}
