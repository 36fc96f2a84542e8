//! Takes over the data of the followed cluster from a backup.
//!
//! ```text
//!  followed  … compacted up to 90 │ 90 … 120      its backup
//!  this one  … 70                                 what it has followed
//!                 └ 71 ─────────────────── 120    first deletions of keys that are gone since 70,
//!                                                 then what the backup has after 70
//! ```
//!
//! Until all of it is here, this cluster serves no reads.

use std::collections::BTreeSet;

use api::follow::FollowRequest;
use api::history::HistoryRow;
use api::kv::KeyValue;
use api::{Error, Message as _, Result};
use mvcc::Revision;
use mvcc::history::{history_row, read_key};

use super::load::Loaded;
use super::local::Local;
use super::parts::{ChangeBatch, Parts};
use super::replica::Replica;
use crate::USER_LOG;

/// The position, in its revision, of the first deletion that this server adds: behind all real
/// ones.
const ADDED: u32 = 1 << 30;

impl Replica {
    /// Brings this cluster to the state of a backup.
    pub(super) async fn take_over(&self, cluster: u64) -> Result<()> {
        let Loaded { rows, compact_revision: compacted, leases: granted, auth } =
            self.source.load().await?;
        let Local { revision, leases, .. } = self.local().await?;
        let mut gone = match compacted > revision {
            true => self.gone(&rows, compacted).await?,
            false => Vec::new(),
        };
        tracing::info!(target: USER_LOG, "taking over the data of cluster {cluster:x}");
        let part = |ChangeBatch { rows, more, before }| FollowRequest {
            cluster,
            rows,
            more,
            before,
            compact_revision: compacted,
            incomplete: true,
            ..<_>::default()
        };
        let (mut parts, mut newest) = (Parts::default(), revision);
        for row in rows {
            let at =
                read_key(&row.key).map_err(|why| Error::Invalid(format!("kvorum: {}", why.0)))?;
            newest = at.main.max(newest);
            if at.main > revision + 1 {
                // The deletions belong to the first revision that is missing here.
                gone.drain(..).for_each(|(at, row)| parts.add(at, row));
            }
            if at.main > revision && self.follows(&row) {
                parts.add(at, row);
            }
            while let Some(taken) = parts.take(false) {
                self.send(part(taken)).await?;
            }
        }
        gone.into_iter().for_each(|(at, row)| parts.add(at, row));
        while let Some(taken) = parts.take(true) {
            self.send(part(taken)).await?;
        }
        let kept: BTreeSet<i64> = granted.iter().map(|lease| lease.id).collect();
        let ended = leases.iter().map(|lease| lease.id).filter(|id| !kept.contains(id)).collect();
        let revision = newest.max(compacted);
        self.send(FollowRequest {
            cluster,
            revision,
            compact_revision: compacted,
            granted,
            ended,
            auth: Some(auth),
            ..<_>::default()
        })
        .await?;
        tracing::info!(target: USER_LOG, "following cluster {cluster:x} from revision {revision}");
        Ok(())
    }

    /// Whether a change is of a key that is followed.
    fn follows(&self, row: &HistoryRow) -> bool {
        let prefix = &self.source.settings.prefix;
        let key = || KeyValue::decode(row.value.clone()).unwrap_or_default().key;
        prefix.is_empty() || key().starts_with(prefix)
    }

    /// Deletions of the keys that exist here and were deleted in the part of history that the
    /// followed cluster has compacted.
    async fn gone(
        &self,
        rows: &[HistoryRow],
        compacted: i64,
    ) -> Result<Vec<(Revision, HistoryRow)>> {
        let (mut keys, revision) = self.keys().await?;
        for row in rows {
            if read_key(&row.key).is_ok_and(|at| at.main > compacted) {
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
        Ok((ADDED..).zip(keys).map(deletion).collect())
    }
}
