//! The feed of a read replica: this cluster's leader watches the cluster that it follows, and
//! proposes each change to its own raft log.

use std::convert::Infallible;
use std::pin::pin;
use std::time::Duration;

use api::follow::FollowRequest;
use api::kv::{RangeRequest, RangeResponse};
use api::watch::{WatchCreateRequest, WatchResponse};
use api::{Bytes, Code, Error, prefix_range};
use futures_util::FutureExt as _;

use super::batcher::{Batcher, ChangeBatch};
use super::local::Local;
use super::replica::Replica;
use super::source::{Answers, Settings};
use crate::runtime::sleep;

const RETRY_DELAY: Duration = Duration::from_millis(500);
/// The additional delay before a retry if this cluster ran out of space.
const NO_SPACE_DELAY: Duration = Duration::from_secs(5 * 60);
/// How often a progress request is sent on a watch of a prefix.
const PROGRESS_INTERVAL: Duration = Duration::from_millis(100);
/// How often the feed polls for leases, compactions and whether authentication is enabled.
const POLL_INTERVAL: Duration = Duration::from_secs(5);
/// A watch counts as broken if it stays silent for this long although there are changes.
const STALL_TIMEOUT: Duration = Duration::from_secs(10);

/// A watch of the followed cluster.
type Watch = Box<dyn Answers<WatchResponse>>;

/// The followed cluster has compacted changes that were not replicated yet.
struct Gap;

impl Replica {
    /// Runs the feed whenever this member leads. Returns only on a permanent error, with its text.
    pub(super) async fn feed(&self) -> String {
        let mut logged = None;
        loop {
            self.member.until(|state| state.leads).await;
            let error = tokio::select! {
                Err(error) = self.follow() => error,
                () = self.member.until(|state| !state.leads) => continue,
            };
            if let Error::Other(Code::FailedPrecondition, text) = &error {
                return text.trim_start_matches("kvorum: ").into();
            }
            let failure = Some((error.clone(), self.reached()));
            if logged != failure {
                tracing::warn!("following is interrupted: {error}");
            }
            logged = failure;
            if error == Error::NoSpace {
                // Wait longer: an immediate retry would load the whole backup and fail again.
                tracing::warn!("the data needs a higher --quota-backend-bytes, or more disk");
                sleep(NO_SPACE_DELAY).await;
            }
            sleep(RETRY_DELAY).await;
        }
    }

    async fn follow(&self) -> Result<Infallible, Error> {
        self.member.catch_up().await?;
        let local = self.local().await?;
        let cluster = self.source.status().await?.header.cluster_id;
        let mut newest = self.source.newest().await?;
        // `reached` is 0 until a backup has been imported completely.
        let mut is_imported = self.reached() > 0;
        if self.member.state().follows.is_some() {
            self.check_history(cluster, newest, &local).await?;
        }
        self.propose(FollowRequest { cluster, incomplete: !is_imported, ..<_>::default() }).await?;
        loop {
            // Open the watch before taking the backup, so that its start cannot be compacted first.
            let watch = self.watch(if is_imported { self.reached() } else { newest } + 1);
            if !is_imported {
                self.import_backup(cluster).await?;
            }
            let Gap = tokio::select! {
                gap = self.replicate_events(cluster, watch) => gap?,
                error = self.poll(cluster) => return error,
            };
            tracing::warn!("cluster {cluster:x} has compacted changes that are not replicated yet");
            (is_imported, newest) = (false, self.source.newest().await?);
        }
    }

    /// Periodically replicates the changes that no watch reports.
    async fn poll(&self, cluster: u64) -> Result<Infallible, Error> {
        loop {
            sleep(POLL_INTERVAL).await;
            let request = self.poll_unversioned(cluster).await?;
            if (request != FollowRequest { cluster, ..<_>::default() }) {
                self.propose(request).await?;
            }
        }
    }

    /// Fails if the followed cluster's history has diverged from the replicated history.
    async fn check_history(&self, cluster: u64, newest: i64, local: &Local) -> Result<(), Error> {
        let diverged = |reason: String| {
            Error::Other(
                Code::FailedPrecondition,
                format!(
                    "kvorum: the history of cluster {cluster:x} at {} is not the one that was \
                     followed here: {reason}. Was it restored from a backup? To follow it again, \
                     start with an empty data directory",
                    self.source.settings.urls
                ),
            )
        };
        if local.revision <= 1 {
            return Ok(());
        }
        let revision = local.revision;
        if newest < revision {
            return Err(diverged(format!("it is at revision {newest}, the replica at {revision}")));
        }
        let Some(ours) = self.newest_changes(revision).await?.pop() else { return Ok(()) };
        let read = RangeRequest { key: ours.key.clone(), revision, ..<_>::default() };
        let theirs = match self.source.call::<RangeResponse>(read).await {
            Err(Error::Compacted) => return Ok(()),
            theirs => theirs?.kvs.pop(),
        };
        match theirs == Some(ours.clone()) || theirs.is_none() && ours.version == 0 {
            true => Ok(()),
            false => Err(diverged(format!("they differ at revision {revision}"))),
        }
    }

    fn watch(&self, start_revision: i64) -> Watch {
        let Settings { prefix, has_progress_requests, .. } = &self.source.settings;
        let prefix = if *has_progress_requests { prefix.clone() } else { Bytes::new() };
        let ((key, range_end), fragment) = (prefix_range(&prefix), true);
        let create =
            WatchCreateRequest { key, range_end, start_revision, fragment, ..<_>::default() };
        self.source.watch(create)
    }

    /// Replicates the events of a watch, until it fails or falls behind a compaction.
    async fn replicate_events(&self, cluster: u64, mut watch: Watch) -> Result<Gap, Error> {
        let mut batcher = Batcher::default();
        // The revision up to which the watch has reported all changes.
        let mut revision = 0;
        let mut next = self.next_response(&mut watch).await;
        loop {
            let answer = next.ok_or_else(|| Error::Unavailable("the watch has ended".into()))??;
            let WatchResponse { canceled, compact_revision, cancel_reason, mut events, .. } =
                answer;
            match (canceled, compact_revision) {
                (false, _) => {}
                (true, 0) => return Err(Error::Unavailable(cancel_reason)),
                (true, _) => return Ok(Gap),
            }
            match events.last() {
                _ if answer.fragment || answer.created => {}
                Some(event) => revision = event.kv.mod_revision,
                None => revision = answer.header.revision,
            }
            events.retain(|event| event.kv.key.starts_with(&self.source.settings.prefix));
            batcher.add_events(events);
            // Batch the responses that have already arrived into the same request.
            if !batcher.is_full()
                && let Some(ready) = watch.next().now_or_never()
            {
                next = ready;
                continue;
            }
            while let Some(ChangeBatch { rows, more, before }) =
                batcher.next_batch(!answer.fragment)
            {
                let request = FollowRequest { cluster, rows, more, before, ..<_>::default() };
                self.propose(request).await?;
            }
            if !answer.fragment && revision > self.reached() {
                // The changes up to `revision` are outside the prefix: only advance the revision.
                self.propose(FollowRequest { cluster, revision, ..<_>::default() }).await?;
            }
            next = self.next_response(&mut watch).await;
        }
    }

    /// The next response of a watch. A watch of a prefix does not report changes of other keys, so
    /// it needs progress requests: at once if a client waits for a revision at this member, and
    /// periodically for clients that wait at other members.
    async fn next_response(&self, watch: &mut Watch) -> Option<Result<WatchResponse, Error>> {
        let Settings { prefix, has_progress_requests, .. } = &self.source.settings;
        let needs_progress = *has_progress_requests && !prefix.is_empty();
        let mut stalled = pin!(self.until_stalled());
        loop {
            tokio::select! {
                answer = watch.next() => return answer,
                error = &mut stalled => return Some(Err(error)),
                () = self.progress_wanted.notified(), if needs_progress => {}
                () = sleep(PROGRESS_INTERVAL), if needs_progress => {}
            }
            watch.request_progress();
        }
    }

    /// Waits until a change is overdue. A connection can die without any error.
    async fn until_stalled(&self) -> Error {
        let mut expected = 0;
        loop {
            sleep(STALL_TIMEOUT).await;
            if self.reached() < expected {
                return Error::Unavailable("the watch has stopped reporting changes".into());
            }
            expected = self.newest().await.unwrap_or(0);
        }
    }
}
