//! Brings each change of the followed cluster into the log of this one. Only the leader does that.

use std::convert::Infallible;
use std::pin::pin;
use std::time::Duration;

use api::follow::FollowRequest;
use api::kv::{RangeRequest, RangeResponse};
use api::watch::{WatchCreateRequest, WatchResponse};
use api::{Bytes, Code, Error, prefix_range};
use futures_util::FutureExt as _;

use super::local::Local;
use super::parts::{ChangeBatch, Parts};
use super::replica::Replica;
use super::source::{Answers, Settings};
use crate::runtime::sleep;

/// The pause after an error.
const PAUSE: Duration = Duration::from_millis(500);
/// The pause after this cluster had no room for the data.
const FULL_PAUSE: Duration = Duration::from_secs(5 * 60);
/// How often a watch of some keys is asked for its progress.
const PROGRESS: Duration = Duration::from_millis(100);
/// How often the feed polls for leases, compactions and logins.
const POLL_INTERVAL: Duration = Duration::from_secs(5);
/// A watch counts as broken if it stays silent for this long although there are changes.
const SILENCE_MAX: Duration = Duration::from_secs(10);

/// A watch of the followed cluster.
type Watch = Box<dyn Answers<WatchResponse>>;

/// The followed cluster has compacted the history that this one lacks.
struct Gap;

impl Replica {
    /// Follows whenever this member leads. Returns only if trying again would not help, with the
    /// reason.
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
                // Loading the backup again would fail again.
                tracing::warn!("the data need a higher --quota-backend-bytes, or more disk");
                sleep(FULL_PAUSE).await;
            }
            sleep(PAUSE).await;
        }
    }

    async fn follow(&self) -> Result<Infallible, Error> {
        self.member.catch_up().await?;
        let local = self.local().await?;
        let cluster = self.source.status().await?.header.cluster_id;
        let mut newest = self.source.newest().await?;
        // A member with data has all of it, unless loading the backup was interrupted.
        let mut is_whole = self.reached() > 0;
        if self.member.state().follows.is_some() {
            self.check_history(cluster, newest, &local).await?;
        }
        self.send(FollowRequest { cluster, incomplete: !is_whole, ..<_>::default() }).await?;
        loop {
            // The watch begins before the backup is made, so that no compaction comes between.
            let watch = self.watch(if is_whole { self.reached() } else { newest } + 1);
            if !is_whole {
                self.take_over(cluster).await?;
            }
            let Gap = tokio::select! {
                gap = self.pass_on(cluster, watch) => gap?,
                error = self.poll(cluster) => return error,
            };
            tracing::warn!("cluster {cluster:x} has compacted changes that are not here yet");
            (is_whole, newest) = (false, self.source.newest().await?);
        }
    }

    /// Passes on the changes that no watch reports.
    async fn poll(&self, cluster: u64) -> Result<Infallible, Error> {
        loop {
            sleep(POLL_INTERVAL).await;
            let part = self.poll_unversioned(cluster).await?;
            if (part != FollowRequest { cluster, ..<_>::default() }) {
                self.send(part).await?;
            }
        }
    }

    /// Refuses a cluster whose history is not the one that was followed before.
    async fn check_history(&self, cluster: u64, newest: i64, local: &Local) -> Result<(), Error> {
        let another = |why: String| {
            Error::Other(
                Code::FailedPrecondition,
                format!(
                    "kvorum: the history of cluster {cluster:x} at {} is not the one that was \
                     followed here: {why}. Was it restored from a backup? To follow it anew, start \
                     with an empty data directory",
                    self.source.settings.urls
                ),
            )
        };
        if local.revision <= 1 {
            return Ok(());
        }
        let revision = local.revision;
        if newest < revision {
            return Err(another(format!("it is at revision {newest}, and {revision} is here")));
        }
        let Some(ours) = self.newest_changes(revision).await?.pop() else { return Ok(()) };
        let read = RangeRequest { key: ours.key.clone(), revision, ..<_>::default() };
        let theirs = match self.source.call::<RangeResponse>(read).await {
            Err(Error::Compacted) => return Ok(()),
            theirs => theirs?.kvs.pop(),
        };
        match theirs == Some(ours.clone()) || theirs.is_none() && ours.version == 0 {
            true => Ok(()),
            false => Err(another(format!("they differ at revision {revision}"))),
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

    /// Passes on the events of a watch.
    async fn pass_on(&self, cluster: u64, mut watch: Watch) -> Result<Gap, Error> {
        let mut parts = Parts::default();
        // The watch has reported all changes up to this revision.
        let mut revision = 0;
        let mut next = self.next(&mut watch).await;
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
            parts.add_events(events);
            // What has come meanwhile goes into the same request.
            if !parts.is_full()
                && let Some(ready) = watch.next().now_or_never()
            {
                next = ready;
                continue;
            }
            while let Some(ChangeBatch { rows, more, before }) = parts.take(!answer.fragment) {
                let part = FollowRequest { cluster, rows, more, before, ..<_>::default() };
                self.send(part).await?;
            }
            if !answer.fragment && revision > self.reached() {
                // All changes up to here concern other keys.
                self.send(FollowRequest { cluster, revision, ..<_>::default() }).await?;
            }
            next = self.next(&mut watch).await;
        }
    }

    /// The next answer of a watch. A watch of a prefix does not report changes of other keys, so it
    /// is asked for its progress: at once if a request waits at this member, and regularly for the
    /// requests at other members.
    async fn next(&self, watch: &mut Watch) -> Option<Result<WatchResponse, Error>> {
        let Settings { prefix, has_progress_requests, .. } = &self.source.settings;
        let needs_progress = *has_progress_requests && !prefix.is_empty();
        let mut stalled = pin!(self.until_stalled());
        loop {
            tokio::select! {
                answer = watch.next() => return answer,
                error = &mut stalled => return Some(Err(error)),
                () = self.progress_wanted.notified(), if needs_progress => {}
                () = sleep(PROGRESS), if needs_progress => {}
            }
            watch.request_progress();
        }
    }

    /// Waits until a change is overdue. A connection can die without any error.
    async fn until_stalled(&self) -> Error {
        let mut expected = 0;
        loop {
            sleep(SILENCE_MAX).await;
            if self.reached() < expected {
                return Error::Unavailable("the watch has stopped reporting changes".into());
            }
            expected = self.newest().await.unwrap_or(0);
        }
    }
}
