//! Chooses among the histories of an archive, and deletes those that have expired. Each restore
//! makes a cluster with a new id, and so does the first call to a store after its deletion.
//!
//! ```text
//!  first   1 ──────────── 90
//!  second         40 ──────────── 70      restored from the first at revision 40
//!  third                             1 ── 3      after a deletion: only a lock was taken
//! ```
//!
//! Here the revision 80 is sought in the first history. The revision 50 is sought in the second,
//! and so is a store's newest moment, because the third history has no put. A store also seeks the
//! revision 30 in the second, whose full state has it unless it is compacted: the first history
//! could be that of a deleted store, with other keys at that revision.

use anyhow::{Context, Error, Result, bail, ensure};
use archive::{EndMarker, Name, Rebuilt, RestorePoint, Retention, StateName};

use super::census::Census;
use super::objects::Archive;
use super::rebuild::{Sink, check_not_in_future};
use super::users::Users;
use super::verify::is_damage;
use crate::runtime::now_ms;

/// The history of a cluster that has a full state.
struct History {
    cluster: String,
    /// The time of the oldest full state.
    begin_ms: u64,
    /// The time of the last upload.
    end_ms: u64,
    /// The reason why the last upload cannot be read. `end_ms` is then that of the last full state.
    damage: Option<Error>,
}

/// A history that a store may restore, and the later full state that has the wanted revision, if
/// no earlier state leads to it.
type Source = (String, Option<(StateName, EndMarker)>);

impl Archive {
    /// The most recently written cluster among those whose history contains `point`.
    pub(super) async fn newest_cluster(&self, point: RestorePoint) -> Result<Option<String>> {
        self.newest_begun_by(point, u64::MAX).await
    }

    /// Like `newest_cluster`, without the histories that have begun after this time.
    pub(super) async fn newest_begun_by(
        &self,
        point: RestorePoint,
        time_ms: u64,
    ) -> Result<Option<String>> {
        let mut histories = self.histories().await?;
        histories.retain(|history| history.begin_ms <= time_ms);
        if let Some(damage) = histories.iter_mut().find_map(|history| history.damage.take()) {
            return Err(damage);
        }
        Ok(self.candidates(histories, point).await?.into_iter().next())
    }

    /// A cluster whose history has begun after this time.
    pub(super) async fn begun_after(&self, time_ms: u64) -> Result<Option<String>> {
        let mut histories = self.histories().await?.into_iter();
        Ok(histories.find(|history| history.begin_ms > time_ms).map(|history| history.cluster))
    }

    /// The clusters that were written after this one, the most recent first. An archive takes
    /// another cluster only if that was restored from it, so these have continued its users.
    ///
    /// A cluster that ran beside this one, such as a trial of a restore, has missed the changes
    /// made here since. So it counts only if its users have had more changes.
    pub(super) async fn written_after(&self, cluster: &str) -> Result<Vec<String>> {
        if self.clusters().await?.len() < 2 {
            return Ok(Vec::new());
        }
        let histories = self.histories().await?;
        let Some(place) = histories.iter().position(|history| history.cluster == cluster) else {
            return Ok(Vec::new());
        };
        let mut later = Vec::new();
        for other in &histories[..place] {
            let is_successor = other.begin_ms >= histories[place].end_ms;
            if is_successor
                || self.auth_progress(&other.cluster).await? > self.auth_progress(cluster).await?
            {
                later.push(other.cluster.clone());
            }
        }
        Ok(later)
    }

    /// Rebuilds a store whose host keeps all its histories in this archive. Returns `None` if the
    /// archive is empty. With `during_ms`, histories that began after that time are left out,
    /// except for their users.
    ///
    /// A history counts only from its first put, so that clients which outlive the deletion of a
    /// store do not hide its data.
    ///
    /// # Errors
    /// Fails if no history has the point, and if the newest moment is wanted but has no keys.
    pub async fn rebuild_store(
        &self,
        point: RestorePoint,
        during_ms: Option<u64>,
        users: Users,
        sink: &mut dyn Sink,
    ) -> Result<Option<Rebuilt>> {
        check_not_in_future(point)?;
        during_ms.map(RestorePoint::Time).map_or(Ok(()), check_not_in_future)?;
        let mut histories = self.histories().await?;
        if histories.is_empty() {
            return Ok(None);
        }
        let has_several = histories.len() > 1;
        let clusters: Vec<_> = histories.iter().map(|history| history.cluster.clone()).collect();
        histories.retain(|history| during_ms.is_none_or(|time_ms| history.begin_ms <= time_ms));
        let sources = self.sources(histories, point).await?;
        ensure!(!sources.is_empty(), "{} does not reach back that far", self.url);
        let mut census = Census::new(sink);
        for source in sources {
            let mut rebuilt = self.rebuild_source(&source, point, &mut census).await?;
            let revision = rebuilt.moment.revision;
            if rebuilt.is_skipped || has_several && census.count.is_blank(revision) {
                census.restart()?;
                continue;
            }
            if let Some(lack) = census.count.lack().filter(|_| point == RestorePoint::Newest) {
                bail!(
                    "{} {lack} at its newest moment, revision {revision}, so nothing was restored: \
                     give a time or a revision as `at`",
                    self.url
                );
            }
            census.count.complete_leases(&mut rebuilt.unversioned.leases);
            let (cluster, own) = (source.0.as_str(), rebuilt.unversioned.auth);
            let later = clusters.split(|other| other == cluster).next().unwrap_or_default();
            rebuilt.unversioned.auth =
                self.users_to_restore((cluster, point), later, own, users).await?;
            return Ok(Some(rebuilt));
        }
        bail!("{} has no keys at that moment, so nothing was restored: give another `at`", self.url)
    }

    /// Like `candidates`, but also with the histories that have passed a revision without
    /// archiving it.
    async fn sources(&self, histories: Vec<History>, point: RestorePoint) -> Result<Vec<Source>> {
        let mut sources = Vec::new();
        if let RestorePoint::Revision(revision) = point {
            for History { cluster, .. } in &histories {
                if self.contains(cluster, revision).await? == Some(true) {
                    sources.push((cluster.clone(), None));
                    continue;
                }
                let mut states = self.catalog(cluster, point).await?.states.into_iter();
                let later = states.find(|(state, _)| state.revision > revision);
                sources.extend(later.map(|later| (cluster.clone(), Some(later))));
            }
        }
        if sources.is_empty() {
            let clusters = self.candidates(histories, point).await?;
            sources.extend(clusters.into_iter().map(|cluster| (cluster, None)));
        }
        Ok(sources)
    }

    async fn rebuild_source(
        &self,
        (cluster, later): &Source,
        point: RestorePoint,
        sink: &mut dyn Sink,
    ) -> Result<Rebuilt> {
        let (RestorePoint::Revision(revision), Some(later)) = (point, *later) else {
            return self.rebuild_moment(cluster, point, sink).await;
        };
        let rebuilt = self.rebuild_within(cluster, later, revision, sink).await?;
        rebuilt.with_context(|| {
            format!(
                "{} does not reach back to revision {revision}, which was compacted before an \
                 upload or has expired, so nothing was restored: give a later revision, or \
                 `during` for a history before a restore or a deletion",
                self.url
            )
        })
    }

    /// Deletes the histories that a later one has replaced for longer than anything is kept.
    pub(super) async fn delete_predecessors(&self, own: &str, keep: &Retention) -> Result<()> {
        let cutoff_ms = now_ms().saturating_sub(keep.longest_ms());
        let histories = self.histories().await?;
        // A history's last state stays the store's state until the next history begins.
        let begins = histories.iter().map(|history| history.begin_ms);
        let Some(replaced_ms) = begins.filter(|&time_ms| time_ms <= cutoff_ms).max() else {
            return Ok(());
        };
        for cluster in self.clusters().await? {
            // A cluster without a full state is left by an upload or a deletion that was cut off.
            let history = histories.iter().find(|history| history.cluster == cluster);
            if cluster != own && history.is_none_or(|history| history.end_ms < replaced_ms) {
                let catalog = self.catalog(&cluster, RestorePoint::Revision(0)).await?;
                let ends = catalog.states.iter().map(|&(state, marker)| Name::End(state, marker));
                let pieces = catalog.pieces.iter().map(|&(state, after)| Name::Piece(state, after));
                let changes = catalog.changes.iter().copied().map(Name::Changes);
                self.remove_all(&cluster, ends.chain(pieces).chain(changes).collect()).await?;
            }
        }
        Ok(())
    }

    /// Lists the histories, the most recently written first.
    async fn histories(&self) -> Result<Vec<History>> {
        let mut histories: Vec<History> = Vec::new();
        for cluster in self.clusters().await? {
            let catalog = self.catalog(&cluster, RestorePoint::Newest).await?;
            let Some(&(state, marker)) = catalog.states.last() else { continue };
            let times = catalog.states.iter().map(|(_, marker)| marker.time_ms);
            let begin_ms = times.fold(marker.time_ms, u64::min);
            let (mut end_ms, mut damage) = (marker.time_ms, None);
            if let Some(&changes) = catalog.changes_after(state.revision).last() {
                match self.read(&cluster, Name::Changes(changes)).await {
                    Ok(part) => {
                        end_ms = part.moments.last().map_or(end_ms, |at| at.time_ms.max(end_ms));
                    }
                    Err(error) if is_damage(&error) => damage = Some(error),
                    Err(error) => return Err(error),
                }
            }
            let place = histories.partition_point(|other| other.end_ms > end_ms);
            histories.insert(place, History { cluster, begin_ms, end_ms, damage });
        }
        Ok(histories)
    }

    /// The clusters whose histories contain `point`. If none has a revision, those that reach back
    /// to it: their restore says where they end.
    async fn candidates(
        &self,
        histories: Vec<History>,
        point: RestorePoint,
    ) -> Result<Vec<String>> {
        let (mut containing, mut reaching) = (Vec::new(), Vec::new());
        for History { cluster, begin_ms, .. } in histories {
            let contains = match point {
                RestorePoint::Newest => Some(true),
                RestorePoint::Time(time_ms) => (begin_ms <= time_ms).then_some(true),
                RestorePoint::Revision(revision) => self.contains(&cluster, revision).await?,
            };
            match contains {
                Some(true) => containing.push(cluster),
                Some(false) => reaching.push(cluster),
                None => {}
            }
        }
        Ok(if containing.is_empty() { reaching } else { containing })
    }

    /// Whether a history has a revision; `None` if it begins later. Lost or damaged objects count
    /// as present, so that their restore fails, and does not take the revision of another history.
    async fn contains(&self, cluster: &str, revision: i64) -> Result<Option<bool>> {
        let point = RestorePoint::Revision(revision);
        let catalog = self.catalog(cluster, point).await?;
        let Some((state, _)) = point.state(&catalog) else { return Ok(None) };
        let changes = catalog.changes_after(state.revision);
        let Some(&last) = changes.iter().rfind(|changes| changes.after < revision) else {
            return Ok(Some(state.revision == revision));
        };
        let next = catalog.states.iter().find(|(state, _)| state.revision > revision);
        let goes_on = changes.last() != Some(&last) && !next.is_some_and(|(_, end)| end.after_gap);
        if goes_on || state.revision == revision {
            return Ok(Some(true));
        }
        match self.read(cluster, Name::Changes(last)).await {
            Ok(part) => Ok(Some(part.revision >= revision)),
            Err(error) if is_damage(&error) => Ok(Some(true)),
            Err(error) => Err(error),
        }
    }
}
