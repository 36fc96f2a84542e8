//! Restores from an archive: chooses the cluster, downloads its objects, and rebuilds the store.

use anyhow::{Context, Result, bail, ensure};
use api::Message as _;
use api::history::HistoryRow;
use api::kv::KeyValue;
use archive::{Catalog, EndMarker, Name, Rebuild, Rebuilt, RestorePoint, StateName};
use futures_util::{StreamExt as _, stream};

use super::objects::{Archive, MAX_CONCURRENT};

impl Archive {
    /// Chooses the archived cluster that a member without data restores; `None` to start empty.
    ///
    /// A restore happens only if the user gives a restore point. Without one, the call fails if the
    /// archive has data and this is the cluster's only member (`is_alone`), so that a lost data
    /// directory is not mistaken for an empty store.
    pub async fn to_restore(
        &self,
        point: Option<RestorePoint>,
        is_alone: bool,
    ) -> Result<Option<String>> {
        match self.newest_cluster(point.unwrap_or(RestorePoint::Newest)).await {
            Ok(None) if point.is_some_and(|point| point != RestorePoint::Newest) => {
                bail!("{} does not reach back that far", self.url)
            }
            newest if point.is_some() => newest,
            Ok(Some(cluster)) if is_alone => bail!(
                "this member has no data, but {} holds the data of cluster {cluster}. Add \
                 --archive-restore to restore its latest revision, or set --archive to another \
                 directory or prefix to start empty",
                self.url
            ),
            // Start empty, even if the archive is unreachable. This cannot harm the archive,
            // because it is checked again before any upload.
            Ok(_) | Err(_) => Ok(None),
        }
    }

    /// Selects the archived cluster with the given id or, without an id, the only cluster.
    pub async fn choose(&self, id: Option<&str>) -> Result<String> {
        let clusters = self.clusters().await?;
        let known = clusters.join(", ");
        match id {
            Some(id) => {
                let id = format!("{id:0>16}");
                ensure!(clusters.contains(&id), "{} has no cluster {id}: it has {known}", self.url);
                Ok(id)
            }
            None if clusters.len() > 1 => {
                bail!("{} has several clusters: choose one of {known} by --cluster", self.url)
            }
            None => clusters.into_iter().next().with_context(|| {
                format!("{} has no history of a cluster: check the location", self.url)
            }),
        }
    }

    /// Rebuilds the store at a restore point.
    pub async fn rebuild(&self, cluster: &str, point: RestorePoint) -> Result<Rebuilt> {
        self.rebuild_prefix(cluster, point, &[]).await
    }

    /// Like [`rebuild`](Self::rebuild), but keeps only the keys that begin with `prefix`.
    pub(super) async fn rebuild_prefix(
        &self,
        cluster: &str,
        point: RestorePoint,
        prefix: &[u8],
    ) -> Result<Rebuilt> {
        let catalog = self.catalog(cluster, point).await?;
        let Some((state, marker)) = point.state(&catalog) else {
            bail!("{} does not reach back that far: see `kvorum ctl archive list`", self.url)
        };
        let (mut rebuild, mut bytes) = (Rebuild::new(point), 0);
        // Limit concurrent downloads to what fits in memory, at 16 MiB per object.
        let concurrency = usize::try_from(self.memory_bytes >> 24)
            .unwrap_or(MAX_CONCURRENT)
            .clamp(2, MAX_CONCURRENT);
        let mut parts = stream::iter(objects_to_restore(&catalog, state, marker))
            .map(|name| self.read(cluster, name))
            .buffered(concurrency);
        while !rebuild.is_complete()
            && let Some(part) = parts.next().await
        {
            let mut part = part?;
            if !prefix.is_empty() {
                part.rows =
                    part.rows.iter().filter_map(|row| copy_if_within(row, prefix)).collect();
            }
            bytes += part.encoded_len() as u64;
            ensure!(
                bytes <= self.memory_bytes,
                "this point in time has more than {} bytes of history, which this host cannot \
                 hold: restore it with `kvorum ctl archive restore`",
                self.memory_bytes
            );
            rebuild.add_part(part).with_context(|| {
                format!("the point in time cannot be restored from {}", self.url)
            })?;
        }
        let rebuilt = rebuild.finish();
        if let RestorePoint::Revision(revision) = point {
            let last = rebuilt.moment.revision;
            ensure!(last >= revision, "{} ends at revision {last}", self.url);
        }
        Ok(rebuilt)
    }
}

/// The objects of a full state (a copy of the whole store), followed by the changes after it.
fn objects_to_restore(catalog: &Catalog, state: StateName, marker: EndMarker) -> Vec<Name> {
    let changes =
        catalog.changes_after(state.revision).iter().map(|&changes| Name::Changes(changes));
    catalog.pieces_of(state).chain([Name::End(state, marker)]).chain(changes).collect()
}

/// Copies a row if its key has the prefix. A shared row would keep its whole object in memory.
fn copy_if_within(HistoryRow { key, value }: &HistoryRow, prefix: &[u8]) -> Option<HistoryRow> {
    let is_within = KeyValue::decode(value.clone()).ok()?.key.starts_with(prefix);
    is_within.then(|| HistoryRow { key: key.to_vec().into(), value: value.to_vec().into() })
}
