//! Answers the page's reads from a backup, as a member would. It runs in a Worker
//! (`web/assets/viewer.js`), because only there can a file be read synchronously.

use std::collections::BTreeMap;

use api::history::GrantedLease;
use api::kv::{KeyValue, RangeRequest, ResponseHeader};
use api::lease::LeaseTimeToLiveResponse;
use api::paging::key_after;
use api::session::{Answer, ClientMessage, RangePartResponse, Request, Response, ServerMessage};
use api::watch::{Event, EventType, FilterType, WatchCreateRequest, WatchRequest, WatchResponse};
use api::{Error, Message};
use backup::{Catalog, Import, Scan};
use kvorum_web::keys::rules::deletions::DELETIONS_MAX;
use kvorum_web::shared::rules::text;
use port::SyncFile;
use units::progress::{Amount, Meter, Output};
use usage::Report;
use wasm_bindgen::prelude::*;

use crate::page::now;
use crate::space::TOP;

/// Why a browser fails to read a file that the user has chosen.
pub(crate) const FILE_CHANGED: &str = "the file was changed or moved since it was chosen";

/// The leases of a backup by their ids. If they are damaged, its keys can still be read.
type Leases = api::Result<BTreeMap<i64, GrantedLease>>;

/// A backup that is being read. Its functions throw if it is damaged.
#[wasm_bindgen]
pub struct Opening {
    scan: Scan,
    meter: Meter,
    has_checksum: bool,
    leases: Leases,
}

#[wasm_bindgen]
impl Opening {
    /// Throws if the file is not a backup.
    #[wasm_bindgen(constructor)]
    pub fn new(file: SyncFile) -> Result<Self, JsError> {
        let backup = Import::open(file.into_source(|_| FILE_CHANGED.into()))?;
        let leases = match backup.metadata() {
            Ok(metadata) => Ok(metadata.leases.into_iter().map(|it| (it.id, it)).collect()),
            Err(why) => Err(Error::Invalid(why.to_string())),
        };
        let (has_checksum, scan) = (backup.has_hash(), Scan::new(backup)?);
        Ok(Self { scan, meter: Meter::new("Reading", Output::Page, now()), has_checksum, leases })
    }

    /// Adds the next bytes of the file. Returns a line of progress, if one is due.
    pub fn add(&mut self, bytes: Vec<u8>) -> Result<Option<String>, JsError> {
        self.scan.add(bytes.into())?;
        let (done, size) = self.scan.progress();
        Ok(self.meter.update(now(), Amount::Bytes(done, size)))
    }

    /// Ends the reading, after the last bytes.
    pub fn finish(self) -> Result<Viewer, JsError> {
        let (size, catalog) = (text::size(self.scan.progress().1), self.scan.finish()?);
        let all = catalog.with_prefix(b"").filter_map(|(_, versions)| versions.last());
        let keys = text::keys(all.filter(|last| last.version > 0).count() as u64);
        let (revision, oldest) = (catalog.revision, catalog.compact_revision.max(1));
        let checksum =
            if self.has_checksum { "Its checksum is right" } else { "It has no checksum" };
        let summary = format!(
            "{size}, with {keys} at revision {revision}, and history from revision {oldest}. \
             {checksum}."
        );
        Ok(Viewer { catalog, summary, leases: self.leases })
    }
}

/// An opened backup.
#[wasm_bindgen]
pub struct Viewer {
    catalog: Catalog,
    summary: String,
    leases: Leases,
}

#[wasm_bindgen]
impl Viewer {
    /// A sentence about the backup.
    #[must_use]
    pub fn summary(&self) -> String {
        self.summary.clone()
    }

    /// The overview of the objects of Kubernetes, in JSON.
    pub fn overview(&mut self) -> Result<String, JsError> {
        Ok(serde_json::to_string(&crate::overview::of(&mut self.catalog))?)
    }

    /// The encoded report on the keys with a prefix.
    pub fn usage(&self, prefix: &str) -> Result<Vec<u8>, JsError> {
        Ok(postcard::to_stdvec(&Report::of_backup(&self.catalog, prefix.as_bytes(), TOP))?)
    }

    /// The answer to a message of the page's client, if it needs one.
    pub fn answer(&mut self, body: &[u8]) -> Option<Vec<u8>> {
        let message = match ClientMessage::decode(body).ok()? {
            ClientMessage::Request(call) => {
                ServerMessage::Response(Answer { id: call.id, result: self.serve(call.request) })
            }
            ClientMessage::Watch(call) => ServerMessage::Watch(match call.request {
                WatchRequest::Create(create) => self.watch(&create),
                WatchRequest::Progress(_) => self.progress(),
                _ => return None,
            }),
            _ => return None,
        };
        Some(message.encode_to_vec())
    }

    /// Confirms a watch. Nothing ever changes, so the only events are those of a watch that asks
    /// for past deletions.
    fn watch(&self, create: &WatchCreateRequest) -> WatchResponse {
        let mut response =
            WatchResponse { watch_id: create.watch_id, created: true, ..self.progress() };
        if !create.has_filter(FilterType::NoPut) {
            return response;
        } else if create.start_revision < self.catalog.compact_revision {
            (response.canceled, response.compact_revision) = (true, self.catalog.compact_revision);
            return response;
        }
        let all = self.catalog.deletions(&create.key, &create.range_end, create.start_revision);
        let event = |&(mod_revision, key): &(i64, &[u8])| Event {
            kind: EventType::Delete as i32,
            kv: KeyValue { key: key.to_vec().into(), mod_revision, ..<_>::default() },
            prev_kv: None,
        };
        // One more than Keys keeps tells it that some are missing. kubectl takes any number.
        let most = if create.fragment { usize::MAX } else { DELETIONS_MAX + 1 };
        response.events = all[all.len().saturating_sub(most)..].iter().map(event).collect();
        response
    }

    fn progress(&self) -> WatchResponse {
        let header = ResponseHeader { revision: self.catalog.revision, ..<_>::default() };
        WatchResponse { header, watch_id: -1, ..<_>::default() }
    }

    fn serve(&mut self, request: Request) -> api::Result<Response> {
        match request {
            Request::Range(range) => Ok(self.catalog.range(&range)?.into()),
            Request::RangePart(part) => {
                let read = self.catalog.range(&RangeRequest { limit: 0, ..part.range })?;
                let next = read.kvs.last().filter(|_| read.more).map(|last| key_after(&last.key));
                let (header, next, count) = (read.header, next.unwrap_or_default(), read.count);
                Ok(RangePartResponse { header, kvs: read.kvs, more: false, count, next }.into())
            }
            Request::LeaseTimeToLive(asked) if !asked.keys => {
                Ok(self.time_to_live(asked.id)?.into())
            }
            _ => Err(Error::Invalid("a backup is read-only".into())),
        }
    }

    /// The time that a restore would give a lease: up to its deadline, or else its whole TTL.
    fn time_to_live(&self, id: i64) -> api::Result<LeaseTimeToLiveResponse> {
        let (ttl, granted_ttl) = match self.leases.as_ref().map_err(Clone::clone)?.get(&id) {
            None => (-1, 0),
            Some(lease) if lease.deadline_ms == 0 => (lease.ttl, lease.ttl),
            Some(lease) => {
                let left_ms = lease.deadline_ms.checked_sub(js_sys::Date::now() as u64);
                (left_ms.map_or(-1, |ms| (ms / 1000).cast_signed()), lease.ttl)
            }
        };
        Ok(LeaseTimeToLiveResponse { id, ttl, granted_ttl, ..<_>::default() })
    }
}
