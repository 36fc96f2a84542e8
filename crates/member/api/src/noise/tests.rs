//! Tests the handshake against `snow` with its own primitives, and what must not open.

use super::*;
use crate::frame::Frame;

fn pair(owner: &str) -> KeyPair {
    KeyPair::derive(1, owner.as_bytes())
}

fn keys(own: &str, remote: &str) -> StaticKeys {
    StaticKeys::new(&pair(own), pair(remote).public()).expect("a valid key")
}

/// The sessions of the initiator and of the responder.
fn sessions(seed: u64) -> (Session, Session) {
    let entropy = Entropy::seeded(seed);
    let (initiator, initiation) = keys("a", "b").initiate(&entropy, b"", b"").expect("initiate");
    let (responder, _) = keys("b", "a").receive(&entropy, b"", &initiation).expect("receive");
    let (theirs, response) = responder.respond(b"").expect("respond");
    (initiator.finish(&response).ok().expect("finish").0, theirs)
}

#[test]
fn the_other_side_may_be_any_implementation_of_the_protocol() {
    let private = pair("b").private();
    let remote = pair("a").public();
    let protocol = "Noise_KK_25519_ChaChaPoly_SHA256".parse().expect("a protocol");
    let entropy = Entropy::seeded(1);
    let random = Primitives { keys: keys("c", "d"), entropy: entropy.clone() };
    // Only the random bytes come from the fallback.
    let theirs = Box::new(snow::resolvers::DefaultResolver);
    let resolver = snow::resolvers::FallbackResolver::new(theirs, Box::new(random));
    let builder = Builder::with_resolver(protocol, Box::new(resolver)).prologue(b"p").unwrap();
    let builder = builder.local_private_key(&private).unwrap();
    let mut other = builder.remote_public_key(&remote.0).unwrap().build_responder().unwrap();

    let (initiator, initiation) = keys("a", "b").initiate(&entropy, b"p", b"hello").unwrap();
    assert_eq!(read(&mut other, &initiation).as_deref(), Some(&b"hello"[..]));
    let (ours, payload) = initiator.finish(&write(&mut other, b"back").unwrap()).ok().unwrap();
    assert_eq!(payload, b"back");
    let sealed = ours.seal(&mut 3, b"context", b"data");
    assert_eq!(Session::of(other).open(3, b"context", &sealed).as_deref(), Some(&b"data"[..]));
}

#[test]
fn an_initiation_opens_only_unchanged_for_its_receiver_sender_and_prologue() {
    let entropy = Entropy::seeded(1);
    let (_, message) = keys("a", "b").initiate(&entropy, b"p", b"hello").expect("initiate");
    let opens = |own, remote, prologue: &[u8], message: &[u8]| {
        keys(own, remote).receive(&entropy, prologue, message).is_some()
    };
    assert!(opens("b", "a", b"p", &message));
    assert!(!opens("b", "a", b"q", &message), "another prologue");
    assert!(!opens("b", "c", b"p", &message), "another sender");
    assert!(!opens("c", "a", b"p", &message), "another receiver");
    assert!(!opens("a", "b", b"p", &message), "sent back");
    for index in 0..message.len() {
        let mut changed = message.clone();
        changed[index] ^= 1;
        assert!(!opens("b", "a", b"p", &changed), "byte {index}");
        assert!(!opens("b", "a", b"p", &message[..index]), "cut at {index}");
    }
    assert!(StaticKeys::new(&pair("a"), PublicKey([0; 32])).is_none());
}

#[test]
fn a_forged_response_does_not_use_up_a_handshake() {
    let entropy = Entropy::seeded(1);
    let (initiator, initiation) = keys("a", "b").initiate(&entropy, b"", b"").expect("initiate");
    let initiator = initiator.finish(&[7; HANDSHAKE_OVERHEAD]).err().expect("it is forged");
    let (responder, _) = keys("b", "a").receive(&entropy, b"", &initiation).expect("receive");
    assert!(initiator.finish(&responder.respond(b"").expect("respond").1).is_ok());
}

#[test]
fn bytes_of_any_length_open_only_whole_and_in_their_session() {
    let (sender, receiver) = sessions(1);
    let (_, other) = sessions(2);
    let part = MESSAGE_BYTES - TAG_BYTES;
    for length in [0, 1, part - 1, part, part + 1, 2 * part, 2 * part + 5] {
        let plain = vec![7; length];
        let mut nonce = 10;
        let sealed = sender.seal(&mut nonce, b"route", &plain);
        assert_eq!(nonce, 10 + length.div_ceil(part).max(1) as u64);
        assert_eq!(receiver.open(10, b"route", &sealed), Some(plain), "{length}");
        assert_eq!(receiver.open(10, b"other", &sealed), None);
        assert_eq!(other.open(10, b"route", &sealed), None, "another session");
        assert_eq!(sender.open(10, b"route", &sealed), None, "sent back");
        assert_eq!(receiver.open(u64::MAX, b"route", &sealed), None);
        if let Some((first, rest)) = sealed.split_at_checked(MESSAGE_BYTES)
            && !rest.is_empty()
        {
            assert_eq!(receiver.open(10, b"route", first), None, "its end is cut off");
            assert_eq!(receiver.open(11, b"route", rest), None, "its beginning is cut off");
        }
    }
    assert_eq!(receiver.open(10, b"route", b""), None);
}

#[test]
fn an_ordered_session_opens_each_frame_once_and_in_order() {
    let (sender, receiver) = sessions(1);
    let mut sender = OrderedSession::new(sender);
    let mut receiver = OrderedSession::new(receiver);
    let first = sender.seal(b"first");
    sender.skip_nonces(&Entropy::seeded(3));
    let second = sender.seal(b"second");
    let mut open = |frame: &[u8]| {
        let Ok(Frame::Encrypted { nonce, sealed }) = Frame::decode(frame) else { panic!() };
        receiver.open(nonce, sealed).map(|frame| (frame, nonce > 1 << 32))
    };
    assert_eq!(open(&second), None);
    assert_eq!(open(&first), Some((b"first".to_vec(), false)));
    assert_eq!(open(&first), None);
    assert_eq!(open(&second), Some((b"second".to_vec(), true)));
    let largest = vec![0; crate::limits::FRAME_BYTES - OrderedSession::OVERHEAD_BYTES];
    assert!(sender.seal(&largest).len() <= crate::limits::FRAME_BYTES);
}
