//! Writes the objects of one cluster, with a condition if the storage has one that works.

use anyhow::{Context, Result, bail, ensure};
use api::Bytes;
use archive::{ChangesName, EndMarker, Moment, Name, Part, PartSplitter, StateName};
use tracing::warn;

use super::history::read_history;
use super::objects::Archive;
use super::storage::{Transient, retried};
use crate::member::Member;
use crate::runtime::{now_ms, random};

/// The object with which a leader tests conditional writes. It stays in the archive, so that a
/// leader needs no permission to delete.
pub const PROBE: &str = "kvorum-probe";
const PROBE_TEXT: &str = "Kvorum tests with this object whether writes can be conditional.\n";

#[derive(Clone)]
pub(super) struct Writer {
    pub(super) archive: Archive,
    pub(super) cluster: String,
    /// Whether the storage refuses to replace an object. If not, no name may be used twice.
    pub(super) is_conditional: bool,
}

/// The error of a writer whose next object another one has written.
#[derive(Debug)]
pub(super) struct Superseded;

impl std::fmt::Display for Superseded {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("another member writes to this archive")
    }
}

/// A complete full state in the archive.
#[derive(Clone, Copy)]
pub(super) struct FullState {
    pub(super) name: StateName,
    pub(super) marker: EndMarker,
    pub(super) pieces: usize,
}

impl Writer {
    /// Finds out whether the storage has conditional writes.
    pub(super) async fn probe(archive: &Archive, cluster: String) -> Result<Self> {
        let lack = lack_of_conditions(archive).await;
        let lack = lack.with_context(|| format!("cannot write to {}", archive.url))?;
        if let Some(lack) = &lack {
            warn!("{} {lack}: each leader uses names of its own instead", archive.url);
        }
        Ok(Self { archive: archive.clone(), cluster, is_conditional: lack.is_none() })
    }

    /// Writes an object. Returns false if there is one of this name with other content.
    pub(super) async fn write(&self, name: Name, part: &Part) -> Result<bool> {
        let Archive { storage, key, .. } = &self.archive;
        let path = format!("{}/{name}", self.cluster);
        let context = || format!("cannot write {path}");
        let key = key.as_ref().map(|key| Ok::<_, anyhow::Error>((key, random()?)));
        let bytes = Bytes::from(archive::seal(&path, part, key.transpose()?));
        if !self.is_conditional {
            retried(|| storage.write(&path, bytes.clone())).await.with_context(context)?;
            return Ok(true);
        }
        let created = retried(|| storage.create(&path, bytes.clone())).await;
        drop(bytes);
        // The object that exists may be from an earlier attempt whose answer was lost.
        Ok(created.with_context(context)? || self.archive.read(&self.cluster, name).await? == *part)
    }

    /// Writes a full state. Also returns the content of its end marker.
    pub(super) async fn write_state(&self, member: &Member) -> Result<(FullState, Part)> {
        self.write_full_state(member, None).await
    }

    /// Writes a full state that does not continue the changes, which end before `next`. A writer of
    /// another history must not append to that state, so this one takes the name `next` with a
    /// fence when it begins, and the following name just before the end marker. Fails with
    /// [`Superseded`] if another writer has taken one of them.
    pub(super) async fn write_state_after_gap(
        &self,
        member: &Member,
        next: &mut ChangesName,
    ) -> Result<(FullState, Part)> {
        self.fence(next).await?;
        self.write_full_state(member, Some(next)).await
    }

    async fn fence(&self, next: &mut ChangesName) -> Result<()> {
        if self.is_conditional {
            let fence = u64::from_le_bytes(random()?).max(1);
            let (after, previous) = (next.after, next.previous_number());
            let part = Part { after, revision: after, fence, previous, ..Part::default() };
            ensure!(self.write(Name::Changes(*next), &part).await?, Superseded);
            *next = next.following(&part);
        }
        Ok(())
    }

    async fn write_full_state(
        &self,
        member: &Member,
        gap: Option<&mut ChangesName>,
    ) -> Result<(FullState, Part)> {
        let after_gap = gap.is_some();
        let mut splitter = PartSplitter::new(0, self.archive.part_bytes());
        let random = u32::from_le_bytes(random()?);
        let mut state = None;
        while let Some(request) = splitter.next_request() {
            let response = read_history(member, request).await?;
            let state = state.get_or_insert_with(|| FullState {
                name: StateName { revision: response.header.revision, random },
                marker: EndMarker { time_ms: now_ms(), after_gap },
                pieces: 0,
            });
            let Some(mut part) = splitter.add_response(response) else { continue };
            let unversioned = part.unversioned.take();
            part.unversioned_at = 0;
            self.write_new(Name::Piece(state.name, part.after), &part).await?;
            state.pieces += 1;
            if splitter.next_request().is_none() {
                let Part { revision, compact_revision, .. } = part;
                let moments = vec![Moment { time_ms: state.marker.time_ms, revision }];
                let empty = Part { after: revision, revision, ..Part::default() };
                let end = Part { compact_revision, moments, unversioned, ..empty };
                if let Some(next) = gap {
                    self.fence(next).await?;
                }
                let name = Name::End(state.name, state.marker);
                self.write_new(name, &end).await?;
                // Find the state as a restore would: a storage may change names, or forbid reads.
                let url = &self.archive.url;
                ensure!(self.is_listed(*state).await?, "{url} does not list what was written");
                self.archive.read(&self.cluster, name).await?;
                return Ok((*state, end));
            }
        }
        bail!("the member has no history")
    }

    async fn write_new(&self, name: Name, part: &Part) -> Result<()> {
        ensure!(self.write(name, part).await?, "{name} exists already, with other content");
        Ok(())
    }

    /// Whether the storage lists all objects of a full state.
    pub(super) async fn is_listed(&self, state: FullState) -> Result<bool> {
        let catalog = self.archive.states(&self.cluster).await?;
        Ok(catalog.states.contains(&(state.name, state.marker))
            && catalog.pieces_of(state.name).count() == state.pieces)
    }
}

/// Says how the storage fails to make writes conditional; `None` if it does not.
async fn lack_of_conditions(Archive { storage, .. }: &Archive) -> Result<Option<String>> {
    let text = Bytes::from_static(PROBE_TEXT.as_bytes());
    let create = || retried(|| storage.create(PROBE, text.clone()));
    match create().await {
        Ok(true) => {}
        Ok(false) => {
            let context =
                || format!("the service says that {PROBE} exists, but does not return it");
            retried(|| storage.read(PROBE)).await.with_context(context)?;
            return Ok(None);
        }
        Err(error) if error.is::<Transient>() => return Err(error),
        // The condition is at fault only if a write without it succeeds.
        Err(_) => retried(|| storage.write(PROBE, text.clone())).await?,
    }
    match create().await {
        Ok(false) => Ok(None),
        Ok(true) => Ok(Some("ignores If-None-Match".into())),
        Err(error) if error.is::<Transient>() => Err(error),
        Err(error) => Ok(Some(format!("refuses conditional writes ({error:#})"))),
    }
}
