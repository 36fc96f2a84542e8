//! Makes events from stored changes, and splits large answers into fragments.

use api::kv::KeyValue;
use api::watch::{Event, EventType, WatchResponse};
use api::{Result, limits};

use super::Watch;
use crate::key_version::is_tombstone;
use crate::store::Store;

/// The size from which an answer is split, if the client asked for fragments.
const FRAGMENT_BYTES: usize = limits::REQUEST_BYTES + limits::REQUEST_OVERHEAD_BYTES;

/// Bytes of an event besides keys and values: a generous estimate of tags and integers.
const EVENT_BYTES: usize = 64;

/// The event of a change, unless the watch filters it out.
pub(crate) fn event(store: &Store, watch: &Watch, row: &KeyValue) -> Result<Option<Event>> {
    let deleted = is_tombstone(row);
    let unwanted = if deleted { watch.no_delete } else { watch.no_put };
    if unwanted {
        return Ok(None);
    }
    let kind = if deleted { EventType::Delete } else { EventType::Put };
    let prev_kv = if watch.prev_kv { previous_kv(store, row)? } else { None };
    Ok(Some(Event { kind: kind.into(), kv: row.clone(), prev_kv }))
}

/// The previous version of the key, if it existed and is not compacted.
fn previous_kv(store: &Store, row: &KeyValue) -> Result<Option<KeyValue>> {
    let revision = row.mod_revision - 1;
    let created = row.create_revision == row.mod_revision;
    if created || revision < store.compact_revision() {
        return Ok(None);
    }
    let version = store.live_version(&row.key, revision)?;
    version.map(|version| store.row(version)).transpose()
}

/// The size of an event in a message, estimated.
pub(crate) fn estimated_size(event: &Event) -> usize {
    let kv = |kv: &KeyValue| kv.key.len() + kv.value.len();
    EVENT_BYTES + kv(&event.kv) + event.prev_kv.as_ref().map_or(0, kv)
}

/// Splits an answer into fragments of about [`FRAGMENT_BYTES`]. An event is never split.
pub(crate) fn fragments(mut response: WatchResponse) -> Vec<WatchResponse> {
    let total: usize = response.events.iter().map(estimated_size).sum();
    if total < FRAGMENT_BYTES {
        return vec![response];
    }
    let mut pieces = Vec::new();
    let mut piece = Vec::new();
    let mut bytes = 0;
    for event in std::mem::take(&mut response.events) {
        let size = estimated_size(&event);
        if !piece.is_empty() && bytes + size >= FRAGMENT_BYTES {
            let events = std::mem::take(&mut piece);
            pieces.push(WatchResponse { events, fragment: true, ..response.clone() });
            bytes = 0;
        }
        bytes += size;
        piece.push(event);
    }
    pieces.push(WatchResponse { events: piece, ..response });
    pieces
}
