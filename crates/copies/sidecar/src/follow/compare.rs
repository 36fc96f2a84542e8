//! Compares a replica with the cluster that it follows, and stops it from serving if they differ.
//!
//! A full comparison reads all data on both sides, so it runs only after an import, before a
//! cutover, and on command. After each interruption of the replicator, a cheaper one checks that
//! the followed cluster was not restored from a backup meanwhile.

use std::collections::BTreeSet;
use std::convert::Infallible;
use std::fmt;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use api::follow::{FollowRequest, OutOfBand, VerifyResponse};
use api::kv::{KeyValue, RangeRequest, RangeResponse};
use api::maintenance::{HashKvRequest, HashKvResponse};
use api::{Bytes, Code, Error, Result, prefix_range};
use tokio::sync::Notify;

use super::load::load_backup;
use super::local;
use super::source::Source;
use super::status::Status;
use crate::USER_LOG;
use crate::member::Member;
use crate::runtime::sleep;

/// The attempts of a comparison, which a compaction or a lagging member can spoil.
const TRIES: u32 = 3;
const RETRY_DELAY: Duration = Duration::from_secs(1);
const HASH_TIMEOUT: Duration = Duration::from_secs(10 * 60);
const PAGE_KEYS: i64 = 5000;
/// The number of recently changed keys whose values are compared, if no hash is.
const SAMPLE_KEYS: usize = 16;

/// The result of a comparison.
pub(super) enum Comparison {
    Equal { revision: i64, method: Method },
    Different { revision: i64, reason: String },
    NotCompared(Error),
}

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Method {
    Hash,
    Keys,
}

impl fmt::Display for Comparison {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Equal { revision, method: Method::Hash } => {
                write!(f, "equal at revision {revision} by HashKV")
            }
            Self::Equal { revision, method: Method::Keys } => {
                write!(f, "equal at revision {revision} by keys and their revisions")
            }
            Self::Different { revision, reason } => {
                write!(f, "differs at revision {revision}: {reason}")
            }
            Self::NotCompared(error) => {
                write!(f, "not compared: {}", error.text().trim_start_matches("kvorum: "))
            }
        }
    }
}

/// Runs the comparisons, and records their results.
pub(super) struct Comparer {
    source: Arc<Source>,
    member: Arc<Member>,
    status: Arc<Status>,
    /// Starts a comparison, after an import.
    wanted: Notify,
    /// Whether the followed cluster is known to hash a row that no replica has.
    has_bump: AtomicBool,
}

impl Comparer {
    pub(super) fn new(source: Arc<Source>, member: Arc<Member>, status: Arc<Status>) -> Self {
        Self { source, member, status, wanted: Notify::new(), has_bump: <_>::default() }
    }

    /// Answers `follow verify`.
    pub(super) async fn verify(&self) -> VerifyResponse {
        let comparison = self.compare().await;
        let is_equal = match comparison {
            Comparison::Equal { .. } => Some(true),
            Comparison::Different { .. } => Some(false),
            Comparison::NotCompared(_) => None,
        };
        let text = match self.member.state().differs_at {
            0 => comparison.to_string(),
            _ => format!("{comparison}. {}", self.status.advice()),
        };
        VerifyResponse { is_equal, text, ..<_>::default() }
    }

    /// Forgets the last result, because a backup is about to be imported.
    pub(super) fn begin_import(&self, has_bump: bool) {
        self.has_bump.store(has_bump, Ordering::Relaxed);
        self.status.update(|report| report.comparison = "not compared".into());
    }

    /// Starts a comparison in [`compare_after_imports`](Self::compare_after_imports).
    pub(super) fn end_import(&self) {
        self.wanted.notify_one();
    }

    pub(super) async fn compare_after_imports(&self) -> Infallible {
        loop {
            self.wanted.notified().await;
            let comparison = self.compare().await;
            tracing::info!(target: USER_LOG, "comparison with the followed cluster: {comparison}");
        }
    }

    /// Compares all data. The replica stops serving if it differs, and serves again if it is equal.
    pub(super) async fn compare(&self) -> Comparison {
        let differed = self.member.state().differs_at != 0;
        let mut result = self.compare_with_retries().await;
        match &result {
            Comparison::Different { revision, reason } => {
                self.stop_serving(*revision, reason).await;
            }
            Comparison::Equal { .. } if differed => {
                let equal = OutOfBand { differs_at: Some(0), ..<_>::default() };
                if let Err(error) =
                    local::propose_out_of_band(&self.member, equal, <_>::default()).await
                {
                    result = Comparison::NotCompared(error);
                }
            }
            _ => {}
        }
        self.status.update(|report| report.comparison = result.to_string());
        result
    }

    /// Repeats a comparison that fails, or finds a difference for the first time: etcd's hash of an
    /// empty store depends on how far a compaction has got.
    async fn compare_with_retries(&self) -> Comparison {
        let mut result = self.compare_once().await.unwrap_or_else(Comparison::NotCompared);
        for _ in 1..TRIES {
            if matches!(result, Comparison::Equal { .. }) || self.status.is_source_down() {
                break;
            }
            sleep(RETRY_DELAY).await;
            match (self.compare_once().await, &result) {
                (Ok(confirmed), Comparison::Different { .. }) => return confirmed,
                (Err(_), Comparison::Different { .. }) => {}
                (next, _) => result = next.unwrap_or_else(Comparison::NotCompared),
            }
        }
        result
    }

    async fn compare_once(&self) -> Result<Comparison> {
        let state = self.member.state();
        let revision = state.reached;
        if revision == 0 {
            return Err(Error::Unavailable("the replica is still importing the data".into()));
        }
        let different = |reason| Ok(Comparison::Different { revision, reason });
        let newest = self.source.newest().await?;
        if newest < revision {
            return different(format!("the followed cluster has gone back to revision {newest}"));
        }
        let has_all_keys = self.source.settings.prefix.is_empty();
        let has_hash = || has_all_keys && !self.has_bump.load(Ordering::Relaxed);
        if has_hash()
            && let Some((ours, theirs)) = self.hashes(revision, newest).await?
        {
            if ours == theirs {
                return Ok(Comparison::Equal { revision, method: Method::Hash });
            }
            // Only a backup shows whether a bumped revision is the cause.
            let has_bump = load_backup(&self.source, &self.status).await?.bumped_to > 0;
            self.has_bump.store(has_bump, Ordering::Relaxed);
            if has_hash() {
                return different(format!("HashKV is {ours} here, and {theirs} there"));
            }
        }
        match self.compare_keys(revision).await? {
            Some(reason) => different(reason),
            None if has_hash() && state.differs_at != 0 => Err(Error::Unavailable(
                "the keys are equal, but the histories cannot be compared by HashKV".into(),
            )),
            None => Ok(Comparison::Equal { revision, method: Method::Keys }),
        }
    }

    /// The hashes of the replica and of the followed cluster at `revision`; `None` if there are
    /// none with the same compact revision.
    async fn hashes(&self, revision: i64, newest: i64) -> Result<Option<(u32, u32)>> {
        // At the compact revision, etcd refuses a hash, or returns one from before the compaction.
        // It still computes the hash of its newest revision, which 0 stands for.
        for requested in [revision].into_iter().chain((revision == newest).then_some(0)) {
            let theirs = match self.source.hash(requested, HASH_TIMEOUT).await {
                Err(Error::Compacted) => continue,
                // The JSON gateways of etcd 3.4 and 3.5 lack this call.
                Err(error) if matches!(error.code(), Code::Unimplemented | Code::NotFound) => break,
                theirs => theirs?,
            };
            if requested == 0 && theirs.header.revision != revision {
                break;
            }
            let compact_revision = theirs.compact_revision.max(0);
            let compacted = local::state(&self.member).await?.compact_revision.max(0);
            if compact_revision > compacted && self.member.state().differs_at == 0 {
                let compaction = FollowRequest { compact_revision, ..<_>::default() };
                local::propose_out_of_band(&self.member, <_>::default(), compaction).await?;
            } else if compact_revision != compacted {
                continue;
            }
            let ours: HashKvResponse = self.member.call(HashKvRequest { revision }).await?;
            if ours.compact_revision.max(0) == compact_revision {
                return Ok(Some((ours.hash, theirs.hash)));
            }
        }
        Ok(None)
    }

    /// Compares the followed keys and their revisions, and the values of those that changed last.
    /// Returns the first difference.
    async fn compare_keys(&self, revision: i64) -> Result<Option<String>> {
        let mut range =
            RangeRequest { limit: PAGE_KEYS, keys_only: true, ..self.all_keys(revision) };
        let mut latest = BTreeSet::new();
        loop {
            let (ours, theirs) = self.read_both(&range).await?;
            let revisions =
                |pair: &KeyValue| (pair.create_revision, pair.mod_revision, pair.version);
            for (ours, theirs) in ours.kvs.iter().zip(&theirs.kvs) {
                if ours.key != theirs.key || revisions(ours) != revisions(theirs) {
                    return Ok(Some(key_differs((&ours.key).min(&theirs.key))));
                }
                latest.insert((ours.mod_revision, ours.key.clone()));
                if latest.len() > SAMPLE_KEYS {
                    latest.pop_first();
                }
            }
            if let Some(extra) = ours.kvs.get(theirs.kvs.len()).or(theirs.kvs.get(ours.kvs.len())) {
                return Ok(Some(key_differs(&extra.key)));
            }
            let page = RangeResponse { more: ours.more || theirs.more, ..ours };
            let Some(next) = api::paging::next_page(range, &page) else { break };
            range = next;
        }
        self.compare_values(latest.into_iter().map(|(_, key)| key).collect(), revision).await
    }

    async fn compare_values(&self, keys: Vec<Bytes>, revision: i64) -> Result<Option<String>> {
        for key in keys.into_iter().take(SAMPLE_KEYS) {
            let read = RangeRequest { key, revision, ..<_>::default() };
            let (ours, theirs) = self.read_both(&read).await?;
            if ours.kvs != theirs.kvs {
                return Ok(Some(key_differs(&read.key)));
            }
        }
        Ok(None)
    }

    fn all_keys(&self, revision: i64) -> RangeRequest {
        let (key, range_end) = prefix_range(&self.source.settings.prefix);
        RangeRequest { key, range_end, revision, ..<_>::default() }
    }

    async fn read_both(&self, range: &RangeRequest) -> Result<(RangeResponse, RangeResponse)> {
        let ours = self.member.call(RangeRequest { serializable: true, ..range.clone() });
        tokio::try_join!(ours, self.source.call(range.clone()))
    }

    /// Whether the replicator can go on after `revision`: false if the followed cluster has
    /// compacted it. Fails if that cluster has another history now.
    pub(super) async fn can_resume(&self, revision: i64) -> Result<bool> {
        let difference = match self.source.settings.prefix.is_empty() {
            true => self.compare_last_changes(revision).await,
            // The last changes of a prefix may be older than the backup that was restored.
            false => self.compare_keys(revision).await,
        };
        match difference {
            Ok(None) => Ok(true),
            Ok(Some(reason)) => Err(self.stop_serving(revision, &reason).await),
            Err(Error::Compacted) => Ok(false),
            Err(error) => Err(error),
        }
    }

    async fn compare_last_changes(&self, revision: i64) -> Result<Option<String>> {
        let count = RangeRequest { count_only: true, ..self.all_keys(revision) };
        let (ours, theirs) = self.read_both(&count).await?;
        if ours.count != theirs.count {
            return Ok(Some(format!(
                "there are {} keys here, and {} there",
                ours.count, theirs.count
            )));
        }
        let keys =
            local::changed_keys(&self.member, revision + 1 - SAMPLE_KEYS as i64, revision).await?;
        self.compare_values(keys, revision).await
    }

    /// Records a difference in the replicated state. Returns the error for the caller.
    pub(super) async fn stop_serving(&self, revision: i64, reason: &str) -> Error {
        let text = format!(
            "the history of cluster {:x} at {} is not the one that was followed here, at revision \
             {revision}: {reason}. Was it restored from a backup? {}",
            self.member.state().followed,
            self.source.settings.urls,
            self.status.advice()
        );
        tracing::error!("{text}");
        let differs = OutOfBand { differs_at: Some(revision), ..<_>::default() };
        // If this fails, a later comparison finds the difference again.
        let _ = local::propose_out_of_band(&self.member, differs, <_>::default()).await;
        self.status.update(|_| {});
        Error::Unavailable(text)
    }
}

pub(super) fn key_differs(key: &Bytes) -> String {
    format!("the key {:?} differs", String::from_utf8_lossy(key))
}
