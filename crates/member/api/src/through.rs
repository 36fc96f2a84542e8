//! A macro for types that are encoded through a separate wire struct.

/// Implements `prost::Message` for `$type` by converting it to and from `$wire`. Within another
/// message, decoding converts after each field, so a partly decoded `$wire` must survive the round
/// trip through `$type`.
macro_rules! message_through {
    ($type:ty, $wire:ty) => {
        impl prost::Message for $type {
            fn encode_raw(&self, buf: &mut impl bytes::BufMut) {
                <$wire>::from(self).encode_raw(buf);
            }

            fn encoded_len(&self) -> usize {
                <$wire>::from(self).encoded_len()
            }

            fn merge_field(
                &mut self,
                tag: u32,
                wire_type: prost::encoding::WireType,
                buf: &mut impl bytes::Buf,
                context: prost::encoding::DecodeContext,
            ) -> Result<(), prost::DecodeError> {
                let mut wire = <$wire>::from(&*self);
                wire.merge_field(tag, wire_type, buf, context)?;
                *self = wire.into();
                Ok(())
            }

            // The default would convert after each field, in quadratic time.
            fn merge(&mut self, buf: impl bytes::Buf) -> Result<(), prost::DecodeError> {
                let mut wire = <$wire>::from(&*self);
                wire.merge(buf)?;
                *self = wire.into();
                Ok(())
            }

            fn clear(&mut self) {
                *self = Self::default();
            }
        }
    };
}

pub(crate) use message_through;
