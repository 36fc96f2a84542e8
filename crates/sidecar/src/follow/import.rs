//! Imports a backup of the followed cluster: at the start, and after falling behind a compaction.
//!
//! ```text
//!  followed  … compacted up to 90 │ 90 … 120      its backup
//!  replica   … 70                                 replicated so far
//!                 └ 71 ─────────────────── 120    first tombstones for keys deleted since 70,
//!                                                 then the backup's rows after 70
//! ```
//!
//! This cluster serves no reads until the import is complete.

use std::collections::BTreeSet;

use api::follow::FollowRequest;
use api::history::HistoryRow;
use api::kv::KeyValue;
use api::{Error, Message as _, Result};
use mvcc::Revision;
use mvcc::history::{decode_row_key, history_row};

use super::batcher::{Batcher, ChangeBatch};
use super::load::Loaded;
use super::local::Local;
use super::replica::Replica;
use crate::USER_LOG;

/// The first sub-revision of synthesized tombstones. It sorts after all real changes.
const FIRST_TOMBSTONE_SUB: u32 = 1 << 30;

impl Replica {
    /// Brings this cluster to the state of a backup.
    pub(super) async fn import_backup(&self, cluster: u64) -> Result<()> {
        let Loaded { rows, compact_revision, leases: granted, auth } = self.source.load().await?;
        let Local { revision, leases, .. } = self.local().await?;
        let mut tombstones = match compact_revision > revision {
            true => self.missing_tombstones(&rows, compact_revision).await?,
            false => Vec::new(),
        };
        tracing::info!(target: USER_LOG, "importing the data of cluster {cluster:x}");
        let request = |ChangeBatch { rows, more, before }| FollowRequest {
            cluster,
            rows,
            more,
            before,
            compact_revision,
            incomplete: true,
            ..<_>::default()
        };
        let (mut batcher, mut newest) = (Batcher::default(), revision);
        for row in rows {
            let at = decode_row_key(&row.key)
                .map_err(|error| Error::Invalid(format!("kvorum: {}", error.0)))?;
            newest = at.main.max(newest);
            if at.main > revision + 1 {
                // Add the tombstones before any later row: their revision is `revision + 1`.
                tombstones.drain(..).for_each(|(at, row)| batcher.add(at, row));
            }
            if at.main > revision && self.is_followed(&row) {
                batcher.add(at, row);
            }
            while let Some(batch) = batcher.next_batch(false) {
                self.propose(request(batch)).await?;
            }
        }
        tombstones.into_iter().for_each(|(at, row)| batcher.add(at, row));
        while let Some(batch) = batcher.next_batch(true) {
            self.propose(request(batch)).await?;
        }
        let live: BTreeSet<i64> = granted.iter().map(|lease| lease.id).collect();
        let ended = leases.iter().map(|lease| lease.id).filter(|id| !live.contains(id)).collect();
        let revision = newest.max(compact_revision);
        self.propose(FollowRequest {
            cluster,
            revision,
            compact_revision,
            granted,
            ended,
            auth: Some(auth),
            ..<_>::default()
        })
        .await?;
        tracing::info!(target: USER_LOG, "following cluster {cluster:x} from revision {revision}");
        Ok(())
    }

    fn is_followed(&self, row: &HistoryRow) -> bool {
        let prefix = &self.source.settings.prefix;
        let key = || KeyValue::decode(row.value.clone()).unwrap_or_default().key;
        prefix.is_empty() || key().starts_with(prefix)
    }

    /// Synthesizes tombstones for local keys whose deletion the followed cluster has compacted.
    async fn missing_tombstones(
        &self,
        rows: &[HistoryRow],
        compact_revision: i64,
    ) -> Result<Vec<(Revision, HistoryRow)>> {
        let (mut keys, revision) = self.keys().await?;
        for row in rows {
            if decode_row_key(&row.key).is_ok_and(|at| at.main > compact_revision) {
                break;
            }
            if let Ok(pair) = KeyValue::decode(row.value.clone()) {
                keys.remove(&pair.key);
            }
        }
        let main = revision + 1;
        let deletion = |(sub, key)| {
            let row = KeyValue { key, mod_revision: main, ..KeyValue::default() };
            let at = Revision { main, sub };
            (at, history_row(at, &row))
        };
        Ok((FIRST_TOMBSTONE_SUB..).zip(keys).map(deletion).collect())
    }
}
