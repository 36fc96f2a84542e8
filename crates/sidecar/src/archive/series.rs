//! Archives what a cluster writes. Its leader does that. After a change of leaders, the new leader
//! continues at the end of the archive.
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
    Catalog, ChangesName, Ended, Moment, Name, Part, PartSplitter, RestorePoint, Retention,
    StateName, Unversioned,
};
use mvcc::history::read_key;
use tokio::sync::oneshot;
use tracing::{info, warn};

use super::objects::Archive;
use super::settings::Settings;
use crate::member::Member;
use crate::runtime::{now_ms, random};

/// A new full state is due when the changes since the last one are larger than the store, and than
/// this.
const STATE_BYTES: u64 = 64 * 1024 * 1024;
/// A new full state is due after this time, if anything has changed.
const STATE_MS: u64 = 24 * 60 * 60 * 1000;
/// The pause after a full state that failed.
const STATE_PAUSE_MS: u64 = 60 * 60 * 1000;

/// The archive of a cluster, as its leader continues it.
pub(super) struct Series {
    archive: Archive,
    keep: Option<Retention>,
    member: Arc<Member>,
    cluster: String,
    /// The name of the next object. Everything up to its revision is in the archive.
    pub(super) next: ChangesName,
    /// Leases, users and roles, as they are in the archive.
    unversioned: Option<Unversioned>,
    /// The times at which later revisions were seen.
    moments: Vec<Moment>,
    /// The last applied index when changes were last archived.
    applied: u64,
    /// Every change that was acknowledged before this time is in the archive.
    pub(super) safe_ms: u64,
    /// When the last full state was made, and the bytes of the changes since.
    state_ms: u64,
    changed_bytes: u64,
    /// The result of a full state that is being written. Dropping this cancels the work.
    state: Option<oneshot::Receiver<Result<(Ended, Part)>>>,
}

impl Series {
    /// Finds the end of the archive; begins the archive if it is empty.
    pub(super) async fn resume(
        settings: &Settings,
        member: &Arc<Member>,
        cluster: String,
    ) -> Result<Self> {
        let archive = &settings.archive;
        let mut this = Self {
            archive: archive.clone(),
            keep: settings.keep,
            member: member.clone(),
            cluster,
            next: ChangesName::default(),
            unversioned: None,
            moments: Vec::new(),
            applied: 0,
            safe_ms: 0,
            state_ms: 0,
            changed_bytes: 0,
            state: None,
        };
        let catalog = archive.catalog(&this.cluster, RestorePoint::Newest).await?;
        let Some((state, ended)) = RestorePoint::Newest.state(&catalog) else {
            let others = archive.clusters().await?;
            let in_token = || format!("{:016x}", member.state().restored_from);
            let origin = settings.origin.clone().unwrap_or_else(in_token);
            ensure!(
                // A first state of this cluster may have been interrupted.
                others.is_empty() || others.contains(&origin) || others.contains(&this.cluster),
                "{} has the history of another cluster, {}. Name another directory or prefix by \
                 --archive. To go on with the data of that cluster instead, start all members with \
                 empty data directories and --archive-restore",
                archive.url,
                others.join(", ")
            );
            this.begin(false).await?;
            return Ok(this);
        };
        this.state_ms = ended.time_ms;
        this.next.after = state.revision;
        let changes = catalog.changes.last().filter(|changes| changes.after >= state.revision);
        let end = match changes {
            Some(&changes) => {
                let part = archive.read(&this.cluster, Name::Changes(changes)).await?;
                this.next = changes.following(&part);
                part
            }
            None => archive.read(&this.cluster, Name::End(state, ended)).await?,
        };
        ensure!(
            this.continues(this.last_row(&end, &catalog).await?).await?,
            "{} has other changes of this cluster up to revision {} than the cluster itself, which \
             goes on from older data. Name another directory or prefix by --archive",
            archive.url,
            this.next.after
        );
        this.unversioned = end.unversioned;
        this.safe_ms = end.moments.last().map_or(0, |moment| moment.time_ms);
        Ok(this)
    }

    /// The last change that is archived. The last objects may have none.
    async fn last_row(&self, end: &Part, catalog: &Catalog) -> Result<Option<HistoryRow>> {
        if let Some(row) = end.rows.last() {
            return Ok(Some(row.clone()));
        }
        let changes = catalog.changes.iter().rev().map(|&changes| Name::Changes(changes));
        let state = catalog.states.last().map(|(state, _)| *state);
        let pieces: Vec<Name> = state.into_iter().flat_map(|it| catalog.pieces_of(it)).collect();
        for name in changes.chain(pieces.into_iter().rev()) {
            if let Some(row) = self.archive.read(&self.cluster, name).await?.rows.pop() {
                return Ok(Some(row));
            }
        }
        Ok(None)
    }

    /// Whether this member has the last change that is archived. It has not if the cluster was
    /// formed anew from a member that lacked the last changes.
    async fn continues(&self, last: Option<HistoryRow>) -> Result<bool> {
        self.member.catch_up().await?;
        if status(&self.member).await?.header.revision < self.next.after {
            return Ok(false);
        }
        let Some(last) = last else { return Ok(true) };
        let at = read_key(&last.key).map_err(|damage| anyhow!("{}", damage.0))?;
        if at.main <= self.member.state().purged {
            // It may have been compacted.
            return Ok(true);
        }
        let request = HistoryPartRequest { main: at.main, sub: at.sub, ..<_>::default() };
        Ok(ask(&self.member, request).await?.rows.first() == Some(&last))
    }

    /// Writes a full state, and goes on after it.
    async fn begin(&mut self, after_gap: bool) -> Result<()> {
        let (ended, end) =
            write_state(&self.archive, &self.member, &self.cluster, after_gap).await?;
        self.next = ChangesName { after: end.revision, number: 0 };
        self.unversioned = end.unversioned;
        self.moments.retain(|moment| moment.revision > end.revision);
        (self.safe_ms, self.state_ms, self.changed_bytes) = (ended.time_ms, ended.time_ms, 0);
        info!(revision = end.revision, "the archive has a full state");
        Ok(())
    }

    /// Notes the revision, and archives what is new if that is due.
    pub(super) async fn turn(&mut self, is_due: bool) -> Result<()> {
        let (before_ms, status) = (now_ms(), status(&self.member).await?);
        if status.raft_applied_index == self.applied {
            self.safe_ms = before_ms;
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

    /// Archives the changes after those that are there. Returns whether that was all.
    async fn upload(&mut self) -> Result<bool> {
        let (mut splitter, mut read_ms) = (PartSplitter::new(self.next.after), None);
        while let Some(request) = splitter.next() {
            let answer = ask(&self.member, request).await?;
            let last = Moment {
                time_ms: *read_ms.get_or_insert_with(now_ms),
                revision: answer.header.revision,
            };
            if self.member.state().purged > self.next.after {
                warn!(
                    "some changes after revision {} were compacted, and their room was needed \
                     before they could be archived: the archive goes on with a new full state",
                    self.next.after
                );
                self.begin(true).await?;
                return Ok(false);
            }
            let Some(mut part) = splitter.take(answer) else { continue };
            let known = self.moments.iter().filter(|moment| moment.revision <= part.revision);
            part.moments = known.copied().collect();
            if splitter.next().is_none() {
                part.moments.push(last);
            }
            if !self.add(part).await? {
                return Ok(false);
            }
        }
        Ok(true)
    }

    /// Adds an object. Returns false if another leader was faster: then this one goes on after it.
    async fn add(&mut self, mut part: Part) -> Result<bool> {
        part.unversioned.take_if(|new| self.unversioned.as_ref() == Some(new));
        let is_new = !part.rows.is_empty() || part.unversioned.is_some();
        let mut was_first = true;
        if is_new {
            let name = Name::Changes(self.next);
            let (created, bytes) = self.archive.create(&self.cluster, name, &part).await?;
            if !created {
                // A former leader has read committed changes, too.
                part = self.archive.read(&self.cluster, name).await?;
                (was_first, self.unversioned) = (false, None);
            }
            self.next = self.next.following(&part);
            self.changed_bytes += bytes;
        }
        self.moments.retain(|moment| moment.revision > part.revision);
        self.safe_ms = part.moments.last().map_or(self.safe_ms, |moment| moment.time_ms);
        if part.unversioned.is_some() {
            self.unversioned = part.unversioned;
        }
        Ok(was_first)
    }

    /// Has a new full state written beside the changes, if it is time.
    async fn renew_state(&mut self, status: &StatusResponse) -> Result<()> {
        if let Some(state) = self.state.take_if(|state| !state.is_empty()) {
            match state.await? {
                Ok((ended, end)) => {
                    self.state_ms = ended.time_ms;
                    info!(revision = end.revision, "the archive has a new full state");
                }
                Err(error) => {
                    self.state_ms = now_ms().saturating_sub(STATE_MS - STATE_PAUSE_MS);
                    warn!("no new full state was archived, and changes go on: {error:#}");
                }
            }
        }
        let store_bytes = u64::try_from(status.db_size_in_use).unwrap_or(0);
        let is_old = self.changed_bytes > 0 && now_ms() > self.state_ms + STATE_MS;
        let is_due = is_old || self.changed_bytes > store_bytes.max(STATE_BYTES);
        if is_due && self.state.is_none() {
            self.changed_bytes = 0;
            let (archive, member) = (self.archive.clone(), self.member.clone());
            let (cluster, keep) = (self.cluster.clone(), self.keep);
            let work = async move {
                let state = write_state(&archive, &member, &cluster, false).await?;
                if let Some(keep) = keep
                    && let Err(error) = archive.tidy(&cluster, &keep).await
                {
                    warn!("what is old cannot be removed from the archive: {error:#}");
                }
                Ok(state)
            };
            let (mut done, state) = oneshot::channel();
            self.state = Some(state);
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

/// Writes a full state. Returns its end.
async fn write_state(
    archive: &Archive,
    member: &Member,
    cluster: &str,
    after_gap: bool,
) -> Result<(Ended, Part)> {
    let mut splitter = PartSplitter::new(0);
    let random = u32::from_le_bytes(random()?);
    let (mut state, mut ended) = (None, Ended { time_ms: 0, after_gap });
    while let Some(request) = splitter.next() {
        let answer = ask(member, request).await?;
        let state = *state.get_or_insert_with(|| {
            ended.time_ms = now_ms();
            StateName { revision: answer.header.revision, random }
        });
        let Some(mut part) = splitter.take(answer) else { continue };
        let unversioned = part.unversioned.take();
        archive.create(cluster, Name::Piece(state, part.after), &part).await?;
        if splitter.next().is_none() {
            let Part { revision, compact_revision, .. } = part;
            let moments = vec![Moment { time_ms: ended.time_ms, revision }];
            let end = Part {
                after: revision,
                revision,
                compact_revision,
                moments,
                unversioned,
                rows: Vec::new(),
            };
            archive.create(cluster, Name::End(state, ended), &end).await?;
            return Ok((ended, end));
        }
    }
    bail!("the member has no history")
}

async fn ask(member: &Member, request: HistoryPartRequest) -> Result<HistoryPartResponse> {
    member.call(request).await.context("the member's history cannot be read")
}

pub(super) async fn status(member: &Member) -> Result<StatusResponse> {
    member.call(StatusRequest {}).await.context("the member does not answer")
}
