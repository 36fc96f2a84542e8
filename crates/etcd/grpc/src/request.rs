//! How a server receives requests. Most are decoded at once. Those with lists stay [`Encoded`]
//! until the service has memory for them.

use std::marker::PhantomData;
use std::sync::atomic::{AtomicUsize, Ordering};

use api::limits::{RECEIVED_BYTES, RECEIVED_SMALL_BYTES};
use api::{Bytes, Error};
use prost::Message;
use prost::bytes::Buf as _;
use tonic::Status;
use tonic::codec::{Codec, DecodeBuf, Decoder};

use crate::codec::SizedEncoder;
use crate::to_status;

/// The bytes of all [`Reservation`]s of this process.
static RESERVED: AtomicUsize = AtomicUsize::new(0);

/// A request of the type `T` that is not decoded yet.
#[derive(Debug)]
pub struct Encoded<T> {
    bytes: Bytes,
    _reservation: Reservation,
    kind: PhantomData<T>,
}

impl<T: Message + Default> Encoded<T> {
    /// The request in protobuf.
    pub fn bytes(&self) -> &[u8] {
        &self.bytes
    }

    /// Decodes the request.
    ///
    /// # Errors
    /// Fails if the bytes are not a valid message.
    pub fn decode(self) -> Result<T, Status> {
        T::decode(self.bytes).map_err(|error| Status::internal(error.to_string()))
    }
}

/// A share of [`RECEIVED_BYTES`]. A large message needs one while its call has not begun: a client
/// can delay that by not ending its stream, and two kilobytes of gzip become two megabytes.
#[derive(Debug, Default)]
pub(crate) struct Reservation(usize);

impl Reservation {
    fn new(bytes: usize) -> Result<Self, Status> {
        if bytes <= RECEIVED_SMALL_BYTES {
            return Ok(Self(0));
        }
        let (before, reservation) = (RESERVED.fetch_add(bytes, Ordering::Relaxed), Self(bytes));
        match before + bytes > RECEIVED_BYTES {
            true => Err(to_status(&Error::TooManyRequests)),
            false => Ok(reservation),
        }
    }
}

impl Drop for Reservation {
    fn drop(&mut self) {
        if self.0 > 0 {
            RESERVED.fetch_sub(self.0, Ordering::Relaxed);
        }
    }
}

/// The form in which a service gets a request.
pub(crate) trait Received: Sized {
    /// Reads a message. It may take its reservation along; otherwise the decoder keeps that.
    fn read(buffer: &mut DecodeBuf<'_>, reservation: &mut Reservation) -> Result<Self, Status>;
}

impl<T: Message + Default> Received for T {
    fn read(buffer: &mut DecodeBuf<'_>, _: &mut Reservation) -> Result<Self, Status> {
        T::decode(buffer).map_err(|error| Status::internal(error.to_string()))
    }
}

impl<T> Received for Encoded<T> {
    fn read(buffer: &mut DecodeBuf<'_>, reservation: &mut Reservation) -> Result<Self, Status> {
        let bytes = buffer.copy_to_bytes(buffer.remaining());
        Ok(Self { bytes, _reservation: std::mem::take(reservation), kind: PhantomData })
    }
}

/// A server's codec, which encodes the response `T` and receives the request `U`.
pub(crate) struct ServerCodec<T, U>(PhantomData<(T, U)>);

impl<T, U> Default for ServerCodec<T, U> {
    fn default() -> Self {
        Self(PhantomData)
    }
}

impl<T: Message + Send + 'static, U: Received + Send + 'static> Codec for ServerCodec<T, U> {
    type Encode = T;
    type Decode = U;
    type Encoder = SizedEncoder<T>;
    type Decoder = RequestDecoder<U>;

    fn encoder(&mut self) -> Self::Encoder {
        SizedEncoder(PhantomData)
    }

    fn decoder(&mut self) -> Self::Decoder {
        RequestDecoder(Reservation::default(), PhantomData)
    }
}

/// Decodes the requests of one call. tonic drops it, with its buffers, when they have ended.
pub(crate) struct RequestDecoder<U>(Reservation, PhantomData<U>);

impl<U: Received> Decoder for RequestDecoder<U> {
    type Item = U;
    type Error = Status;

    fn decode(&mut self, buffer: &mut DecodeBuf<'_>) -> Result<Option<U>, Status> {
        // The buffer of a stream keeps the size of its largest message.
        if buffer.remaining() > self.0.0 {
            self.0 = Reservation::new(buffer.remaining())?;
        }
        U::read(buffer, &mut self.0).map(Some)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn large_messages_share_a_limit_and_small_ones_are_never_refused() {
        let large = RECEIVED_SMALL_BYTES + 1;
        let most = Reservation::new(RECEIVED_BYTES - large).unwrap();
        assert!(Reservation::new(large + 1).is_err());
        let rest = Reservation::new(large).unwrap();
        assert_eq!(Reservation::new(large).unwrap_err().message(), Error::TooManyRequests.text());
        Reservation::new(RECEIVED_SMALL_BYTES).unwrap();
        drop((most, rest));
        Reservation::new(RECEIVED_BYTES).unwrap();
    }
}
