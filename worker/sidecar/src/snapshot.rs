//! Answers etcd's `Snapshot` call for a host in JavaScript. The host passes on requests for parts
//! of the history, so only one part is in memory, and the node's module needs no code for backups.

use api::history::HistoryPartResponse;
use api::maintenance::SnapshotResponse;
use api::{Bytes, ETCD_CLUSTER_VERSION, Message as _};
use backup::Export;
use wasm_bindgen::prelude::*;

/// The size of the file's piece in one answer, as in etcd.
const BLOB_BYTES: usize = 32 * 1024;
/// The number of the field `HistoryPartResponse.leases`.
const LEASES: u64 = 5;
/// How often a backup starts over before it fails.
const RESTARTS: u32 = 5;

/// A backup in progress.
#[wasm_bindgen]
#[derive(Default)]
pub struct Snapshot {
    export: Export,
    /// The bytes of the file that are not in an answer yet.
    unsent: Bytes,
    sent: u64,
    restarts: u32,
}

#[wasm_bindgen]
impl Snapshot {
    /// Begins a backup of the newest revision.
    #[wasm_bindgen(constructor)]
    #[must_use]
    pub fn new() -> Self {
        Self::default()
    }

    /// The next `HistoryPartRequest`; none after the last part.
    #[must_use]
    pub fn request(&self) -> Option<Vec<u8>> {
        self.export.next().map(|request| request.encode_to_vec())
    }

    /// The `HistoryPartRequest` that abandons the backup; none if the member keeps nothing for it.
    #[must_use]
    pub fn abandon(&self) -> Option<Vec<u8>> {
        self.export.notice(true).map(|request| request.encode_to_vec())
    }

    /// Takes the member's `HistoryPartResponse`. All answers for the previous one must be taken.
    pub fn take(&mut self, encoded: Vec<u8>) -> Result<(), JsError> {
        // A list that doubles would take twice the memory, which wasm never gives back.
        let (mut part, mut rest) = (HistoryPartResponse::default(), &*encoded);
        let fields = std::iter::from_fn(|| api::wire::take_field(&mut rest));
        part.leases.reserve_exact(fields.filter(|(number, _)| *number == LEASES).count());
        part.merge(Bytes::from(encoded))
            .map_err(|_| JsError::new("kvorum: a part of the history cannot be read"))?;
        self.unsent = self.export.take(part).map_err(|error| JsError::new(error.text()))?.into();
        Ok(())
    }

    /// Starts over, for example after a compaction. Returns false if it is too late for that.
    pub fn restart(&mut self) -> bool {
        let may_restart = self.sent == 0 && self.restarts < RESTARTS;
        if may_restart {
            *self = Self { restarts: self.restarts + 1, ..Self::default() };
        }
        may_restart
    }

    /// The next `SnapshotResponse` in protobuf; none if another part is needed first.
    pub fn protobuf(&mut self) -> Option<Vec<u8>> {
        if self.unsent.is_empty() {
            return None;
        }
        let blob = self.unsent.split_to(self.unsent.len().min(BLOB_BYTES));
        self.sent += blob.len() as u64;
        let remaining_bytes = self.export.length()? - self.sent;
        let version = ETCD_CLUSTER_VERSION.to_owned();
        Some(SnapshotResponse { header: None, remaining_bytes, blob, version }.encode_to_vec())
    }

    /// Like [`protobuf`](Self::protobuf), in the JSON of etcd's gateway.
    pub fn json(&mut self) -> Option<String> {
        gateway::call("/v3/maintenance/snapshot")?.response.json(&self.protobuf()?)
    }
}
