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

use std::collections::{BTreeMap, BTreeSet};
use std::sync::atomic::Ordering;

use api::follow::FollowRequest;
use api::history::HistoryRow;
use api::kv::KeyValue;
use api::{Error, Message as _, Result};
use mvcc::Revision;
use mvcc::history::{decode_row_key, history_row};

use super::batcher::{Batcher, ChangeBatch};
use super::compare::key_differs;
use super::load::Loaded;
use super::local::{Local, Version};
use super::replica::Replica;
use crate::USER_LOG;

/// The first sub-revision of synthesized tombstones. It sorts after all real changes.
const FIRST_TOMBSTONE_SUB: u32 = 1 << 30;

impl Replica {
    /// Brings this cluster to the state of a backup. The followed cluster has reached `newest`.
    pub(super) async fn import_backup(&self, cluster: u64, newest: i64) -> Result<()> {
        let Local { revision, leases, compact_revision: compacted, .. } = self.local().await?;
        let compacted = self.source.first_readable(compacted.max(1), newest).await?;
        let Loaded { rows, revision: last, compact_revision, leases: granted, auth, has_bump } =
            self.source.load().await?;
        // An older state of the followed cluster does not fit to what earlier imports have left.
        if revision > 1 && (last < revision || compact_revision.max(1) < compacted) {
            self.source.fail_over();
            return Err(Error::Unavailable(format!(
                "kvorum: the backup is from a member that lags: it is at revision {last}, and its \
                 cluster at {newest}"
            )));
        }
        let mut tombstones = match compact_revision > revision && revision > 1 {
            true => self.missing_tombstones(&rows, revision, compact_revision).await?,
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
        self.has_bump.store(has_bump, Ordering::Relaxed);
        self.update_status(|status| status.comparison = "not compared".into());
        // End the watches even if no row follows: they may miss changes that were compacted.
        self.propose(request(ChangeBatch { rows: Vec::new(), more: false, before: 0 })).await?;
        let mut batcher = Batcher::default();
        for row in rows {
            let at = decode_row_key(&row.key)
                .map_err(|error| Error::Invalid(format!("kvorum: {}", error.0)))?;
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
        let auth_revision = auth.revision;
        self.propose(FollowRequest {
            cluster,
            revision: last,
            compact_revision,
            granted,
            ended,
            auth: Some(auth),
            ..<_>::default()
        })
        .await?;
        self.imported_users(auth_revision);
        self.comparison_wanted.notify_one();
        tracing::info!(target: USER_LOG, "following cluster {cluster:x} from revision {last}");
        Ok(())
    }

    fn is_followed(&self, row: &HistoryRow) -> bool {
        let prefix = &self.source.settings.prefix;
        let key = || KeyValue::decode(row.value.clone()).unwrap_or_default().key;
        prefix.is_empty() || key().starts_with(prefix)
    }

    /// Synthesizes tombstones for local keys whose deletion the followed cluster has compacted.
    /// Fails if a key that has not changed there since the local `revision` is different here.
    async fn missing_tombstones(
        &self,
        rows: &[HistoryRow],
        revision: i64,
        compact_revision: i64,
    ) -> Result<Vec<(Revision, HistoryRow)>> {
        let is_compacted = |row: &&HistoryRow| {
            decode_row_key(&row.key).is_ok_and(|at| at.main <= compact_revision)
        };
        let rows = rows.iter().take_while(is_compacted).filter(|row| self.is_followed(row));
        let theirs: BTreeMap<_, _> = rows.map(Version::of).collect();
        let mut ours = self.keys().await?;
        for (key, theirs) in theirs {
            let ours = ours.remove(&key);
            if theirs.is_some_and(|theirs| theirs.revision <= revision) && ours != theirs {
                return Err(self.stop_serving(revision, &key_differs(&key)).await);
            }
        }
        let main = revision + 1;
        let deletion = |(sub, key)| {
            let row = KeyValue { key, mod_revision: main, ..KeyValue::default() };
            let at = Revision { main, sub };
            (at, history_row(at, &row))
        };
        Ok((FIRST_TOMBSTONE_SUB..).zip(ours.into_keys()).map(deletion).collect())
    }
}
