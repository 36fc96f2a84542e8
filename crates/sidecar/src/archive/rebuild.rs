//! Reads the objects that a moment needs, and puts the moment together.

use anyhow::{Context, Result, bail, ensure};
use api::Message as _;
use api::history::HistoryRow;
use api::kv::KeyValue;
use archive::{Catalog, Ended, Name, Rebuild, Rebuilt, RestorePoint, StateName};
use futures_util::{StreamExt as _, stream};

use super::objects::{Archive, REQUESTS};

impl Archive {
    /// The cluster whose data a member without any is to begin with; `None` to begin with nothing.
    /// The archive is used only if the user names a moment. Otherwise a member that `is_alone` in
    /// its cluster refuses to start, so that a lost directory is not taken for an empty store.
    pub async fn to_restore(
        &self,
        at: Option<RestorePoint>,
        is_alone: bool,
    ) -> Result<Option<String>> {
        match self.newest(at.unwrap_or(RestorePoint::Newest)).await {
            Ok(None) if at.is_some_and(|at| at != RestorePoint::Newest) => {
                bail!("{} has nothing that old", self.url)
            }
            newest if at.is_some() => newest,
            Ok(Some(cluster)) if is_alone => bail!(
                "this member has no data, and {} has those of cluster {cluster}. Add \
                 --archive-restore to begin with its newest moment, or name another directory or \
                 prefix by --archive to begin with nothing",
                self.url
            ),
            // Without data nothing can be lost. The archive is checked again before it is used.
            Ok(_) | Err(_) => Ok(None),
        }
    }

    /// The cluster of this id, or the only one.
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
                format!("{} has no history of a cluster: is this the right place?", self.url)
            }),
        }
    }

    /// Puts a moment together.
    pub async fn rebuild(&self, cluster: &str, at: RestorePoint) -> Result<Rebuilt> {
        self.rebuild_prefix(cluster, at, &[]).await
    }

    /// Puts a moment together, with only the keys that have a prefix.
    pub(super) async fn rebuild_prefix(
        &self,
        cluster: &str,
        at: RestorePoint,
        prefix: &[u8],
    ) -> Result<Rebuilt> {
        let catalog = self.catalog(cluster, at).await?;
        let Some((state, ended)) = at.state(&catalog) else {
            bail!("{} has nothing that old: `kvorum ctl archive list` shows what it has", self.url)
        };
        let (mut rebuild, mut bytes) = (Rebuild::new(at), 0);
        // An object has up to 16 MiB, and a small host cannot hold many of them.
        let at_once =
            usize::try_from(self.memory_bytes >> 24).unwrap_or(REQUESTS).clamp(2, REQUESTS);
        let mut parts = stream::iter(needed(&catalog, state, ended))
            .map(|name| self.read(cluster, name))
            .buffered(at_once);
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
                "this moment has more than {} bytes of history, which this host cannot hold: \
                 restore it with `kvorum ctl archive restore`",
                self.memory_bytes
            );
            rebuild
                .take(part)
                .with_context(|| format!("the moment cannot be restored from {}", self.url))?;
        }
        let rebuilt = rebuild.finish();
        if let RestorePoint::Revision(revision) = at {
            let last = rebuilt.moment.revision;
            ensure!(last >= revision, "{} ends at revision {last}", self.url);
        }
        Ok(rebuilt)
    }
}

/// The objects of a state, and those with the changes after it.
fn needed(catalog: &Catalog, state: StateName, ended: Ended) -> Vec<Name> {
    let changes =
        catalog.changes_after(state.revision).iter().map(|&changes| Name::Changes(changes));
    catalog.pieces_of(state).chain([Name::End(state, ended)]).chain(changes).collect()
}

/// A copy of a row whose key has the prefix. The row itself would keep its whole object in memory.
fn copy_if_within(HistoryRow { key, value }: &HistoryRow, prefix: &[u8]) -> Option<HistoryRow> {
    let is_within = KeyValue::decode(value.clone()).ok()?.key.starts_with(prefix);
    is_within.then(|| HistoryRow { key: key.to_vec().into(), value: value.to_vec().into() })
}
