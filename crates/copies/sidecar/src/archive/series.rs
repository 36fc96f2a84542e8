//! The series of objects that a leader appends to its cluster's archive: changes, and occasionally
//! a *full state* (a copy of the whole store). After an election, the new leader resumes at the end
//! of the archive.
//!
//! ```text
//!  resume ──► upload, every few seconds ──► …
//!    │          ├─ compacted before it was archived ─► a new state, after a gap
//!    │          └─ objects were lost or damaged ─────► a new state
//!    ├─ no state yet ─► the first state
//!    └─ too damaged to be compared with this member's history ─► a new state, after a gap
//! ```
//!
//! A majority confirms the leader before each object. So a deposed leader has at most one write on
//! its way, which begins where the first object of the next leader begins, and has no more changes.
//! A conditional write keeps one of the two. Without conditions both are kept: a leader then adds
//! its raft term to the number of its first object, and never sends two contents under one name.

use std::sync::Arc;

use anyhow::{Context, Result, ensure};
use api::Message as _;
use api::maintenance::StatusResponse;
use archive::{ChangesName, Moment, Name, Part, PartSplitter, RestorePoint, Unversioned};
use tracing::warn;

use super::history::{confirmed_status, read_history, status};
use super::resume::{End, Known, check_key, check_owner, find_end};
use super::samples::Samples;
use super::settings::Settings;
use super::upkeep::Upkeep;
use super::writer::{FullState, Superseded, Writer};
use crate::member::Member;
use crate::runtime::now_ms;

/// One object in this many repeats the leases, users and roles, so that readers soon find them.
pub(super) const UNVERSIONED_EVERY: usize = 16;

/// The reason for a call of [`Series::tick`].
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Occasion {
    /// Time has passed, but no upload is due.
    Tick,
    /// An upload is due.
    Due,
    /// The member shuts down, and its peers may be gone already.
    Stop,
    /// A member that sleeps uploads. It has no samples of its revision.
    Once,
}

/// The other clusters that an archive may hold when a series begins in it.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Predecessors {
    /// One of them must be the cluster from which this one was restored.
    Origin,
    /// The host vouches for them.
    Any,
}

/// The leader's position in its cluster's archive.
pub(super) struct Series {
    writer: Writer,
    member: Arc<Member>,
    upkeep: Upkeep,
    /// The raft term in which this member leads.
    term: u64,
    /// Whether another leader has taken over, or has written the next object.
    pub(super) is_superseded: bool,
    /// The name of the next object. Everything up to its revision is in the archive.
    pub(super) next: ChangesName,
    /// The number of the object before `next`, if it begins after the same revision.
    previous: Option<u32>,
    /// The content of the next object, if a write of it has failed and may yet take effect.
    unconfirmed: Option<Part>,
    /// The leases, users and roles that were last archived.
    unversioned: Option<Unversioned>,
    /// The number of objects that were written without them since.
    without_unversioned: usize,
    /// The raft applied index at the time of the last upload.
    applied: u64,
    /// Whether the newest moment cannot be restored until there is a new full state.
    is_broken: bool,
    /// The number of objects with changes that followed the newest full state at the resumption.
    changes_found: usize,
    /// Whether the resumption has written a full state.
    is_state_new: bool,
    /// Every change that was acknowledged before this time is in the archive.
    pub(super) archived_until_ms: Option<u64>,
}

impl Series {
    /// Finds the end of the archive, or writes the first full state if there is none. Returns
    /// `None` if the member no longer leads.
    pub(super) async fn resume(
        settings: &Settings,
        member: &Arc<Member>,
        cluster: String,
        predecessors: Predecessors,
        known: &mut Known,
    ) -> Result<Option<Self>> {
        let term = confirmed_status(member).await?.raft_term;
        if !member.state().leads {
            return Ok(None);
        }
        let catalog = settings.archive.catalog(&cluster, RestorePoint::Newest).await?;
        let newest = RestorePoint::Newest.state(&catalog);
        let archive = &settings.archive;
        match (newest, predecessors) {
            (None, Predecessors::Origin) => check_owner(settings, member, &cluster).await?,
            (None, Predecessors::Any) if archive.key.is_none() => {
                check_key(archive, &archive.clusters().await?).await?;
            }
            _ => {}
        }
        let writer = Writer::probe(&settings.archive, cluster).await?;
        let End { next, is_verified, damage } = find_end(&writer, member, &catalog, known).await?;
        let is_state_new = newest.is_none() || damage.is_some();
        let (state, next, unversioned) = match (newest, damage) {
            (_, Some(damage)) => {
                warn!("the archive cannot be restored, and gets a new full state: {damage:#}");
                let revision = newest.map_or(0, |(state, _)| state.revision);
                let mut next = next.unwrap_or(ChangesName { after: revision, number: 0 });
                let (state, _) = writer.write_state_after_gap(member, &mut next).await?;
                (state, Some(next).filter(|next| next.after >= state.name.revision), None)
            }
            // The first object repeats leases and users, because the last ones are not known.
            (Some((name, marker)), None) => {
                (FullState { name, marker, pieces: catalog.pieces_of(name).count() }, next, None)
            }
            // There are changes without a state if the state was lost.
            (None, None) => {
                let (state, end) = writer.write_state(member).await?;
                (state, next, end.unversioned.filter(|_| next.is_none()))
            }
        };
        let mut series = Self {
            upkeep: Upkeep::new(writer.clone(), settings.keep, member.clone(), state),
            writer,
            member: member.clone(),
            term,
            is_superseded: false,
            next: ChangesName::default(),
            previous: None,
            unconfirmed: None,
            unversioned,
            without_unversioned: 0,
            applied: 0,
            is_broken: false,
            changes_found: catalog.changes_after(state.name.revision).len(),
            is_state_new,
            archived_until_ms: None,
        };
        series.upkeep.is_verified = is_verified;
        if is_state_new {
            series.upkeep.adopt(state);
        }
        series.begin_at(next.unwrap_or(ChangesName { after: state.name.revision, number: 0 }))?;
        Ok(Some(series))
    }

    /// Names the first object, so that it sorts after any that an earlier leader has on its way.
    fn begin_at(&mut self, next: ChangesName) -> Result<()> {
        let skipped = if self.writer.is_conditional { 0 } else { self.term };
        let number = u32::try_from(u64::from(next.number) + skipped).ok();
        let number =
            number.context("the objects of this revision have no number left: put a key")?;
        (self.next, self.previous) = (ChangesName { number, ..next }, next.previous_number());
        Ok(())
    }

    /// Uploads the new changes if that is due, and advances `archived_until_ms` if there are none.
    pub(super) async fn tick(&mut self, occasion: Occasion, samples: &Samples) -> Result<()> {
        let before_ms = now_ms();
        let Some(status) = self.confirm(occasion).await? else { return Ok(()) };
        if let Some(fault) = self.upkeep.tick(u64::try_from(status.db_size_in_use).unwrap_or(0)) {
            warn!("the archive cannot be restored, and gets a new full state: {fault}");
            (self.is_broken, self.archived_until_ms) = (true, Some(0));
            return Ok(());
        }
        let is_current = status.raft_applied_index == self.applied
            && self.unconfirmed.is_none()
            && !self.is_broken
            && !self.member.state().awaits_archive;
        if !is_current {
            if occasion == Occasion::Tick || !self.upload(occasion, samples).await? {
                return Ok(());
            }
            if self.is_broken {
                let (state, _) = self.writer.write_state(&self.member).await?;
                self.upkeep.adopt(state);
                self.is_broken = false;
            }
            self.applied = status.raft_applied_index;
        }
        if occasion != Occasion::Stop {
            self.archived_until_ms = Some(before_ms);
        }
        Ok(())
    }

    /// Uploads all changes, and a full state if one is due, without work in the background. Returns
    /// the archived revision.
    pub(super) async fn complete(mut self) -> Result<i64> {
        while !self.upload(Occasion::Once, &Samples::default()).await? {
            ensure!(!self.is_superseded, Superseded);
        }
        self.upkeep.run_once(self.changes_found, self.is_state_new).await;
        Ok(self.next.after)
    }

    /// The member's status, if it still leads in the same term.
    async fn confirm(&mut self, occasion: Occasion) -> Result<Option<StatusResponse>> {
        let status = match occasion == Occasion::Stop && self.writer.is_conditional {
            true => status(&self.member).await?,
            false => confirmed_status(&self.member).await?,
        };
        self.is_superseded |= status.raft_term != self.term || !self.member.state().leads;
        Ok((!self.is_superseded).then_some(status))
    }

    /// Uploads the new changes. Returns false if it stopped early: because some changes were
    /// already purged, or because this leader is superseded.
    async fn upload(&mut self, occasion: Occasion, samples: &Samples) -> Result<bool> {
        if !self.write_unconfirmed().await? {
            return Ok(false);
        }
        let mut splitter = PartSplitter::new(self.next.after, self.writer.archive.part_bytes());
        let mut read_ms = None;
        while let Some(request) = splitter.next_request() {
            let response = read_history(&self.member, request).await?;
            let read_ms = *read_ms.get_or_insert_with(now_ms);
            if self.member.state().purged > self.next.after {
                self.continue_after_gap().await?;
                return Ok(false);
            }
            let Some(mut part) = splitter.add_response(response) else { continue };
            part.moments = samples.between(part.after, part.revision);
            part.moments.retain(|moment| moment.time_ms <= read_ms);
            // A restore by time holds rows in memory until a sample dates them.
            if splitter.next_request().is_none() || occasion == Occasion::Once {
                part.moments.push(Moment { time_ms: read_ms, revision: part.revision });
            }
            let same = part.unversioned.take_if(|new| self.unversioned.as_ref() == Some(new));
            // The revision of a replica of a prefix rises without rows. Only a purge needs those.
            let frees_purge = part.revision > part.after && self.member.state().awaits_archive;
            if part.rows.is_empty() && part.unversioned.is_none() && !frees_purge {
                continue;
            }
            if self.confirm(occasion).await?.is_none() {
                return Ok(false);
            }
            // Repeat what an object without rows has, so that its loss strands no later upload.
            if self.previous.is_some() || self.without_unversioned + 1 >= UNVERSIONED_EVERY {
                part.unversioned = part.unversioned.or(same);
            }
            self.unconfirmed = Some(Part { previous: self.previous, ..part });
            if !self.write_unconfirmed().await? {
                return Ok(false);
            }
        }
        Ok(true)
    }

    /// Writes the next object, if there is one. Returns false if another leader has written it.
    async fn write_unconfirmed(&mut self) -> Result<bool> {
        let Some(part) = &mut self.unconfirmed else { return Ok(true) };
        if !self.writer.write(Name::Changes(self.next), part).await? {
            // Resuming compares the other object with this member's history.
            self.is_superseded = true;
            return Ok(false);
        }
        self.next = self.next.following(part);
        self.previous = self.next.previous_number();
        self.upkeep.changed_bytes += part.encoded_len() as u64;
        match part.unversioned.take() {
            None => self.without_unversioned += 1,
            // The last part repeats an early copy: a restore from a later state does not read that.
            Some(_) if part.unversioned_at != 0 => self.unversioned = None,
            written => (self.unversioned, self.without_unversioned) = (written, 0),
        }
        self.unconfirmed = None;
        Ok(true)
    }

    /// Writes a full state, and continues the series after it.
    async fn continue_after_gap(&mut self) -> Result<()> {
        warn!(
            "some changes after revision {} were compacted and purged to free space before they \
             could be archived: the archive continues with a new full state",
            self.next.after
        );
        let written = self.writer.write_state_after_gap(&self.member, &mut self.next).await;
        self.is_superseded |= written.as_ref().is_err_and(anyhow::Error::is::<Superseded>);
        if self.is_superseded {
            return Ok(());
        }
        let (state, end) = written?;
        self.upkeep.adopt(state);
        (self.unversioned, self.is_broken) = (end.unversioned, false);
        self.begin_at(ChangesName { after: end.revision, number: 0 })
    }
}
