//! The replicator of a read replica: this cluster's leader watches the cluster that it follows, and
//! proposes each change to its own raft log.

use std::convert::Infallible;
use std::pin::pin;
use std::time::Duration;

use api::follow::FollowRequest;
use api::maintenance::{AlarmType, StatusRequest, StatusResponse};
use api::sidecar::MemberState;
use api::watch::{WatchCreateRequest, WatchResponse};
use api::{Bytes, Code, Error, prefix_range};
use futures_util::FutureExt as _;
use tokio::sync::watch;

use super::batcher::{Batcher, ChangeBatch};
use super::compare::Comparer;
use super::finish::Cutover;
use super::import::Importer;
use super::source::{Answers, Settings, Source};
use super::status::Status;
use super::waits::Waits;
use super::{local, prefix, unversioned};
use crate::member::Member;
use crate::runtime::{sleep, timeout};

const RETRY_DELAY: Duration = Duration::from_millis(500);
/// The longest wait for `alarm disarm` before a retry, if this cluster ran out of space.
const NO_SPACE_DELAY: Duration = Duration::from_secs(5 * 60);
/// The pause before a backup that did not fit on the disk is requested again.
const NO_SPOOL_DELAY: Duration = Duration::from_secs(60);
/// How often a progress request is sent on a watch of a prefix.
const PROGRESS_INTERVAL: Duration = Duration::from_millis(100);
/// How often the replicator polls for leases, compactions and whether authentication is enabled.
const POLL_INTERVAL: Duration = Duration::from_secs(5);
/// A watch counts as broken if it stays silent for this long although there are changes.
const STALL_TIMEOUT: Duration = Duration::from_secs(10);

/// A watch of the followed cluster.
struct Watch {
    answers: Box<dyn Answers<WatchResponse>>,
    /// The revision up to which the watch has reported changes.
    revision: i64,
    /// Whether the watch covers all keys. Then each revision has an event.
    has_all_keys: bool,
    failovers: watch::Receiver<()>,
}

/// The followed cluster, as the replicator has found it.
#[derive(Clone, Copy)]
struct Cluster {
    id: u64,
    /// Whether its members may have the two faults of etcd's watches that 3.6 no longer has. They
    /// answer a progress request ahead of earlier events. And they do not cancel a watch that has
    /// reached the compact revision, but leave out the deletions at that revision.
    is_old: bool,
}

impl Cluster {
    /// Judges by the storage version, which etcd reports from 3.6 on, and raises only when all
    /// members run that version. The version of one member says nothing about the others.
    fn of(status: &StatusResponse) -> Self {
        let version = status.storage_version.split('.').map_while(|part| part.parse::<u32>().ok());
        Self { id: status.header.cluster_id, is_old: version.lt([3, 6]) }
    }
}

/// The followed cluster no longer has, or does not send, changes that were not replicated yet.
struct Gap;

/// The parts that the replicator uses. Its position is in the replicated state.
pub(super) struct Replicator<'a> {
    pub(super) source: &'a Source,
    pub(super) member: &'a Member,
    pub(super) status: &'a Status,
    pub(super) waits: &'a Waits,
    pub(super) comparer: &'a Comparer,
    pub(super) cutover: &'a Cutover,
    pub(super) importer: Importer<'a>,
}

impl Replicator<'_> {
    /// Runs the replicator whenever this member leads, and is not known to differ from the followed
    /// cluster. Returns only on a permanent error, with its text.
    pub(super) async fn run(&self) -> String {
        let mut logged = None;
        let replicates = |state: &MemberState| state.leads && state.differs_at == 0;
        loop {
            self.member.until(replicates).await;
            let error = tokio::select! {
                biased;
                Err(error) = self.follow() => error,
                () = self.member.until(|state| !replicates(state)) => continue,
            };
            if !replicates(&self.member.state()) {
                continue;
            }
            let waits_for_disk = matches!(error, Error::Other(Code::ResourceExhausted, _));
            if let Error::Other(Code::FailedPrecondition, text) = &error {
                return text.trim_start_matches("kvorum: ").into();
            }
            let text = with_advice(&error);
            let failure = Some((error.clone(), self.member.reached()));
            if logged != failure {
                tracing::warn!("following is interrupted: {text}");
            }
            logged = failure;
            self.status.update(|report| report.interruption = Some(text));
            if waits_for_disk {
                sleep(NO_SPOOL_DELAY).await;
            } else if error == Error::NoSpace {
                // An immediate retry would load the whole backup, and fail again.
                timeout(NO_SPACE_DELAY, self.until_disarmed()).await;
            }
            sleep(RETRY_DELAY).await;
        }
    }

    /// Waits until this cluster does not have the alarm NOSPACE.
    async fn until_disarmed(&self) {
        loop {
            sleep(POLL_INTERVAL).await;
            let status = self.member.call::<StatusResponse>(StatusRequest {}).await;
            if status.is_ok_and(|status| !status.has_alarm(AlarmType::NoSpace)) {
                return;
            }
        }
    }

    async fn follow(&self) -> Result<Infallible, Error> {
        self.member.catch_up().await?;
        // Read the local revision first, so that the followed cluster must have reached it.
        let revision = local::state(self.member).await?.revision;
        let mut newest = self.source.newest().await?;
        let cluster = Cluster::of(&self.source.status().await?);
        // `reached` is 0 until a backup has been imported completely.
        let mut is_imported = self.member.reached() > 0;
        let start =
            FollowRequest { cluster: cluster.id, incomplete: !is_imported, ..<_>::default() };
        local::propose(self.member, start).await?;
        prefix::record(self.source, self.member).await?;
        if newest < revision {
            let reason = format!("the followed cluster has gone back to revision {newest}");
            return Err(self.comparer.stop_serving(revision, &reason).await);
        }
        loop {
            // Open the watch before taking the backup, so that its start cannot be compacted first.
            let mut watch =
                self.watch(cluster, if is_imported { revision } else { newest }).await?;
            if !is_imported {
                self.importer.import_backup(cluster.id, newest).await?;
            }
            // The revision of data that is older than the watch, and so may be of another history.
            let mut unchecked = is_imported.then_some(revision);
            if self.member.reached() < watch.revision {
                // The backup is from a member that lags.
                watch = self.watch(cluster, self.member.reached()).await?;
                unchecked.get_or_insert(watch.revision);
            }
            // Check the history only now: a later restore of the followed cluster ends the watch.
            let can_resume = match unchecked {
                Some(revision) => self.comparer.can_resume(revision).await?,
                None => true,
            };
            if can_resume {
                self.status.update(|report| report.interruption = None);
                let Gap = tokio::select! {
                    biased;
                    gap = self.replicate_events(cluster, watch) => gap?,
                    error = self.poll(cluster.id) => return error,
                };
            }
            tracing::warn!(
                "cluster {:x} has compacted changes that are not replicated yet",
                cluster.id
            );
            (is_imported, newest) = (false, self.source.newest().await?);
        }
    }

    /// Periodically replicates the changes that no watch reports.
    async fn poll(&self, cluster: u64) -> Result<Infallible, Error> {
        loop {
            sleep(POLL_INTERVAL).await;
            let request = unversioned::poll(self.source, self.member, cluster).await?;
            // A late poll must not undo what a cutover has found behind its fence.
            let is_finishing = self.member.state().is_finishing;
            if !is_finishing && (request != FollowRequest { cluster, ..<_>::default() }) {
                local::propose(self.member, request).await?;
            }
            self.cutover.notice_if_undone().await?;
        }
    }

    /// Opens a watch of the changes after `revision`, and waits until it is created.
    async fn watch(&self, cluster: Cluster, revision: i64) -> Result<Watch, Error> {
        let Settings { prefix, has_progress_requests, .. } = &self.source.settings;
        let prefix =
            if *has_progress_requests && !cluster.is_old { prefix.clone() } else { Bytes::new() };
        let ((key, range_end), start_revision) = (prefix_range(&prefix), revision + 1);
        let create =
            WatchCreateRequest { key, range_end, start_revision, fragment: true, ..<_>::default() };
        let (failovers, has_all_keys) = (self.source.failovers(), prefix.is_empty());
        let mut answers = self.source.watch(create);
        let created = timeout(STALL_TIMEOUT, answers.next()).await.flatten();
        match created.ok_or_else(|| self.source.no_answer())? {
            Ok(created) if created.canceled && created.compact_revision == 0 => {
                Err(Error::Unavailable(created.cancel_reason))
            }
            Ok(_) => Ok(Watch { answers, revision, has_all_keys, failovers }),
            Err(error) => Err(Error::Unavailable(error.to_string())),
        }
    }

    /// Replicates the events of a watch, until it fails or falls behind a compaction.
    async fn replicate_events(&self, source: Cluster, mut watch: Watch) -> Result<Gap, Error> {
        let (cluster, mut batcher) = (source.id, Batcher::default());
        let mut next = self.next_response(&mut watch).await;
        loop {
            let answer = next.ok_or_else(|| Error::Unavailable("the watch has ended".into()))??;
            let WatchResponse { canceled, compact_revision, cancel_reason, mut events, .. } =
                answer;
            match (canceled, compact_revision) {
                (false, 0) => {}
                (true, 0) => return Err(Error::Unavailable(cancel_reason)),
                _ => return Ok(Gap),
            }
            for event in &events {
                if watch.has_all_keys && event.kv.mod_revision > watch.revision + 1 {
                    return Ok(Gap);
                }
                watch.revision = event.kv.mod_revision;
            }
            if events.is_empty() && !watch.has_all_keys {
                watch.revision = watch.revision.max(answer.header.revision);
            }
            events.retain(|event| event.kv.key.starts_with(&self.source.settings.prefix));
            batcher.add_events(events);
            // Batch the responses that have already arrived into the same request.
            if !batcher.is_full()
                && let Some(ready) = watch.answers.next().now_or_never()
            {
                next = ready;
                continue;
            }
            // The events are complete if no compaction has reached their first revision so far.
            if source.is_old && self.source.is_compacted(self.member.reached()).await? {
                return Ok(Gap);
            }
            while let Some(ChangeBatch { rows, more, before }) =
                batcher.next_batch(!answer.fragment)
            {
                let request = FollowRequest { cluster, rows, more, before, ..<_>::default() };
                local::propose(self.member, request).await?;
            }
            let revision = watch.revision;
            if !answer.fragment && revision > self.member.reached() {
                // The changes up to `revision` are outside the prefix: only advance the revision.
                local::propose(self.member, FollowRequest { cluster, revision, ..<_>::default() })
                    .await?;
            }
            next = self.next_response(&mut watch).await;
        }
    }

    /// The next response of a watch that has news. A watch of a prefix does not report changes of
    /// other keys, so it needs progress requests: at once if a client waits for a revision at this
    /// member, and periodically for clients that wait at other members.
    async fn next_response(&self, watch: &mut Watch) -> Option<Result<WatchResponse, Error>> {
        let Watch { answers, revision, has_all_keys, failovers } = watch;
        let has_news = |answer: &WatchResponse| {
            let is_progress = answer.events.is_empty() && !answer.canceled;
            !is_progress || !*has_all_keys && answer.header.revision > *revision
        };
        let mut stalled = pin!(self.until_stalled());
        loop {
            tokio::select! {
                biased;
                answer = answers.next() => match answer {
                    Some(Ok(answer)) if !has_news(&answer) => continue,
                    answer => return answer,
                },
                error = &mut stalled => return Some(Err(error)),
                _ = failovers.changed() => return Some(Err(self.source.no_answer())),
                () = self.waits.progress_wanted(), if !*has_all_keys => {}
                () = sleep(PROGRESS_INTERVAL), if !*has_all_keys => {}
            }
            answers.request_progress();
        }
    }

    /// Waits until a change is overdue. A connection can die without any error.
    async fn until_stalled(&self) -> Error {
        let mut expected = 0;
        loop {
            sleep(STALL_TIMEOUT).await;
            if self.member.reached() < expected {
                return Error::Unavailable("the watch has stopped reporting changes".into());
            }
            expected = self.source.newest().await.unwrap_or(0);
        }
    }
}

/// The text of an error of the replicator, with what the operator can do about it.
fn with_advice(error: &Error) -> String {
    let text = error.text().trim_start_matches("kvorum: ");
    let advice = match error {
        Error::NoSpace => {
            "raise --quota-backend-bytes or free the disk, and run `alarm disarm` here"
        }
        Error::UserEmpty | Error::PermissionDenied | Error::AuthFailed => {
            "set KVORUM_FOLLOW_USER to NAME:PASSWORD of a user with the role root"
        }
        _ => return text.into(),
    };
    format!("{text}: {advice}")
}
