//! Limits the memory of decoded requests with lists ([`api::lists`]), for all callers together. A
//! request waits in its encoded form until there is room, and is not refused.

use api::limits::{DECODED_BYTES, DECODED_SMALL_BYTES};
use api::session::{Request, Response};
use api::{Error, Message};
use etcd_grpc::{Encoded, to_status};
use tokio::sync::Semaphore;
use tonic::Status;

use super::Services;
use crate::transport::executor;

/// The bytes that are left of [`DECODED_BYTES`].
static FREE_BYTES: Semaphore = Semaphore::const_new(DECODED_BYTES);

impl Services {
    /// Decodes a request whose lists take `list_bytes`, and answers it.
    pub(super) async fn decode_and_answer<Q, A>(
        &self,
        request: tonic::Request<Encoded<Q>>,
        list_bytes: api::Result<usize>,
    ) -> Result<tonic::Response<A>, Status>
    where
        Q: Message + Default + Into<Request>,
        A: TryFrom<Response>,
    {
        let list_bytes = list_bytes.map_err(|error| to_status(&error))?;
        let _permit = match list_bytes <= DECODED_SMALL_BYTES {
            true => None,
            false => {
                executor::move_to_own_task().await;
                // A request that exceeds the limit by itself runs alone.
                let bytes = u32::try_from(list_bytes.min(DECODED_BYTES)).unwrap_or(u32::MAX);
                let permit = FREE_BYTES.acquire_many(bytes).await;
                Some(permit.map_err(|_| to_status(&Error::Stopped))?)
            }
        };
        let (metadata, extensions, encoded) = request.into_parts();
        self.answer(tonic::Request::from_parts(metadata, extensions, encoded.decode()?)).await
    }
}
