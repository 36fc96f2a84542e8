//! The series of objects that a leader appends to its cluster's archive: changes, and occasionally
//! a *full state* (a copy of the whole store). After an election, the new leader resumes at the end
//! of the archive.
//!
//! ```text
//!  resume ──► upload, every few seconds ──► …
//!    │          └─ compacted before it was archived ─► a new state, after a gap
//!    └─ no state yet ─► the first state
//! ```

use std::sync::Arc;

use anyhow::{Context, Result, anyhow, bail, ensure};
use api::history::{HistoryPartRequest, HistoryPartResponse, HistoryRow};
use api::maintenance::{StatusRequest, StatusResponse};
use archive::{
    Catalog, ChangesName, EndMarker, Moment, Name, Part, PartSplitter, RestorePoint, Retention,
    StateName, Unversioned,
};
use mvcc::history::decode_row_key;
use tokio::sync::oneshot;
use tracing::{info, warn};

use super::objects::Archive;
use super::settings::Settings;
use crate::member::Member;
use crate::runtime::{now_ms, random};

/// A new full state is due once the changes since the previous state exceed both this size and the
/// size of the store.
const STATE_BYTES: u64 = 64 * 1024 * 1024;
/// A new full state is due after this time, if anything has changed.
const STATE_INTERVAL_MS: u64 = 24 * 60 * 60 * 1000;
const STATE_RETRY_MS: u64 = 60 * 60 * 1000;

/// The leader's position in its cluster's archive.
pub(super) struct Series {
    archive: Archive,
    keep: Option<Retention>,
    member: Arc<Member>,
    cluster: String,
    /// The name of the next object. Everything up to its revision is in the archive.
    pub(super) next: ChangesName,
    /// The leases, users and roles that were last archived.
    unversioned: Option<Unversioned>,
    /// Samples of the revision that are not archived yet.
    moments: Vec<Moment>,
    /// The raft applied index at the time of the last upload.
    applied: u64,
    /// Every change that was acknowledged before this time is in the archive.
    pub(super) archived_until_ms: u64,
    state_ms: u64,
    /// The size of the changes archived since the last full state.
    changed_bytes: u64,
    /// Receives the result of the task that writes a full state. Dropping it cancels the task.
    state_task: Option<oneshot::Receiver<Result<(EndMarker, Part)>>>,
}

impl Series {
    /// Finds the end of the archive, or writes the first full state if there is none.
    pub(super) async fn resume(
        settings: &Settings,
        member: &Arc<Member>,
        cluster: String,
    ) -> Result<Self> {
        let archive = &settings.archive;
        let mut series = Self {
            archive: archive.clone(),
            keep: settings.keep,
            member: member.clone(),
            cluster,
            next: ChangesName::default(),
            unversioned: None,
            moments: Vec::new(),
            applied: 0,
            archived_until_ms: 0,
            state_ms: 0,
            changed_bytes: 0,
            state_task: None,
        };
        let catalog = archive.catalog(&series.cluster, RestorePoint::Newest).await?;
        let Some((state, marker)) = RestorePoint::Newest.state(&catalog) else {
            let others = archive.clusters().await?;
            let origin_in_token = || format!("{:016x}", member.state().restored_from);
            let origin = settings.origin.clone().unwrap_or_else(origin_in_token);
            ensure!(
                // Accept this cluster's own directory too: an interrupted first state leaves it.
                others.is_empty() || others.contains(&origin) || others.contains(&series.cluster),
                "{} holds the history of another cluster, {}. Set --archive to another directory \
                 or prefix. To continue with that cluster's data instead, start all members with \
                 empty data directories and --archive-restore",
                archive.url,
                others.join(", ")
            );
            series.start_from_state(false).await?;
            return Ok(series);
        };
        series.state_ms = marker.time_ms;
        series.next.after = state.revision;
        let changes = catalog.changes.last().filter(|changes| changes.after >= state.revision);
        let end = match changes {
            Some(&changes) => {
                let part = archive.read(&series.cluster, Name::Changes(changes)).await?;
                series.next = changes.following(&part);
                part
            }
            None => archive.read(&series.cluster, Name::End(state, marker)).await?,
        };
        ensure!(
            series.matches_archive(series.last_row(&end, &catalog).await?).await?,
            "{} differs from this cluster's history up to revision {}: the cluster continued \
             from older data. Set --archive to another directory or prefix",
            archive.url,
            series.next.after
        );
        series.unversioned = end.unversioned;
        series.archived_until_ms = end.moments.last().map_or(0, |moment| moment.time_ms);
        Ok(series)
    }

    /// The last archived row. Searches backwards, because the last objects may hold no rows.
    async fn last_row(&self, end: &Part, catalog: &Catalog) -> Result<Option<HistoryRow>> {
        if let Some(row) = end.rows.last() {
            return Ok(Some(row.clone()));
        }
        let changes = catalog.changes.iter().rev().map(|&changes| Name::Changes(changes));
        let state = catalog.states.last().map(|(state, _)| *state);
        let pieces: Vec<Name> =
            state.into_iter().flat_map(|state| catalog.pieces_of(state)).collect();
        for name in changes.chain(pieces.into_iter().rev()) {
            if let Some(row) = self.archive.read(&self.cluster, name).await?.rows.pop() {
                return Ok(Some(row));
            }
        }
        Ok(None)
    }

    /// Whether this member's history contains the last archived row. It does not if the cluster was
    /// re-created from a member that lacked the latest changes.
    async fn matches_archive(&self, last: Option<HistoryRow>) -> Result<bool> {
        self.member.catch_up().await?;
        if status(&self.member).await?.header.revision < self.next.after {
            return Ok(false);
        }
        let Some(last) = last else { return Ok(true) };
        let at = decode_row_key(&last.key).map_err(|damage| anyhow!("{}", damage.0))?;
        if at.main <= self.member.state().purged {
            // Assume a match: the row may have been compacted, so it cannot be compared.
            return Ok(true);
        }
        let request = HistoryPartRequest { main: at.main, sub: at.sub, ..<_>::default() };
        Ok(read_history(&self.member, request).await?.rows.first() == Some(&last))
    }

    /// Writes a full state, and continues the series after it.
    async fn start_from_state(&mut self, after_gap: bool) -> Result<()> {
        let (marker, end) =
            write_state(&self.archive, &self.member, &self.cluster, after_gap).await?;
        self.next = ChangesName { after: end.revision, number: 0 };
        self.unversioned = end.unversioned;
        self.moments.retain(|moment| moment.revision > end.revision);
        (self.archived_until_ms, self.state_ms, self.changed_bytes) =
            (marker.time_ms, marker.time_ms, 0);
        info!(revision = end.revision, "the archive has a full state");
        Ok(())
    }

    /// Samples the store's revision. If `is_due`, also uploads the new changes.
    pub(super) async fn tick(&mut self, is_due: bool) -> Result<()> {
        let (before_ms, status) = (now_ms(), status(&self.member).await?);
        if status.raft_applied_index == self.applied {
            self.archived_until_ms = before_ms;
            return Ok(());
        }
        let (time_ms, revision) = (now_ms(), status.header.revision);
        if revision > self.moments.last().map_or(self.next.after, |moment| moment.revision) {
            self.moments.push(Moment { time_ms, revision });
        }
        if !is_due {
            return Ok(());
        }
        if !self.upload().await? {
            return Ok(());
        }
        self.applied = status.raft_applied_index;
        self.renew_state(&status).await
    }

    /// Uploads the new changes. Returns false if it stopped early: because some changes were
    /// already compacted, or because another leader had written the next object.
    async fn upload(&mut self) -> Result<bool> {
        let (mut splitter, mut read_ms) = (PartSplitter::new(self.next.after), None);
        while let Some(request) = splitter.next_request() {
            let response = read_history(&self.member, request).await?;
            let last = Moment {
                time_ms: *read_ms.get_or_insert_with(now_ms),
                revision: response.header.revision,
            };
            if self.member.state().purged > self.next.after {
                warn!(
                    "some changes after revision {} were compacted and purged to free space before \
                     they could be archived: the archive continues with a new full state",
                    self.next.after
                );
                self.start_from_state(true).await?;
                return Ok(false);
            }
            let Some(mut part) = splitter.add_response(response) else { continue };
            let known = self.moments.iter().filter(|moment| moment.revision <= part.revision);
            part.moments = known.copied().collect();
            if splitter.next_request().is_none() {
                part.moments.push(last);
            }
            if !self.add(part).await? {
                return Ok(false);
            }
        }
        Ok(true)
    }

    /// Uploads a part as the next object. If another leader has already written that object, skips
    /// past it and returns false.
    async fn add(&mut self, mut part: Part) -> Result<bool> {
        part.unversioned.take_if(|new| self.unversioned.as_ref() == Some(new));
        let is_new = !part.rows.is_empty() || part.unversioned.is_some();
        let mut is_own_object = true;
        if is_new {
            let name = Name::Changes(self.next);
            let (created, bytes) = self.archive.create(&self.cluster, name, &part).await?;
            if !created {
                // Continue after the other leader's object: it too holds only committed changes.
                part = self.archive.read(&self.cluster, name).await?;
                (is_own_object, self.unversioned) = (false, None);
            }
            self.next = self.next.following(&part);
            self.changed_bytes += bytes;
        }
        self.moments.retain(|moment| moment.revision > part.revision);
        self.archived_until_ms =
            part.moments.last().map_or(self.archived_until_ms, |moment| moment.time_ms);
        if part.unversioned.is_some() {
            self.unversioned = part.unversioned;
        }
        Ok(is_own_object)
    }

    /// Collects the result of the background task that writes a full state, and starts one if due.
    async fn renew_state(&mut self, status: &StatusResponse) -> Result<()> {
        if let Some(state) = self.state_task.take_if(|state| !state.is_empty()) {
            match state.await? {
                Ok((marker, end)) => {
                    self.state_ms = marker.time_ms;
                    info!(revision = end.revision, "the archive has a new full state");
                }
                Err(error) => {
                    self.state_ms = now_ms().saturating_sub(STATE_INTERVAL_MS - STATE_RETRY_MS);
                    warn!("cannot archive a new full state; changes are still archived: {error:#}");
                }
            }
        }
        let store_bytes = u64::try_from(status.db_size_in_use).unwrap_or(0);
        let is_old = self.changed_bytes > 0 && now_ms() > self.state_ms + STATE_INTERVAL_MS;
        let is_due = is_old || self.changed_bytes > store_bytes.max(STATE_BYTES);
        if is_due && self.state_task.is_none() {
            self.changed_bytes = 0;
            let (archive, member) = (self.archive.clone(), self.member.clone());
            let (cluster, keep) = (self.cluster.clone(), self.keep);
            let work = async move {
                let state = write_state(&archive, &member, &cluster, false).await?;
                if let Some(keep) = keep
                    && let Err(error) = archive.delete_expired(&cluster, &keep).await
                {
                    warn!("cannot delete expired objects from the archive: {error:#}");
                }
                Ok(state)
            };
            let (mut done, state) = oneshot::channel();
            self.state_task = Some(state);
            self.member.spawn(async move {
                tokio::select! {
                    result = work => drop(done.send(result)),
                    () = done.closed() => {}
                }
            });
        }
        Ok(())
    }
}

/// Writes a full state. Returns the name and content of its end marker.
async fn write_state(
    archive: &Archive,
    member: &Member,
    cluster: &str,
    after_gap: bool,
) -> Result<(EndMarker, Part)> {
    let mut splitter = PartSplitter::new(0);
    let random = u32::from_le_bytes(random()?);
    let (mut state, mut marker) = (None, EndMarker { time_ms: 0, after_gap });
    while let Some(request) = splitter.next_request() {
        let response = read_history(member, request).await?;
        let state = *state.get_or_insert_with(|| {
            marker.time_ms = now_ms();
            StateName { revision: response.header.revision, random }
        });
        let Some(mut part) = splitter.add_response(response) else { continue };
        let unversioned = part.unversioned.take();
        archive.create(cluster, Name::Piece(state, part.after), &part).await?;
        if splitter.next_request().is_none() {
            let Part { revision, compact_revision, .. } = part;
            let moments = vec![Moment { time_ms: marker.time_ms, revision }];
            let end = Part {
                after: revision,
                revision,
                compact_revision,
                moments,
                unversioned,
                rows: Vec::new(),
            };
            archive.create(cluster, Name::End(state, marker), &end).await?;
            return Ok((marker, end));
        }
    }
    bail!("the member has no history")
}

async fn read_history(member: &Member, request: HistoryPartRequest) -> Result<HistoryPartResponse> {
    member.call(request).await.context("the member's history cannot be read")
}

pub(super) async fn status(member: &Member) -> Result<StatusResponse> {
    member.call(StatusRequest {}).await.context("the member does not answer")
}
