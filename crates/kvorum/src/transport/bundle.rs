//! A *bundle* is one WebSocket message with several frames. A browser passes each message between
//! two of its processes, which costs more than the put in it.
//!
//! ```text
//!  0 │ length, 4 bytes, big endian │ frame │ length │ frame │ …
//! ```
//!
//! A frame begins with its version, which is never 0. Only a socket that has asked for bundles gets
//! any, first an empty one, and may then send them. worker/package/host/host.js has the other end.

use api::Bytes;
use bytes::Buf as _;

pub(crate) const MARK: u8 = 0;
/// The size of the largest bundle, in bytes.
pub(crate) const BUNDLE_BYTES: usize = 64 * 1024;
pub(crate) const LENGTH_BYTES: usize = 4;

/// The bundle that tells the other end that it may send bundles.
pub(super) const EMPTY: Bytes = Bytes::from_static(&[MARK]);

pub(super) fn is_bundle(message: &[u8]) -> bool {
    message.first() == Some(&MARK)
}

/// The messages for these frames, in their order. A frame that is alone or large stays as it is.
pub(super) fn pack(mut frames: &[Bytes]) -> Vec<Bytes> {
    let mut messages = Vec::new();
    while let Some(first) = frames.first() {
        let mut bytes = 1;
        let fits = |frame: &&Bytes| {
            bytes += LENGTH_BYTES + frame.len();
            bytes <= BUNDLE_BYTES
        };
        let (taken, rest) = frames.split_at(frames.iter().take_while(fits).count().max(1));
        messages.push(if taken.len() == 1 { first.clone() } else { join(taken) });
        frames = rest;
    }
    messages
}

fn join(frames: &[Bytes]) -> Bytes {
    let mut bundle = vec![MARK];
    for frame in frames {
        bundle.extend((frame.len() as u32).to_be_bytes());
        bundle.extend_from_slice(frame);
    }
    bundle.into()
}

/// The frames of a bundle; `None` if it is too large or ends within a frame.
pub(super) fn unpack(bundle: &Bytes) -> Option<Vec<Bytes>> {
    let mut rest = (1..=BUNDLE_BYTES).contains(&bundle.len()).then(|| bundle.slice(1..))?;
    let mut frames = Vec::new();
    while !rest.is_empty() {
        let length = rest.try_get_u32().ok()? as usize;
        // Copy the frame: a queue counts only its bytes, so it must not keep the bundle in memory.
        frames.push(Bytes::copy_from_slice(rest.get(..length)?));
        rest.advance(length);
    }
    Some(frames)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn frames_keep_their_order_and_large_ones_stay_alone() {
        let half = BUNDLE_BYTES / 2;
        let frames = [1, 20, BUNDLE_BYTES, 3, half, half, 4].map(|bytes| vec![5; bytes].into());
        let messages = pack(&frames);
        let kinds: Vec<bool> = messages.iter().map(|message| is_bundle(message)).collect();
        assert_eq!(kinds, [true, false, true, true]);
        let unpacked = messages.into_iter().flat_map(|message| match is_bundle(&message) {
            true => unpack(&message).expect("a valid bundle"),
            false => vec![message],
        });
        assert!(unpacked.eq(frames));
    }

    #[test]
    fn a_cut_or_oversized_bundle_is_refused() {
        let bundle = join(&[Bytes::from_static(b"frame")]);
        assert!((2..bundle.len()).all(|length| unpack(&bundle.slice(..length)).is_none()));
        assert_eq!(unpack(&join(&[vec![5; BUNDLE_BYTES].into()])), None);
        assert_eq!(unpack(&EMPTY), Some(Vec::new()));
    }
}
