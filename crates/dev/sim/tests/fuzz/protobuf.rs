//! A minimal protobuf encoder, which can also encode invalid raft messages.

use prost::encoding::encode_varint;

/// A message that is being written.
#[derive(Debug, Default)]
pub(crate) struct Fields(pub(crate) Vec<u8>);

impl Fields {
    /// Adds a number. As usual in protobuf, 0 is omitted.
    pub(crate) fn number(&mut self, field: u64, value: u64) -> &mut Self {
        if value != 0 {
            encode_varint(field << 3, &mut self.0);
            encode_varint(value, &mut self.0);
        }
        self
    }

    /// Adds bytes or a nested message.
    pub(crate) fn bytes(&mut self, field: u64, value: &[u8]) -> &mut Self {
        encode_varint(field << 3 | 2, &mut self.0);
        encode_varint(value.len() as u64, &mut self.0);
        self.0.extend(value);
        self
    }
}
