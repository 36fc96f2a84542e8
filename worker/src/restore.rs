//! Writes a history into the empty directory of a member: first the store, then the log.

use api::history::{HistoryPartResponse, StoredAuth};
use api::{Bytes, Message as _};
use kvorum_disk::Disk;
use node::restored;
use storage::{Directory as _, Log, LogOptions, Recovered, RestoreError};
use wasm_bindgen::prelude::*;

use crate::config::Options;
use crate::failure::thrown;

/// The largest row of a file that grows in short steps. No request makes a larger one.
const STORE_ROW_BYTES: usize = storage::STEPPED_ROW_BYTES / 8;

fn log_options(options: &Options) -> Result<LogOptions, JsError> {
    let config = options.config().map_err(|error| JsError::new(&error))?;
    Ok(options.log(&config))
}

/// Whether this directory has neither a cluster nor data. Throws if its log is lost.
#[wasm_bindgen(js_name = isNew)]
pub fn is_new(options: &Options, disk: &Disk) -> Result<bool, JsError> {
    let log = Log::open_unless_lost(disk.clone(), log_options(options)?).map_err(thrown)?;
    Ok(restored::is_blank(&log.1))
}

/// Writes the store of a new directory, part by part. The first store file must be open already,
/// because nothing here can wait for it. After a method has thrown, the object is of no more use.
#[wasm_bindgen]
pub struct Restore {
    disk: Disk,
    cache_bytes: usize,
    sleeps: bool,
    /// The steps in which the store's file grows, unless it doubles.
    step: Option<u64>,
    /// The store; `None` until the first part, so that the file is not created needlessly.
    store: Option<storage::Restore>,
    /// The last part, without its rows.
    last: HistoryPartResponse,
}

#[wasm_bindgen]
impl Restore {
    /// Prepares to write to `disk`.
    #[wasm_bindgen(constructor)]
    pub fn new(options: &Options, disk: &Disk) -> Self {
        let (disk, cache_bytes) = (disk.clone(), options.cache_bytes());
        let sleeps = options.retention().is_some();
        let step = options.profile().has_small_store().then_some(storage::SHORT_STEP_BYTES);
        Self { disk, cache_bytes, sleeps, step, store: None, last: <_>::default() }
    }

    /// Discards all parts that were added.
    pub fn restart(&mut self) {
        self.store = None;
    }

    /// Adds the rows of a `HistoryPartResponse`. Of its other fields, those of the last part count.
    pub fn add(&mut self, part: Vec<u8>) -> Result<(), JsError> {
        let mut part = HistoryPartResponse::decode(Bytes::from(part))?;
        if self.step.is_some() && part.rows.iter().any(|row| row.value.len() > STORE_ROW_BYTES) {
            return Err(JsError::new("it has a value above the limit of a store; use a server"));
        }
        let mut store = self.take_store().map_err(thrown)?;
        let rows = std::mem::take(&mut part.rows).into_iter().map(|row| (row.key, row.value));
        store.add(rows).map_err(thrown)?;
        (self.store, self.last) = (Some(store), part);
        Ok(())
    }

    /// The revision of the history, once all its parts are added.
    pub fn revision(&self) -> f64 {
        let last_row = self.store.as_ref().map_or(0, storage::Restore::revision);
        last_row.max(self.last.compact_revision).max(1) as f64
    }

    /// Raises the revision, once all parts are added.
    #[wasm_bindgen(js_name = skipTo)]
    pub fn skip_to(&mut self, revision: f64) -> Result<(), JsError> {
        let store = self.take_store().map_err(thrown)?;
        self.store.insert(store).skip_to(revision as i64);
        Ok(())
    }

    /// Takes the users and roles of the store that is replaced, an encoded `StoredAuth`, if only
    /// that one has authentication enabled. Call it once all parts are added.
    #[wasm_bindgen(js_name = keepAuth)]
    pub fn keep_auth(&mut self, replaced: Vec<u8>) -> Result<(), JsError> {
        let replaced = StoredAuth::decode(Bytes::from(replaced))?;
        if replaced.enabled && !self.has_auth() {
            self.last.auth = Some(replaced);
        }
        Ok(())
    }

    /// Whether authentication is enabled, once all parts are added.
    #[wasm_bindgen(js_name = hasAuth)]
    pub fn has_auth(&self) -> bool {
        self.last.auth.as_ref().is_some_and(|auth| auth.enabled)
    }

    /// Completes the store, and returns the digest for [`begin_log`].
    pub fn finish(&mut self) -> Result<u64, JsError> {
        let HistoryPartResponse { compact_revision, leases, auth, .. } =
            std::mem::take(&mut self.last);
        let (leases, state) =
            restored::leases_and_state(leases, auth.unwrap_or_default(), self.sleeps);
        let store = self.take_store().map_err(thrown)?;
        store.finish_with(compact_revision, leases, state).map_err(thrown)
    }

    fn take_store(&mut self) -> Result<storage::Restore, RestoreError> {
        if let Some(store) = self.store.take() {
            return Ok(store);
        }
        let file = self.disk.open(storage::RESTORED_FILE)?.ok_or(RestoreError::NotOpen)?;
        storage::Restore::begin_with(file, self.cache_bytes, self.step)
    }
}

/// Makes a restored store that of the member in `options`. All members of the new cluster must have
/// the same `digest`. Does nothing if the directory already holds a member's data.
#[wasm_bindgen(js_name = beginLog)]
pub fn begin_log(options: &Options, disk: &Disk, digest: u64) -> Result<(), JsError> {
    let log = Log::open(disk.clone(), log_options(options)?).map_err(thrown)?;
    begin(options, log, || Ok(digest))
}

/// Restores a history that is a single `HistoryPartResponse`, and begins the log. Does nothing if
/// the directory already holds a member's data.
#[wasm_bindgen]
pub fn restore(options: &Options, disk: &Disk, history: Vec<u8>) -> Result<(), JsError> {
    let log = Log::open_unless_lost(disk.clone(), log_options(options)?).map_err(thrown)?;
    begin(options, log, || {
        let mut restore = Restore::new(options, disk);
        restore.add(history)?;
        restore.finish()
    })
}

fn begin(
    options: &Options,
    log: (Log<Disk>, Recovered),
    digest: impl FnOnce() -> Result<u64, JsError>,
) -> Result<(), JsError> {
    if !restored::is_blank(&log.1) {
        return Ok(());
    }
    let config = options.config().map_err(|error| JsError::new(&error))?;
    storage::begin_log(log, restored::records(&config, digest()?)).map_err(thrown)
}
