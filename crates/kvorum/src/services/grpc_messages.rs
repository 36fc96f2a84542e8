//! Translates tonic's transport errors to the messages of Go's gRPC, which etcd's clients expect.

use tonic::{Code, Status};

/// Returns the status that Go's gRPC would send; `None` if this is not a transport error.
pub(super) fn translate_error(status: &Status) -> Option<Status> {
    let message = status.message();
    Some(match status.code() {
        Code::OutOfRange => {
            let (_, rest) = message.split_once("decoded message length too large: found ")?;
            let mut numbers = numbers(rest);
            let (found, max) = (numbers.next()?, numbers.next()?);
            Status::resource_exhausted(format!(
                "grpc: received message larger than max ({found} vs. {max})"
            ))
        }
        Code::ResourceExhausted if message.starts_with("Error decompressing: size limit") => {
            let max = numbers(message).next()?;
            Status::resource_exhausted(format!(
                "grpc: received message after decompression larger than max {max}"
            ))
        }
        Code::Internal if message.contains("compressed-flag but no grpc-encoding") => {
            Status::internal("grpc: compressed flag set with identity or empty encoding")
        }
        Code::Internal => {
            let why = message.strip_prefix("Error decompressing: ")?;
            let why = why.trim_end_matches(", while sending request");
            Status::internal(format!("grpc: failed to decompress the message: {why}"))
        }
        Code::Unimplemented => {
            let encoding =
                message.strip_prefix("Content is compressed with `")?.split('`').next()?;
            Status::unimplemented(format!(
                "grpc: Decompressor is not installed for grpc-encoding {encoding:?}"
            ))
        }
        _ => return None,
    })
}

fn numbers(text: &str) -> impl Iterator<Item = &str> {
    text.split(|letter: char| !letter.is_ascii_digit()).filter(|number| !number.is_empty())
}
