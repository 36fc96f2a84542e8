//! Streams a backup. The member reads the next part of its history while another thread turns the
//! previous part into pages and hashes them. It reads no further ahead, however slow the client is.

use api::Bytes;
use api::history::{HistoryPartRequest, HistoryPartResponse};
use backup::Export;
use etcdpb::etcdserverpb as pb;
use futures_util::stream::try_unfold;
use tokio::task::{JoinError, JoinHandle, spawn_blocking};
use tonic::codegen::BoxStream;
use tonic::metadata::MetadataMap;
use tonic::{Code, Extensions, Request, Result, Status};

use super::Services;

/// The size of the parts in which a backup is sent, as in etcd.
const BLOB_BYTES: usize = 32 * 1024;

/// How often a snapshot is restarted if history is compacted while it is being read.
const RETRIES: u32 = 5;

type Reading = JoinHandle<Result<HistoryPartResponse>>;

struct Snapshot {
    services: Services,
    metadata: MetadataMap,
    extensions: Extensions,
    export: Export,
    /// The read of the part that `export` needs next, if it has begun.
    reading: Option<Reading>,
    unsent: Bytes,
    sent_bytes: u64,
    retries: u32,
}

pub(super) fn stream(
    services: Services,
    request: Request<pb::SnapshotRequest>,
) -> BoxStream<pb::SnapshotResponse> {
    let (metadata, extensions, _) = request.into_parts();
    let snapshot = Snapshot {
        services,
        metadata,
        extensions,
        export: Export::new(),
        reading: None,
        unsent: Bytes::new(),
        sent_bytes: 0,
        retries: RETRIES,
    };
    Box::pin(try_unfold(snapshot, Snapshot::next_blob))
}

impl Snapshot {
    async fn next_blob(mut self) -> Result<Option<(pb::SnapshotResponse, Self)>> {
        while self.unsent.is_empty() {
            let Some(request) = self.export.next() else { return Ok(None) };
            let reading = self.reading.take().unwrap_or_else(|| self.read(request));
            match reading.await.map_err(interrupted)? {
                // The store has removed compacted history during the read. No bytes were sent yet,
                // so restart. Later removals wait for this read.
                Err(status)
                    if status.code() == Code::Unavailable
                        && self.retries > 0
                        && self.export.length().is_none() =>
                {
                    (self.export, self.retries) = (Export::new(), self.retries - 1);
                }
                part => self.add(part?).await?,
            }
        }
        let blob = self.unsent.split_to(self.unsent.len().min(BLOB_BYTES));
        self.sent_bytes += blob.len() as u64;
        let remaining_bytes = self.export.length().unwrap_or_default() - self.sent_bytes;
        let version = api::ETCD_CLUSTER_VERSION.to_owned();
        Ok(Some((pb::SnapshotResponse { remaining_bytes, blob, version, ..<_>::default() }, self)))
    }

    fn read(&self, request: HistoryPartRequest) -> Reading {
        let request = Request::from_parts(self.metadata.clone(), self.extensions.clone(), request);
        let services = self.services.clone();
        tokio::spawn(async move { Ok(services.answer(request).await?.into_inner()) })
    }

    async fn add(&mut self, part: HistoryPartResponse) -> Result<()> {
        self.reading = part.next.map(|request| self.read(request));
        let mut export = std::mem::take(&mut self.export);
        let added = spawn_blocking(move || (export.take(part), export));
        let (bytes, export) = added.await.map_err(interrupted)?;
        self.export = export;
        self.unsent = bytes.map_err(|error| etcdpb::to_status(&error))?.into();
        Ok(())
    }
}

fn interrupted(error: JoinError) -> Status {
    Status::internal(format!("kvorum: the backup was interrupted: {error}"))
}
