//! Reads etcd's backup file, for a host that has no `kvorum ctl`.

use api::history::HistoryPartResponse;
use api::{Bytes, Message as _};
use backup::Import;
use wasm_bindgen::prelude::*;

/// Checks a backup file. Returns its contents as one `HistoryPartResponse`, which a member
/// restores. Throws if the file is not a backup, or is damaged.
#[wasm_bindgen(js_name = readBackup)]
pub fn read_backup(file: Vec<u8>) -> Result<Vec<u8>, JsError> {
    let file = Bytes::from(file);
    let backup = Import::open(backup::check(&file)?.unwrap_or(file))?;
    let history = HistoryPartResponse {
        rows: backup.rows().collect::<Result<_, _>>()?,
        compact_revision: backup.compact_revision()?,
        leases: backup.leases()?,
        auth: Some(backup.auth()?),
        ..HistoryPartResponse::default()
    };
    Ok(history.encode_to_vec())
}
