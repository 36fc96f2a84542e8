//! The part of the crate `protobuf` that `raft` calls, on top of prost.
//!
//! `raft` encodes its messages through `protobuf::Message`, whichever codec it was built with. This
//! crate replaces the real one, so that prost is the only codec and the build needs no `protoc`.

/// An error of a message's codec. Only decoding can fail.
pub type ProtobufError = prost::DecodeError;

/// A protobuf message, with the method names that `raft` calls.
pub trait Message: prost::Message + Default {
    /// The encoded size in bytes.
    fn compute_size(&self) -> u32 {
        u32::try_from(self.encoded_len()).unwrap_or(u32::MAX)
    }

    /// Encodes the message. This never fails; the `Result` only matches `protobuf`'s signature.
    fn write_to_bytes(&self) -> Result<Vec<u8>, ProtobufError> {
        Ok(self.encode_to_vec())
    }

    /// Decodes bytes into this message.
    fn merge_from_bytes(&mut self, bytes: &[u8]) -> Result<(), ProtobufError> {
        self.merge(bytes)
    }
}

impl<T: prost::Message + Default> Message for T {}
