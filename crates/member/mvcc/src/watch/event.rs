//! Makes events from stored changes.

use api::Result;
use api::kv::KeyValue;
use api::watch::{Event, EventType};

use super::Watch;
use crate::key_version::is_tombstone;
use crate::store::Store;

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
