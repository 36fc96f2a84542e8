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

use api::follow::FollowRequest;
use api::history::HistoryRow;
use api::kv::KeyValue;
use api::{Code, Error, Message as _, Result};
use backup::Metadata;
use mvcc::Revision;
use mvcc::history::{decode_row_key, history_row};

use super::batcher::{Batcher, ChangeBatch};
use super::compare::{Comparer, key_differs};
use super::load::{Loaded, load};
use super::local::{self, Local, Version};
use super::saved_keys;
use super::source::Source;
use super::status::Status;
use super::users::Users;
use crate::USER_LOG;
use crate::member::Member;

/// The first sub-revision of synthesized tombstones. It sorts after all real changes.
const FIRST_TOMBSTONE_SUB: u32 = 1 << 30;

/// The number of new leases in one request, which then has at most 2 MB of them.
const LEASES_PER_REQUEST: usize = 100_000;

/// The parts that an import uses.
pub(super) struct Importer<'a> {
    pub(super) source: &'a Source,
    pub(super) member: &'a Member,
    pub(super) status: &'a Status,
    pub(super) comparer: &'a Comparer,
    pub(super) users: &'a Users,
}

impl Importer<'_> {
    /// Brings this cluster to the state of a backup. The followed cluster has reached `newest`.
    pub(super) async fn import_backup(&self, cluster: u64, newest: i64) -> Result<()> {
        let Local { revision, leases, compact_revision: compacted, .. } =
            local::state(self.member).await?;
        let compacted = self.source.first_readable(compacted.max(1), newest).await?;
        // A replica that has data goes on serving it until its disk has space for the backup.
        let has_data = self.member.reached() > 1;
        let no_spool = if has_data { Code::ResourceExhausted } else { Code::FailedPrecondition };
        let loaded = load(self.source, self.status, no_spool).await?;
        let Metadata { compact_revision, leases: mut granted, auth } = loaded.metadata.clone();
        let last = loaded.revision;
        // An older state of the followed cluster does not fit to what earlier imports have left.
        if revision > 1 && (last < revision || compact_revision.max(1) < compacted) {
            self.source.fail_over();
            return Err(Error::Unavailable(format!(
                "kvorum: the backup is from a member that lags: it is at revision {last}, and its \
                 cluster at {newest}"
            )));
        }
        let mut tombstones = match revision > 1 {
            true => self.reconcile_keys(&loaded, revision, compact_revision).await?,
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
        self.comparer.begin_import(loaded.bumped_to > 0);
        // End the watches even if no row follows: they may miss changes that were compacted.
        let empty = ChangeBatch { rows: Vec::new(), more: false, before: 0 };
        local::propose(self.member, request(empty)).await?;
        let mut batcher = Batcher::default();
        let mut pass = loaded.pass(self.status, "importing its data");
        while let Some(rows) = pass.next().await? {
            for row in rows {
                let at = decode_row_key(&row.key)
                    .map_err(|error| Error::Invalid(format!("kvorum: {}", error.0)))?;
                if at.main > revision + 1 {
                    // Add the tombstones before any later row: their revision is `revision + 1`.
                    tombstones.drain(..).for_each(|(at, row)| batcher.add(at, row));
                }
                if at.main > revision {
                    self.followed(row).into_iter().for_each(|row| batcher.add(at, row));
                }
                while let Some(batch) = batcher.next_batch(false) {
                    local::propose(self.member, request(batch)).await?;
                }
            }
        }
        drop((pass, loaded));
        tombstones.into_iter().for_each(|(at, row)| batcher.add(at, row));
        while let Some(batch) = batcher.next_batch(true) {
            local::propose(self.member, request(batch)).await?;
        }
        let live: BTreeSet<i64> = granted.iter().map(|lease| lease.id).collect();
        let ended = leases.iter().map(|lease| lease.id).filter(|id| !live.contains(id)).collect();
        while granted.len() > LEASES_PER_REQUEST {
            let granted = granted.split_off(granted.len() - LEASES_PER_REQUEST);
            let leases = FollowRequest { cluster, granted, incomplete: true, ..<_>::default() };
            local::propose(self.member, leases).await?;
        }
        let auth_revision = auth.revision;
        let complete = FollowRequest {
            cluster,
            revision: last,
            compact_revision,
            granted,
            ended,
            auth: Some(auth),
            ..<_>::default()
        };
        local::propose(self.member, complete).await?;
        self.users.record_import(auth_revision);
        self.comparer.end_import();
        tracing::info!(target: USER_LOG, "following cluster {cluster:x} from revision {last}");
        Ok(())
    }

    /// The row, if its key is followed.
    fn followed(&self, row: HistoryRow) -> Option<HistoryRow> {
        let prefix = &self.source.settings.prefix;
        if prefix.is_empty() {
            return Some(row);
        }
        // Copy the row, because a few rows would keep the pages of all others in memory.
        let is_followed = KeyValue::decode(row.value.clone()).ok()?.key.starts_with(prefix);
        is_followed
            .then(|| HistoryRow { key: row.key.to_vec().into(), value: row.value.to_vec().into() })
    }

    /// Synthesizes tombstones for local keys whose deletion the followed cluster has compacted, and
    /// saves those keys, with all that it has changed in that gap. Fails if a key that has not
    /// changed there since the local `revision` is different here: that cluster may have been
    /// restored since the replicator has last checked it.
    async fn reconcile_keys(
        &self,
        loaded: &Loaded,
        revision: i64,
        compact_revision: i64,
    ) -> Result<Vec<(Revision, HistoryRow)>> {
        // The backup has the keys at the local revision, unless that one is compacted.
        let nearest = revision.max(compact_revision);
        let mut theirs = BTreeMap::new();
        let mut pass = loaded.pass(self.status, "looking for deletions");
        while let Some(rows) = pass.next().await? {
            theirs.extend(rows.into_iter().filter_map(|row| {
                let at = decode_row_key(&row.key).ok().filter(|at| at.main <= nearest)?;
                let (key, version) = Version::of(&self.followed(row)?);
                Some((key, (at.main, version)))
            }));
        }
        let mut ours = local::keys(self.member).await?;
        // A restore there may have lost our value of any key that has changed since, whatever its
        // version is now.
        let mut replaced = BTreeMap::new();
        for (key, (changed_at, theirs)) in theirs {
            let own = ours.remove(&key);
            if own != theirs && changed_at <= revision {
                return Err(self.comparer.stop_serving(revision, &key_differs(&key)).await);
            }
            if let Some(own) = own.filter(|own| Some(*own) != theirs) {
                replaced.insert(key, own);
            }
        }
        // The remaining keys were deleted in a compacted gap, unless a restore has lost them.
        let has_gap = nearest > revision;
        let was_restored = loaded.bumped_to > revision && self.member.reached() > 0;
        let missing = ours.keys().find(|key| key.starts_with(&self.source.settings.prefix));
        if let Some(key) = missing.filter(|_| was_restored || !has_gap) {
            return Err(self.comparer.stop_serving(revision, &key_differs(key)).await);
        }
        let mut lost = replaced;
        lost.extend(ours.iter().map(|(key, version)| (key.clone(), *version)));
        if !has_gap || lost.is_empty() {
            return Ok(Vec::new());
        }
        saved_keys::save(self.source.settings.saved_files.as_deref(), self.member, &lost).await?;
        let main = revision + 1;
        let deletion = |(sub, key)| {
            let row = KeyValue { key, mod_revision: main, ..KeyValue::default() };
            let at = Revision { main, sub };
            (at, history_row(at, &row))
        };
        Ok((FIRST_TOMBSTONE_SUB..).zip(ours.into_keys()).map(deletion).collect())
    }
}
