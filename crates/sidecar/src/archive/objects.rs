//! Reads, writes and lists the objects of an archive.

use std::sync::Arc;

use anyhow::{Context, Result};
use api::Bytes;
use archive::{Catalog, Key, Name, Part, RestorePoint, Retention};
use async_trait::async_trait;
use futures_util::future::try_join_all;

use crate::runtime::{now_ms, random};

/// The most requests to the storage at once.
pub(super) const REQUESTS: usize = 16;

/// A bucket or a directory. Names consist of letters, digits, `-` and `/`.
#[async_trait]
pub trait Storage: Send + Sync {
    /// Creates an object. Returns false, and changes nothing, if there is one of that name.
    async fn create(&self, name: &str, bytes: Vec<u8>) -> Result<bool>;

    /// Reads an object.
    async fn read(&self, name: &str) -> Result<Bytes>;

    /// Removes an object, if it is there.
    async fn remove(&self, name: &str) -> Result<()>;

    /// The objects in a directory and its subdirectories whose names sort after `after`.
    async fn list(&self, directory: &str, after: &str) -> Result<Vec<String>>;

    /// The directories at the top.
    async fn directories(&self) -> Result<Vec<String>>;
}

/// An archive, which may have the history of several clusters.
#[derive(Clone)]
pub struct Archive {
    /// Where the archive is, for messages.
    pub url: String,
    /// The storage of the objects.
    pub storage: Arc<dyn Storage>,
    /// The key that encrypts the objects.
    pub key: Option<Key>,
    /// The most bytes of history that the host can hold in memory to restore a moment.
    pub memory_bytes: u64,
}

impl Archive {
    /// The clusters whose history is here.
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

    /// The cluster with the newest changes, of those whose history begins before a moment.
    pub(super) async fn newest(&self, at: RestorePoint) -> Result<Option<String>> {
        let mut newest = None;
        for cluster in self.clusters().await? {
            let catalog = self.catalog(&cluster, RestorePoint::Newest).await?;
            let Some((state, ended)) = at.state(&catalog).and(RestorePoint::Newest.state(&catalog))
            else {
                continue;
            };
            let mut time_ms = ended.time_ms;
            if let Some(&changes) = catalog.changes_after(state.revision).last() {
                let part = self.read(&cluster, Name::Changes(changes)).await?;
                time_ms = part.moments.last().map_or(time_ms, |last| last.time_ms.max(time_ms));
            }
            newest = newest.max(Some((time_ms, cluster)));
        }
        Ok(newest.map(|(_, cluster)| cluster))
    }

    /// A revision up to which the archive is complete, at least `known`.
    pub(super) async fn end(&self, cluster: &str, known: i64) -> Result<i64> {
        let inside = format!("{cluster}/changes");
        let listed = self.storage.list(&inside, &format!("{inside}/{known:019}")).await;
        let names = listed.with_context(|| format!("cannot list {}", self.url))?;
        let changes = |name: &String| match name_in(cluster, name) {
            Some(Name::Changes(changes)) => Some(changes),
            _ => None,
        };
        match names.iter().filter_map(changes).max() {
            // The archive may end with a full state.
            None => {
                let states = self.storage.list(&format!("{cluster}/states"), "").await?;
                let catalog: Catalog =
                    states.iter().filter_map(|it| name_in(cluster, it)).collect();
                Ok(catalog.states.last().map_or(known, |(state, _)| state.revision.max(known)))
            }
            Some(last) => Ok(self.read(cluster, Name::Changes(last)).await?.revision.max(known)),
        }
    }

    /// Removes the objects that no kept moment needs.
    pub(super) async fn tidy(&self, cluster: &str, keep: &Retention) -> Result<()> {
        let catalog = self.catalog(cluster, RestorePoint::Revision(0)).await?;
        let gone = archive::superfluous(&catalog, keep, now_ms());
        // Ends of states go first. Without its end, a state does not count.
        let (ends, others): (Vec<Name>, Vec<Name>) =
            gone.into_iter().partition(|name| matches!(name, Name::End(..)));
        for names in ends.chunks(REQUESTS).chain(others.chunks(REQUESTS)) {
            let names: Vec<String> = names.iter().map(|name| format!("{cluster}/{name}")).collect();
            try_join_all(names.iter().map(|name| self.storage.remove(name))).await?;
        }
        Ok(())
    }

    /// Writes an object. Returns false if there is one of that name.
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
        let cannot = || format!("cannot read {name} in {}", self.url);
        let bytes = self.storage.read(&name).await.with_context(cannot)?;
        archive::open(&name, &bytes, self.key.as_ref()).with_context(cannot)
    }

    /// The full states of a cluster, and the changes that are needed to reach a moment.
    pub async fn catalog(&self, cluster: &str, at: RestorePoint) -> Result<Catalog> {
        let cannot = || format!("cannot list {}", self.url);
        let read = |name: &String| name_in(cluster, name);
        let states = self.storage.list(&format!("{cluster}/states"), "").await;
        let states = states.with_context(cannot)?;
        let catalog: Catalog = states.iter().filter_map(read).collect();
        let state = at.state(&catalog);
        let earlier = catalog.states.iter().take_while(|&&other| Some(other) != state);
        // An object that begins before a state may go on after it, but not over two states.
        let behind = match (state, earlier.last()) {
            (Some(_), Some((before, _))) => format!("{cluster}/changes/{:019}", before.revision),
            _ => String::new(),
        };
        let changes = self.storage.list(&format!("{cluster}/changes"), &behind).await;
        Ok(states.iter().chain(&changes.with_context(cannot)?).filter_map(read).collect())
    }
}

/// Reads the name of an object of this cluster.
fn name_in(cluster: &str, name: &str) -> Option<Name> {
    Name::read(name.strip_prefix(cluster)?.strip_prefix('/')?)
}
