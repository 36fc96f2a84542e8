//! Converts the data directory of an early version, for JavaScript hosts. `convert.js` loads this
//! wasm module only when a member cannot start from its directory.

use kvorum_disk::{Disk, Files};
use node::StorageLimits;
use storage::LogOptions;
use wasm_bindgen::prelude::*;

/// The size of the store's page cache during the conversion.
const CACHE_BYTES: usize = 1024 * 1024;

/// Converts a member's files, if an early version has written them. Returns whether it did, so that
/// the member can be started. `log_id` must differ from the ids of earlier logs in this directory.
///
/// Throws if the conversion fails. The next call resumes where this one stopped.
#[wasm_bindgen]
pub fn convert(files: Files, log_id: f64) -> Result<bool, JsError> {
    let log = LogOptions::new(log_id as u64, StorageLimits::WORKER.log_reserve_bytes());
    // Supply no peer URLs: members in JavaScript reach each other through relays.
    Ok(migrate::migrate(&Disk::on_files(files), log, CACHE_BYTES, |_| Vec::new())?)
}
