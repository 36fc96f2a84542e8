//! Streams a backup. Three steps overlap: the member reads a part of its history, another thread
//! turns the part before it into pages and hashes them, and the one before that is sent. Nothing
//! runs further ahead, however slow the client is. While the member has writes to commit, the
//! backup slows down and leaves them the processor and the disk.

use std::time::Duration;

use api::history::{HistoryPartRequest, HistoryPartResponse};
use api::{Bytes, ErrorKind};
use backup::Export;
use etcd_grpc::etcdserverpb as pb;
use futures_util::stream::try_unfold;
use tokio::sync::mpsc;
use tokio::task::{JoinError, JoinHandle, spawn_blocking};
use tokio::time::{Instant, sleep_until, timeout};
use tonic::codegen::BoxStream;
use tonic::metadata::MetadataMap;
use tonic::{Code, Extensions, Request, Result, Status};

use super::Services;
use crate::metrics::Metrics;

/// The size of the parts in which a backup is sent, as in etcd.
const BLOB_BYTES: usize = 32 * 1024;

/// The most bytes of a backup in a second, while writes are pending.
const BUSY_BYTES_PER_SECOND: f64 = 100e6;

/// How often a backup is restarted if it is interrupted before its first bytes are sent.
const RETRIES: u32 = 5;

/// How often the member is told that a backup goes on, while its client takes no bytes.
const NOTICE_INTERVAL: Duration = Duration::from_secs(20);

const INTERRUPTED: &str = "kvorum: the backup was interrupted";

type Reading = JoinHandle<Result<HistoryPartResponse>>;

/// Bytes of the file, and the length of the whole file.
type Pages = (Bytes, u64);

pub(super) fn stream(
    services: Services,
    request: Request<pb::SnapshotRequest>,
) -> BoxStream<pb::SnapshotResponse> {
    let (metadata, extensions, _) = request.into_parts();
    let (sender, pages) = mpsc::channel(1);
    let (export, retries) = (Export::new(), RETRIES);
    let exporter = Exporter { services, metadata, extensions, export, reading: None, retries };
    tokio::spawn(exporter.run(sender));
    let blobs = Blobs { pages, unsent: Bytes::new(), sent_bytes: 0, length: None };
    Box::pin(try_unfold(blobs, Blobs::next))
}

/// Cuts the file into the messages of the stream.
struct Blobs {
    pages: mpsc::Receiver<Result<Pages>>,
    unsent: Bytes,
    sent_bytes: u64,
    length: Option<u64>,
}

impl Blobs {
    async fn next(mut self) -> Result<Option<(pb::SnapshotResponse, Self)>> {
        if self.length == Some(self.sent_bytes) {
            return Ok(None);
        }
        if self.unsent.is_empty() {
            let pages = self.pages.recv().await;
            let (bytes, length) = pages.ok_or_else(|| Status::internal(INTERRUPTED))??;
            (self.unsent, self.length) = (bytes, Some(length));
        }
        let blob = self.unsent.split_to(self.unsent.len().min(BLOB_BYTES));
        self.sent_bytes += blob.len() as u64;
        let remaining_bytes = self.length.unwrap_or_default() - self.sent_bytes;
        let version = api::ETCD_CLUSTER_VERSION.to_owned();
        Ok(Some((pb::SnapshotResponse { remaining_bytes, blob, version, ..<_>::default() }, self)))
    }
}

/// Makes the file from the member's history.
struct Exporter {
    services: Services,
    metadata: MetadataMap,
    extensions: Extensions,
    export: Export,
    /// The read of the part that `export` needs next, if it has begun.
    reading: Option<Reading>,
    retries: u32,
}

impl Exporter {
    /// Runs until the file is complete, a step fails, or the client has gone.
    async fn run(mut self, sender: mpsc::Sender<Result<Pages>>) {
        while let Some(request) = self.export.next() {
            let began = Instant::now();
            let permit = match timeout(NOTICE_INTERVAL, sender.reserve()).await {
                Ok(Ok(permit)) => permit,
                Ok(Err(_)) => break,
                Err(_) => {
                    self.notify(false).await;
                    continue;
                }
            };
            match self.step(request).await {
                Ok(bytes) if bytes.is_empty() => {}
                Ok(bytes) => {
                    let min_time = min_send_time(bytes.len(), self.services.metrics.as_ref());
                    permit.send(Ok((bytes, self.export.length().unwrap_or_default())));
                    if began.elapsed() < min_time {
                        sleep_until(began + min_time).await;
                    }
                }
                Err(status) => {
                    permit.send(Err(status));
                    break;
                }
            }
        }
        self.notify(true).await;
    }

    /// Tells the member that the backup goes on, or that it `ends` before it is complete.
    async fn notify(&self, ends: bool) {
        if let Some(notice) = self.export.notice(ends) {
            // An interruption fails the next read, too, and the member forgets an idle backup.
            let _ = self.read(notice).await;
        }
    }

    /// Returns the next bytes of the file, if this part has completed any.
    async fn step(&mut self, request: HistoryPartRequest) -> Result<Bytes> {
        let reading = self.reading.take().unwrap_or_else(|| self.read(request));
        match reading.await.map_err(interrupted)? {
            // The other members go on without this one. etcd's client would repeat the call for
            // ever after `Unavailable`.
            Err(status) if ErrorKind::of(status.message()) == Some(ErrorKind::DiskFull) => {
                Err(Status::failed_precondition(status.message()))
            }
            // The member has interrupted the backup. No bytes were sent yet, so restart.
            Err(status)
                if status.code() == Code::Unavailable
                    && self.retries > 0
                    && self.export.length().is_none() =>
            {
                self.notify(true).await;
                (self.export, self.retries) = (Export::new(), self.retries - 1);
                Ok(Bytes::new())
            }
            part => self.add(part?).await,
        }
    }

    fn read(&self, request: HistoryPartRequest) -> Reading {
        let request = Request::from_parts(self.metadata.clone(), self.extensions.clone(), request);
        let services = self.services.clone();
        tokio::spawn(async move { Ok(services.answer(request).await?.into_inner()) })
    }

    async fn add(&mut self, part: HistoryPartResponse) -> Result<Bytes> {
        self.reading = part.next.map(|request| self.read(request));
        let mut export = std::mem::take(&mut self.export);
        let added = spawn_blocking(move || (export.take(part), export));
        let (bytes, export) = added.await.map_err(interrupted)?;
        self.export = export;
        Ok(bytes.map_err(|error| etcd_grpc::to_status(&error))?.into())
    }
}

/// The time that these bytes of a backup have to take. A hub or a proxy does not know of writes.
fn min_send_time(bytes: usize, metrics: Option<&Metrics>) -> Duration {
    match metrics.is_some_and(Metrics::has_pending_writes) {
        true => Duration::from_secs_f64(bytes as f64 / BUSY_BYTES_PER_SECOND),
        false => Duration::ZERO,
    }
}

fn interrupted(error: JoinError) -> Status {
    Status::internal(format!("{INTERRUPTED}: {error}"))
}

#[cfg(test)]
mod tests {
    use node::Counts;

    use super::*;

    #[test]
    fn a_backup_slows_down_only_while_writes_are_pending() {
        let (metrics, now) = (Metrics::new(false), std::time::Instant::now());
        for (proposals, milliseconds) in [(0, 0), (1, 500), (0, 0)] {
            metrics.observe_turn((now, now), Counts { proposals, ..Counts::default() }, 0);
            assert_eq!(min_send_time(50_000_000, Some(&metrics)).as_millis(), milliseconds);
        }
        assert_eq!(min_send_time(50_000_000, None), Duration::ZERO);
    }
}
