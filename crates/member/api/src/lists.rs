//! Measures the lists in an encoded request, so that it can be refused before it is decoded.
//!
//! Keys and values take as much memory as they take on the wire. Lists take more: an operation of a
//! transaction may be two bytes on the wire, and is more than a hundred in memory. The sizes here
//! are upper bounds, including the spare capacity of growing vectors.

use prost::Message as _;
use prost::encoding::{DecodeContext, WireType, decode_key, decode_varint, skip_field};

use crate::error::{Error, Result};
use crate::kv::{Compare, RequestOp, TxnRequest};
use crate::limits::{REQUEST_OVERHEAD_BYTES, RequestLimits, TXN_DEPTH, TXN_OPS_MAX};
use crate::session::{ClientMessage, Request};

/// The memory for an operation or a comparison of a transaction.
pub const OP_BYTES: usize = 256;
const _: () = assert!(2 * size_of::<RequestOp>() <= OP_BYTES);
const _: () = assert!(2 * size_of::<Compare>() <= OP_BYTES);

/// The shortest valid operation on the wire: an empty nested transaction.
const OP_MIN_WIRE_BYTES: usize = 4;
/// The memory for a URL in a list, without its text.
const URL_BYTES: usize = 2 * size_of::<String>();
/// The shortest item of any list on the wire: a tag and a length.
const ITEM_MIN_WIRE_BYTES: usize = 2;
/// The deepest nesting of transactions that the protobuf decoder reads, in any message around them.
const DEPTH_MAX: u32 = 48;
/// A console's message up to this size is not measured: its lists take 128 KiB at most.
const SMALL_BYTES: usize = 1024;

/// The memory for the lists of an encoded `TxnRequest`.
///
/// # Errors
/// Refuses a long message if it is malformed, or has more operations than a valid one of its size,
/// and any message that is nested too deeply to be decoded.
pub fn of_txn(message: &[u8]) -> Result<usize> {
    let mut is_too_deep = false;
    let counted = count_ops(message, DEPTH_MAX, &mut is_too_deep);
    if is_too_deep {
        return Err(too_deep());
    }
    // A short malformed message is left to the decoder, whose error says what is wrong with it.
    let ops = counted.unwrap_or(message.len() / ITEM_MIN_WIRE_BYTES);
    match counted {
        _ if ops <= TXN_OPS_MAX => Ok(ops * OP_BYTES),
        Some(ops) if ops <= message.len() / OP_MIN_WIRE_BYTES => Ok(ops.saturating_mul(OP_BYTES)),
        Some(_) => Err(Error::TooManyOps),
        None => Err(unreadable()),
    }
}

/// The error for transactions that are nested deeper than [`TXN_DEPTH`].
pub fn too_deep() -> Error {
    Error::Invalid(format!("kvorum: transactions nest no deeper than {TXN_DEPTH}"))
}

/// The memory for the URLs of an encoded request that adds or updates a member.
pub fn of_urls(message: &[u8]) -> usize {
    (message.len() / ITEM_MIN_WIRE_BYTES).saturating_mul(URL_BYTES)
}

/// The memory for the lists of a decoded request.
pub fn of_decoded(request: &Request) -> usize {
    match request {
        Request::Txn(txn) => count_decoded_ops(txn) * OP_BYTES,
        Request::MemberAdd(add) => add.peer_urls.len() * URL_BYTES,
        Request::MemberUpdate(update) => update.peer_urls.len() * URL_BYTES,
        _ => 0,
    }
}

/// Checks a client's encoded request. `call` is the name of its method, such as `Txn`.
///
/// # Errors
/// Refuses a request that exceeds the limits, and one that no client may send.
pub fn check_request(call: &str, message: &[u8], limits: &RequestLimits) -> Result<()> {
    check_length(message, limits)?;
    let bytes = match call.to_ascii_lowercase().as_str() {
        "txn" => of_txn(message)?,
        "memberadd" | "memberupdate" => of_urls(message),
        "follow" => return Err(Error::PermissionDenied),
        _ => 0,
    };
    if bytes > limits.list_bytes { Err(Error::TooManyOps) } else { Ok(()) }
}

/// Checks a console's message, and decodes it.
///
/// # Errors
/// Like [`check_request`]. The error comes with the id of the call, if there is one to answer.
pub fn decode_client_message(
    message: &[u8],
    limits: &RequestLimits,
) -> Result<ClientMessage, (Option<u64>, Error)> {
    if message.len() > SMALL_BYTES {
        check_client_message(message, limits)?;
    }
    // The check may find the call to answer, and a limit that the decoder has met.
    let refusal = |_| check_client_message(message, limits).err().unwrap_or((None, unreadable()));
    ClientMessage::decode(message).map_err(refusal)
}

fn check_client_message(
    message: &[u8],
    limits: &RequestLimits,
) -> Result<(), (Option<u64>, Error)> {
    let mut id = None;
    let mut requests = 0;
    let mut checked = check_length(message, limits);
    let mut visit_request = |tag, value: Value<'_>| {
        requests += 1;
        if checked.is_ok() {
            checked = check_request(Request::name_of(tag), value.bytes()?, limits);
        }
        Some(())
    };
    let read = visit_fields(message, &mut |tag, call| match tag {
        1 => visit_fields(call.bytes()?, &mut |tag, value| match (tag, value) {
            (1, Value::Number(number)) => {
                id = Some(number);
                Some(())
            }
            (2, request) => visit_fields(request.bytes()?, &mut visit_request),
            _ => Some(()),
        }),
        _ => Some(()),
    });
    // The decoder would merge several requests into one, which exceeds what was checked.
    if read.is_none() || requests > 1 {
        return Err((None, unreadable()));
    }
    // Protobuf omits an id of 0.
    checked.map_err(|error| (id.or((requests == 1).then_some(0)), error))
}

/// Applies the limit of gRPC's transport. The exact limit is checked after decoding.
fn check_length(message: &[u8], limits: &RequestLimits) -> Result<()> {
    match message.len() > limits.bytes + REQUEST_OVERHEAD_BYTES {
        true => Err(Error::RequestTooLarge),
        false => Ok(()),
    }
}

fn unreadable() -> Error {
    Error::Invalid("the client's message cannot be read".into())
}

/// Counts operations and comparisons, including nested ones; `None` if the message is malformed.
fn count_ops(txn: &[u8], depth: u32, is_too_deep: &mut bool) -> Option<usize> {
    *is_too_deep = depth == 0;
    let depth = depth.checked_sub(1)?;
    let mut count = 0;
    visit_fields(txn, &mut |tag, item| {
        count += usize::from(matches!(tag, 1..=3));
        if !matches!(tag, 2 | 3) {
            return Some(());
        }
        visit_fields(item.bytes()?, &mut |tag, request| {
            if tag == 4 {
                count += count_ops(request.bytes()?, depth, is_too_deep)?;
            }
            Some(())
        })
    })?;
    Some(count)
}

fn count_decoded_ops(txn: &TxnRequest) -> usize {
    let ops = txn.success.iter().chain(&txn.failure).map(|op| match op {
        RequestOp::Txn(nested) => 1 + count_decoded_ops(nested),
        _ => 1,
    });
    txn.compare.len() + ops.sum::<usize>()
}

#[derive(Clone, Copy)]
enum Value<'a> {
    Number(u64),
    Bytes(&'a [u8]),
    Other,
}

impl<'a> Value<'a> {
    fn bytes(self) -> Option<&'a [u8]> {
        if let Self::Bytes(bytes) = self { Some(bytes) } else { None }
    }
}

/// Calls `visit` for each field. This uses prost's own functions, so that both see the same fields.
fn visit_fields(
    mut message: &[u8],
    visit: &mut dyn FnMut(u32, Value<'_>) -> Option<()>,
) -> Option<()> {
    while !message.is_empty() {
        let (tag, wire_type) = decode_key(&mut message).ok()?;
        let value = match wire_type {
            WireType::Varint => Value::Number(decode_varint(&mut message).ok()?),
            WireType::LengthDelimited => {
                let length = usize::try_from(decode_varint(&mut message).ok()?).ok()?;
                let (bytes, rest) = message.split_at_checked(length)?;
                message = rest;
                Value::Bytes(bytes)
            }
            _ => {
                skip_field(wire_type, tag, &mut message, DecodeContext::default()).ok()?;
                Value::Other
            }
        };
        visit(tag, value)?;
    }
    Some(())
}
