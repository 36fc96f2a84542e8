//! A macro for protobuf messages that consist of one `oneof`.

/// Defines an enum that is encoded as a protobuf message with one `oneof` in it. etcd wraps each
/// `oneof` in a message (`RequestOp { oneof request { … } }`); the enum stands for both the wrapper
/// and the `oneof`, and has the same encoding.
macro_rules! one_of {
    ($(#[$enum_doc:meta])* $name:ident {
        $($(#[$doc:meta])* $variant:ident($message:ty) = $tag:literal,)*
    }) => {
        $(#[$enum_doc])*
        #[derive(Clone, Debug, Default, PartialEq, Eq)]
        pub enum $name {
            /// No field is set, or one that this build does not know.
            #[default]
            Nothing,
            $($(#[$doc])* $variant($message),)*
        }

        impl $name {
            /// The name and the field number of each variant.
            pub const FIELDS: &[(&str, u32)] = &[$((stringify!($variant), $tag),)*];
        }

        // With `inline(never)`, crates share the instances of these large generic functions.
        impl prost::Message for $name {
            #[inline(never)]
            fn encode_raw(&self, buf: &mut impl bytes::BufMut) {
                match self {
                    Self::Nothing => {}
                    $(Self::$variant(message) => {
                        prost::encoding::message::encode($tag, message, buf);
                    })*
                }
            }

            fn encoded_len(&self) -> usize {
                match self {
                    Self::Nothing => 0,
                    $(Self::$variant(message) => {
                        prost::encoding::message::encoded_len($tag, message)
                    })*
                }
            }

            #[inline(never)]
            fn merge_field(
                &mut self,
                tag: u32,
                wire_type: prost::encoding::WireType,
                buf: &mut impl bytes::Buf,
                context: prost::encoding::DecodeContext,
            ) -> Result<(), prost::DecodeError> {
                match tag {
                    $($tag => {
                        let mut message = match std::mem::take(self) {
                            Self::$variant(message) => message,
                            _ => <$message>::default(),
                        };
                        prost::encoding::message::merge(wire_type, &mut message, buf, context)?;
                        *self = Self::$variant(message);
                        Ok(())
                    })*
                    _ => prost::encoding::skip_field(wire_type, tag, buf, context),
                }
            }

            fn clear(&mut self) {
                *self = Self::Nothing;
            }
        }

        $(impl From<$message> for $name {
            fn from(message: $message) -> Self {
                Self::$variant(message)
            }
        })*
    };
}

pub(crate) use one_of;
