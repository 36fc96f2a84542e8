//! Writes a backup into the empty directory of a member.

use api::Message as _;
use api::history::HistoryPartResponse;
use kvorum_disk::Disk;
use node::restored;
use storage::{History, Log, Opened, StoreWorkerOptions};
use wasm_bindgen::prelude::*;

use crate::config::Options;

/// Whether no member has used this directory yet.
#[wasm_bindgen(js_name = isNew)]
pub fn is_new(options: &Options, disk: &Disk) -> Result<bool, JsError> {
    let config = options.config().map_err(|error| JsError::new(&error))?;
    let (_, recovered) = Log::open(disk.clone(), options.log(&config))?;
    Ok(recovered.slots.is_empty())
}

/// Writes a backup to the empty directory of the member in `options`. `backup` is a
/// `HistoryPartResponse` with all rows. All members of the new cluster must restore the same
/// backup. The first log file and store file must be open already, because this function cannot
/// wait for them. Does nothing if the directory already holds a member's data; throws on failure.
#[wasm_bindgen]
pub fn restore(options: &Options, disk: &Disk, backup: &[u8]) -> Result<(), JsError> {
    let config = options.config().map_err(|error| JsError::new(&error))?;
    let backup = HistoryPartResponse::decode(backup)?;
    let store_worker = StoreWorkerOptions {
        cache_bytes: options.cache_bytes(),
        step_rows: usize::MAX,
        job_steps: usize::MAX,
        reserve_bytes: 0,
    };
    let log = options.log(&config);
    let opened = Opened::open(disk.clone(), log, store_worker, node::generation)?;
    if !opened.recovered.slots.is_empty() {
        return Ok(());
    }
    let rows = backup.rows.into_iter().map(|row| Ok::<_, String>((row.key, row.value)));
    let leases = backup.leases.iter().map(|lease| (lease.id, lease.ttl)).collect();
    let applied = restored::applied_state(backup.auth.unwrap_or_default());
    let history = History { rows, compact_revision: backup.compact_revision, leases };
    Ok(storage::restore(opened, history, applied, |digest| restored::records(&config, digest))?)
}
