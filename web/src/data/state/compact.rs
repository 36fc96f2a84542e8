//! Compacts the history of the cluster.

use api::Error;
use api::kv::{CompactionRequest, RangeRequest};
use api::session::Request;
use leptos::prelude::*;

use crate::data::rules::compact;
use crate::page::state::alarms::Alarms;
use crate::page::state::connection::Connection;
use crate::shared::rules::progress::Progress;

/// A compaction at the newest revision. Copies share the same state.
#[derive(Clone, Copy)]
pub(crate) struct Compact {
    connection: Connection,
    alarms: Alarms,
    pub(crate) progress: RwSignal<Progress>,
}

impl Compact {
    pub(crate) fn new(connection: Connection, alarms: Alarms) -> Self {
        Self { connection, alarms, progress: RwSignal::default() }
    }

    pub(crate) fn start(self) {
        if !self.progress.read_untracked().is_busy() {
            self.progress.set(Progress::Busy("Compacting…".into()));
            self.connection.spawn(async move { drop(self.progress.try_set(self.run().await)) });
        }
    }

    async fn run(self) -> Progress {
        // Read an arbitrary key, only to get the newest revision from the response header.
        let probe = RangeRequest { key: [0].as_slice().into(), ..RangeRequest::default() };
        let revision = match self.connection.request(&Request::Range(probe)).await.result {
            Ok(newest) => newest.header().revision,
            Err(error) => return Progress::Failed(format!("Compact: {}", error.text())),
        };
        let mut result = self.compact(revision).await;
        if compact::is_unknown(result.as_ref().copied()) {
            result = self.compact(revision).await;
        }
        self.alarms.refresh().await;
        compact::outcome(revision, result.as_ref().copied())
    }

    /// Compacts, and waits until the member that answers has removed the old versions, as
    /// `etcdctl compact --physical` does.
    async fn compact(self, revision: i64) -> Result<(), Error> {
        let request = CompactionRequest { revision, physical: true };
        self.connection.request(&Request::Compact(request)).await.result.map(drop)
    }
}
