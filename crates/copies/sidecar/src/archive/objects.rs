//! Reads and lists the objects of an archive. Each cluster has a directory with *full
//! states* (copies of the whole store) and the changes between them.

use std::sync::Arc;

use anyhow::{Context, Result};
use api::Message as _;
use archive::{Catalog, ChangesName, Key, Name, Part, RestorePoint};
use futures_util::future::try_join_all;
use futures_util::stream::{self, FuturesOrdered};
use futures_util::{Stream, StreamExt as _};

use super::storage::{Storage, list_all, retried};

/// The maximum number of concurrent requests to the storage.
const MAX_CONCURRENT: usize = 16;
/// The memory for objects that are read ahead, unless the host has less.
const READ_AHEAD_BYTES: u64 = 128 * 1024 * 1024;
/// The memory that is set aside for an object whose size is not known.
const USUAL_OBJECT_BYTES: u64 = 8 * 1024 * 1024;
/// The target size of an object, unless the host has little memory.
const PART_BYTES: u64 = 16 * 1024 * 1024;
/// The memory that writing an object takes, as a multiple of the target size: the object may exceed
/// that size, and is copied while it is encoded and encrypted.
const PARTS_IN_MEMORY: u64 = 8;

/// An archive, which may hold the histories of several clusters.
#[derive(Clone)]
pub struct Archive {
    /// Where the archive is, for messages.
    pub url: String,
    /// The storage of the objects.
    pub storage: Arc<dyn Storage>,
    /// The key that encrypts the objects.
    pub key: Option<Key>,
    /// The memory that the host has for objects on their way, and for the keys of a branch.
    pub memory_bytes: u64,
}

impl Archive {
    /// The ids of the archived clusters, sorted.
    pub async fn clusters(&self) -> Result<Vec<String>> {
        let names = retried(|| self.storage.directories()).await;
        let mut names = names.with_context(|| format!("cannot list {}", self.url))?;
        names.retain(|name| name.len() == 16 && u64::from_str_radix(name, 16).is_ok());
        names.sort_unstable();
        Ok(names)
    }

    /// The target size of the objects that this host writes.
    pub(super) fn part_bytes(&self) -> usize {
        (self.memory_bytes / PARTS_IN_MEMORY).min(PART_BYTES) as usize
    }

    /// Deletes objects. End markers go first, so that a partly deleted state never looks complete.
    pub(super) async fn remove_all(&self, cluster: &str, names: Vec<Name>) -> Result<()> {
        let (ends, others): (Vec<Name>, Vec<Name>) =
            names.into_iter().partition(|name| matches!(name, Name::End(..)));
        for names in ends.chunks(MAX_CONCURRENT).chain(others.chunks(MAX_CONCURRENT)) {
            let names: Vec<String> = names.iter().map(|name| format!("{cluster}/{name}")).collect();
            try_join_all(names.iter().map(|name| retried(move || self.storage.remove(name))))
                .await?;
        }
        Ok(())
    }

    /// The last object with changes among those that begin at or after `from`.
    pub(super) async fn last_changes(
        &self,
        cluster: &str,
        from: i64,
    ) -> Result<Option<ChangesName>> {
        Ok(self.changes(cluster, from).await?.pop())
    }

    /// Reads an object.
    pub async fn read(&self, cluster: &str, name: Name) -> Result<Part> {
        let name = format!("{cluster}/{name}");
        let context = || format!("cannot read {name} in {}", self.url);
        let bytes = retried(|| self.storage.read(&name)).await.with_context(context)?;
        archive::open(&name, &bytes, self.key.as_ref()).with_context(context)
    }

    /// Reads objects in order, and as many at once as fit in memory if they are like the last one.
    pub(super) fn read_all<'a>(
        &'a self,
        cluster: &'a str,
        names: Vec<Name>,
    ) -> impl Stream<Item = (Name, Result<Part>)> + Send + Unpin + 'a {
        let memory = self.memory_bytes.min(READ_AHEAD_BYTES);
        let start = (names.into_iter(), FuturesOrdered::new(), memory);
        Box::pin(stream::unfold(start, move |(mut names, mut reads, last_bytes)| async move {
            // An object is in memory twice while it is decrypted.
            let fitting = (memory / USUAL_OBJECT_BYTES.max(2 * last_bytes)) as usize;
            let more = fitting.clamp(1, MAX_CONCURRENT).saturating_sub(reads.len());
            for name in names.by_ref().take(more) {
                reads.push_back(async move { (name, self.read(cluster, name).await) });
            }
            let (name, part) = reads.next().await?;
            let bytes = part.as_ref().map_or(last_bytes, |part: &Part| part.encoded_len() as u64);
            Some(((name, part), (names, reads, bytes)))
        }))
    }

    /// Lists a cluster's full states, and the changes that are needed to restore `point`.
    pub async fn catalog(&self, cluster: &str, point: RestorePoint) -> Result<Catalog> {
        let mut catalog = self.states(cluster).await?;
        let state = point.state(&catalog);
        let earlier = catalog.states.iter().take_while(|&&other| Some(other) != state).last();
        // An object with changes may begin before the chosen state and end after it. That object
        // rarely begins before the previous state, so try a listing from there first.
        if let Some(((state, _), &(before, _))) = state.zip(earlier) {
            catalog.changes = self.changes(cluster, before.revision).await?;
            if catalog.changes.first().is_some_and(|first| first.after <= state.revision) {
                return Ok(catalog);
            }
        }
        catalog.changes = self.changes(cluster, 0).await?;
        Ok(catalog)
    }

    /// Lists only the full states of a cluster.
    pub(super) async fn states(&self, cluster: &str) -> Result<Catalog> {
        self.list(cluster, "states", String::new()).await
    }

    /// Lists the objects with changes that begin at or after a revision.
    async fn changes(&self, cluster: &str, from: i64) -> Result<Vec<ChangesName>> {
        let after = format!("{cluster}/changes/{from:019}");
        Ok(self.list(cluster, "changes", after).await?.changes)
    }

    async fn list(&self, cluster: &str, kind: &str, after: String) -> Result<Catalog> {
        let names = list_all(&*self.storage, &format!("{cluster}/{kind}"), after).await;
        let names = names.with_context(|| format!("cannot list {}", self.url))?;
        Ok(names.iter().filter_map(|name| name_in(cluster, name)).collect())
    }
}

/// Parses an object's path; `None` unless it is a valid name in the directory of `cluster`.
fn name_in(cluster: &str, name: &str) -> Option<Name> {
    Name::parse(name.strip_prefix(cluster)?.strip_prefix('/')?)
}
