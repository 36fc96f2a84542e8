//! Passes the history of an archive to the host, part by part.

use std::time::Duration;

use anyhow::{Result, anyhow};
use api::Message as _;
use api::history::{HistoryPartResponse, HistoryRow};
use api::sidecar::restored_token;
use backup::Metadata;
use js_sys::{Date, Function};
use progress::{Amount, Meter, Output};
use send_wrapper::SendWrapper;
use sidecar::archive::{Archive, Rebuilt, RestorePoint, Sink};
use wasm_bindgen::prelude::*;

use crate::spool::message;

#[wasm_bindgen]
extern "C" {
    /// The receiver of a history, such as `Restore` of the node's module.
    pub type Store;

    /// Discards all parts that were added.
    #[wasm_bindgen(method, catch)]
    fn restart(this: &Store) -> Result<(), JsValue>;

    /// Adds an encoded `HistoryPartResponse`. Only the last one has more than rows.
    #[wasm_bindgen(method, catch)]
    fn add(this: &Store, part: &[u8]) -> Result<(), JsValue>;

    /// A function that shows a line of progress. Without one, progress is logged.
    #[wasm_bindgen(method, getter, js_name = onProgress)]
    fn on_progress(this: &Store) -> Option<Function>;
}

struct JsSink {
    store: SendWrapper<Store>,
    meter: Meter,
}

impl JsSink {
    fn add_part(&self, part: &HistoryPartResponse) -> Result<()> {
        self.store.add(&part.encode_to_vec()).map_err(|thrown| anyhow!(message(thrown)))
    }
}

impl Sink for JsSink {
    fn restart(&mut self) -> Result<()> {
        self.store.restart().map_err(|thrown| anyhow!(message(thrown)))
    }

    fn add(&mut self, rows: Vec<HistoryRow>) -> Result<()> {
        self.add_part(&HistoryPartResponse { rows, ..<_>::default() })
    }

    fn progress(&mut self, amount: Amount) {
        let Some(line) = self.meter.update(now(), amount) else { return };
        match self.store.on_progress() {
            Some(show) => drop(show.call1(&JsValue::UNDEFINED, &line.into())),
            None => tracing::info!(target: sidecar::USER_LOG, "{line}"),
        }
    }
}

pub(crate) fn now() -> Duration {
    Duration::from_millis(Date::now() as u64)
}

/// Returns the token of the new cluster; `None` if there is nothing to restore.
pub(crate) async fn restore(
    archive: &Archive,
    point: Option<RestorePoint>,
    is_alone: bool,
    store: Store,
) -> Result<Option<String>> {
    let Some((cluster, point)) = archive.to_restore(point, is_alone).await?.zip(point) else {
        return Ok(None);
    };
    let meter = match store.on_progress() {
        Some(_) => Meter::new("Reading the archive", Output::Page, now()),
        None => Meter::new("restoring the archive", Output::Log, now()),
    };
    let mut sink = JsSink { store: SendWrapper::new(store), meter };
    let Rebuilt { compact_revision, unversioned, .. } =
        archive.rebuild(&cluster, point, &mut sink).await?;
    let (leases, auth) = (unversioned.leases, unversioned.auth);
    sink.add_part(&Metadata { compact_revision, leases, auth }.into_part())?;
    Ok(Some(restored_token(&cluster)))
}
