//! Reads, writes and lists the objects of an archive. Each cluster has a directory with *full
//! states* (copies of the whole store) and the changes between them.

use std::sync::Arc;

use anyhow::{Context, Result};
use api::Bytes;
use archive::{Catalog, Key, Name, Part, RestorePoint, Retention};
use async_trait::async_trait;
use futures_util::future::try_join_all;

use crate::runtime::{now_ms, random};

/// The maximum number of concurrent requests to the storage.
pub(super) const MAX_CONCURRENT: usize = 16;

/// A bucket or a directory. Names consist of letters, digits, `-` and `/`.
#[async_trait]
pub trait Storage: Send + Sync {
    /// Creates an object. Returns false, and changes nothing, if it already exists.
    async fn create(&self, name: &str, bytes: Vec<u8>) -> Result<bool>;

    /// Reads an object.
    async fn read(&self, name: &str) -> Result<Bytes>;

    /// Removes an object, if it exists.
    async fn remove(&self, name: &str) -> Result<()>;

    /// The objects in a directory and its subdirectories whose names sort after `after`.
    async fn list(&self, directory: &str, after: &str) -> Result<Vec<String>>;

    /// Lists the top-level directories.
    async fn directories(&self) -> Result<Vec<String>>;
}

/// An archive, which may hold the histories of several clusters.
#[derive(Clone)]
pub struct Archive {
    /// Where the archive is, for messages.
    pub url: String,
    /// The storage of the objects.
    pub storage: Arc<dyn Storage>,
    /// The key that encrypts the objects.
    pub key: Option<Key>,
    /// The limit on the history that a restore may hold in memory.
    pub memory_bytes: u64,
}

impl Archive {
    /// The ids of the archived clusters, sorted.
    pub async fn clusters(&self) -> Result<Vec<String>> {
        let mut names = self
            .storage
            .directories()
            .await
            .with_context(|| format!("cannot list {}", self.url))?;
        names.retain(|name| name.len() == 16 && u64::from_str_radix(name, 16).is_ok());
        names.sort_unstable();
        Ok(names)
    }

    /// The most recently written cluster among those whose history reaches back to `point`.
    pub(super) async fn newest_cluster(&self, point: RestorePoint) -> Result<Option<String>> {
        let mut newest = None;
        for cluster in self.clusters().await? {
            let catalog = self.catalog(&cluster, RestorePoint::Newest).await?;
            let Some((state, marker)) =
                point.state(&catalog).and(RestorePoint::Newest.state(&catalog))
            else {
                continue;
            };
            let mut time_ms = marker.time_ms;
            if let Some(&changes) = catalog.changes_after(state.revision).last() {
                let part = self.read(&cluster, Name::Changes(changes)).await?;
                time_ms = part.moments.last().map_or(time_ms, |last| last.time_ms.max(time_ms));
            }
            newest = newest.max(Some((time_ms, cluster)));
        }
        Ok(newest.map(|(_, cluster)| cluster))
    }

    /// The last archived revision. The search starts at `known`, which is known to be archived.
    pub(super) async fn last_revision(&self, cluster: &str, known: i64) -> Result<i64> {
        let directory = format!("{cluster}/changes");
        let listed = self.storage.list(&directory, &format!("{directory}/{known:019}")).await;
        let names = listed.with_context(|| format!("cannot list {}", self.url))?;
        let changes = |name: &String| match name_in(cluster, name) {
            Some(Name::Changes(changes)) => Some(changes),
            _ => None,
        };
        match names.iter().filter_map(changes).max() {
            // There are no later changes, but a full state may have a later revision.
            None => {
                let states = self.storage.list(&format!("{cluster}/states"), "").await?;
                let catalog: Catalog =
                    states.iter().filter_map(|name| name_in(cluster, name)).collect();
                Ok(catalog.states.last().map_or(known, |(state, _)| state.revision.max(known)))
            }
            Some(last) => Ok(self.read(cluster, Name::Changes(last)).await?.revision.max(known)),
        }
    }

    /// Deletes the objects that the retention policy no longer needs.
    pub(super) async fn delete_expired(&self, cluster: &str, keep: &Retention) -> Result<()> {
        let catalog = self.catalog(cluster, RestorePoint::Revision(0)).await?;
        let deleted = archive::expired_objects(&catalog, keep, now_ms());
        // Delete end markers first, so that a partly deleted state never looks complete.
        let (ends, others): (Vec<Name>, Vec<Name>) =
            deleted.into_iter().partition(|name| matches!(name, Name::End(..)));
        for names in ends.chunks(MAX_CONCURRENT).chain(others.chunks(MAX_CONCURRENT)) {
            let names: Vec<String> = names.iter().map(|name| format!("{cluster}/{name}")).collect();
            try_join_all(names.iter().map(|name| self.storage.remove(name))).await?;
        }
        Ok(())
    }

    /// Writes an object unless it already exists. Returns whether it was written, and its size.
    pub(super) async fn create(
        &self,
        cluster: &str,
        name: Name,
        part: &Part,
    ) -> Result<(bool, u64)> {
        let name = format!("{cluster}/{name}");
        let key = self.key.as_ref().map(|key| Ok::<_, anyhow::Error>((key, random()?)));
        let bytes = archive::seal(&name, part, key.transpose()?);
        let length = bytes.len() as u64;
        let created = self.storage.create(&name, bytes).await;
        Ok((created.with_context(|| format!("cannot write {name}"))?, length))
    }

    /// Reads an object.
    pub async fn read(&self, cluster: &str, name: Name) -> Result<Part> {
        let name = format!("{cluster}/{name}");
        let context = || format!("cannot read {name} in {}", self.url);
        let bytes = self.storage.read(&name).await.with_context(context)?;
        archive::open(&name, &bytes, self.key.as_ref()).with_context(context)
    }

    /// Lists a cluster's full states, and the changes that are needed to restore `point`.
    pub async fn catalog(&self, cluster: &str, point: RestorePoint) -> Result<Catalog> {
        let context = || format!("cannot list {}", self.url);
        let parse = |name: &String| name_in(cluster, name);
        let states = self.storage.list(&format!("{cluster}/states"), "").await;
        let states = states.with_context(context)?;
        let catalog: Catalog = states.iter().filter_map(parse).collect();
        let state = point.state(&catalog);
        let earlier = catalog.states.iter().take_while(|&&other| Some(other) != state);
        // List from the previous state on. A changes object may begin before the chosen state and
        // end after it, but it never spans two states.
        let start_after = match (state, earlier.last()) {
            (Some(_), Some((before, _))) => format!("{cluster}/changes/{:019}", before.revision),
            _ => String::new(),
        };
        let changes = self.storage.list(&format!("{cluster}/changes"), &start_after).await;
        Ok(states.iter().chain(&changes.with_context(context)?).filter_map(parse).collect())
    }
}

/// Parses an object's path; `None` unless it is a valid name in the directory of `cluster`.
fn name_in(cluster: &str, name: &str) -> Option<Name> {
    Name::parse(name.strip_prefix(cluster)?.strip_prefix('/')?)
}
