//! Passes the history of an archive to the host, part by part.

use std::time::Duration;

use anyhow::{Result, anyhow};
use api::Message as _;
use api::history::{HistoryPartResponse, HistoryRow};
use api::sidecar::restored_token;
use async_trait::async_trait;
use backup::Metadata;
use js_sys::{Date, Function, Promise};
use send_wrapper::SendWrapper;
use sidecar::archive::{Archive, Rebuilt, RestorePoint, Sink, Users};
use units::progress::{Amount, Meter, Output};
use wasm_bindgen::prelude::*;
use wasm_bindgen_futures::JsFuture;

use crate::spool::message;

#[wasm_bindgen]
extern "C" {
    /// The receiver of a history, such as `Restore` of the node's module.
    pub type Store;

    /// Discards all parts that were added.
    #[wasm_bindgen(method, catch)]
    fn restart(this: &Store) -> Result<(), JsValue>;

    /// Adds an encoded `HistoryPartResponse`. Only the last one has more than rows. A store that
    /// writes in steps returns a promise, and gets the next part after that.
    #[wasm_bindgen(method, catch)]
    fn add(this: &Store, part: &[u8]) -> Result<JsValue, JsValue>;

    /// A function that shows a line of progress. Without one, progress is logged.
    #[wasm_bindgen(method, getter, js_name = onProgress)]
    fn on_progress(this: &Store) -> Option<Function>;
}

struct JsSink {
    store: SendWrapper<Store>,
    meter: Meter,
    /// The promise for the part that the store is writing.
    writing: Option<SendWrapper<Promise>>,
}

impl JsSink {
    fn new(store: Store) -> Self {
        let meter = match store.on_progress() {
            Some(_) => Meter::new("Reading the archive", Output::Page, now()),
            None => Meter::new("restoring the archive", Output::Log, now()),
        };
        Self { store: SendWrapper::new(store), meter, writing: None }
    }

    fn add_part(&mut self, part: &HistoryPartResponse) -> Result<()> {
        let added = self.store.add(&part.encode_to_vec());
        let added = added.map_err(|thrown| anyhow!(message(thrown)))?;
        self.writing = added.dyn_into::<Promise>().ok().map(SendWrapper::new);
        Ok(())
    }

    async fn finish(
        mut self,
        Rebuilt { compact_revision, unversioned, .. }: Rebuilt,
    ) -> Result<()> {
        let (leases, auth) = (unversioned.leases, unversioned.auth);
        self.add_part(&Metadata { compact_revision, leases, auth }.into_part())?;
        self.drain().await
    }
}

#[async_trait]
impl Sink for JsSink {
    fn restart(&mut self) -> Result<()> {
        self.store.restart().map_err(|thrown| anyhow!(message(thrown)))
    }

    fn add(&mut self, rows: Vec<HistoryRow>) -> Result<()> {
        self.add_part(&HistoryPartResponse { rows, ..<_>::default() })
    }

    async fn drain(&mut self) -> Result<()> {
        let Some(writing) = self.writing.take() else { return Ok(()) };
        SendWrapper::new(async move {
            let written = JsFuture::from(writing.take()).await;
            written.map(drop).map_err(|thrown| anyhow!(message(thrown)))
        })
        .await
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
    point: RestorePoint,
    users: Users,
    waits_since_ms: Option<u64>,
    store: Store,
) -> Result<Option<String>> {
    let Some(cluster) = archive.to_restore(point, waits_since_ms).await? else { return Ok(None) };
    let mut sink = JsSink::new(store);
    let rebuilt = archive.rebuild(&cluster, point, users, &mut sink).await?;
    sink.finish(rebuilt).await?;
    Ok(Some(restored_token(&cluster)))
}

/// Restores a store on Cloudflare. Returns false if its archive is empty.
pub(crate) async fn restore_store(
    archive: &Archive,
    point: RestorePoint,
    during_ms: Option<u64>,
    users: Users,
    store: Store,
) -> Result<bool> {
    let mut sink = JsSink::new(store);
    match archive.rebuild_store(point, during_ms, users, &mut sink).await? {
        Some(rebuilt) => sink.finish(rebuilt).await.map(|()| true),
        None => Ok(false),
    }
}
