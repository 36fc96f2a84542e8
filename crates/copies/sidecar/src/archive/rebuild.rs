//! Restores from an archive: chooses the cluster, downloads its objects, and rebuilds the store.

use anyhow::{Context, Result, bail, ensure};
use api::history::HistoryRow;
use api::limits::PIECE_BYTES;
use archive::{Catalog, EndMarker, Moment, Name, Rebuild, Rebuilt, RestorePoint, StateName};
use async_trait::async_trait;
use futures_util::StreamExt as _;
use tracing::warn;
use units::progress::Amount;

use super::founding::Start;
use super::objects::Archive;
use super::settings::format_time;
use super::users::Users;
use super::verify::is_damage;
use crate::runtime::now_ms;

/// How far a time may be ahead of this host's clock, because another host has called it "now".
const CLOCK_SKEW_MS: u64 = 2000;

/// The receiver of a restored history.
#[async_trait]
pub trait Sink: Send {
    /// Discards all rows that were added, because the restore begins anew from an earlier state.
    fn restart(&mut self) -> Result<()>;

    /// Adds the next rows, about a megabyte of them.
    fn add(&mut self, rows: Vec<HistoryRow>) -> Result<()>;

    /// Waits until the added rows are written, if the sink does that in steps of its own.
    async fn drain(&mut self) -> Result<()> {
        Ok(())
    }

    /// Learns how many objects were read.
    fn progress(&mut self, _: Amount) {}
}

impl Archive {
    /// Chooses the archived cluster from which a member without data restores a point; `None` if
    /// the newest moment is wanted and the archive has no data, or if the member may have to join a
    /// cluster that began empty. `waits_since_ms` is the time since which it has waited for others.
    pub async fn to_restore(
        &self,
        point: RestorePoint,
        waits_since_ms: Option<u64>,
    ) -> Result<Option<String>> {
        check_not_in_future(point)?;
        if let Some(since_ms) = waits_since_ms
            && let Start::Late(origin) = self.start_after_waiting(point, since_ms).await
        {
            return Ok(origin);
        }
        let cluster = self.newest_cluster(point).await?;
        if cluster.is_none() {
            ensure!(point == RestorePoint::Newest, "{} does not reach back that far", self.url);
            warn!("{} has nothing to restore, so this cluster starts empty", self.url);
        }
        Ok(cluster)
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

    /// Rebuilds the store at a restore point, with these users. A time is refused if it is in the
    /// future, or if its keys may lie in a gap. The rows go to `sink`.
    pub async fn rebuild(
        &self,
        cluster: &str,
        point: RestorePoint,
        users: Users,
        sink: &mut dyn Sink,
    ) -> Result<Rebuilt> {
        check_not_in_future(point)?;
        let later = self.written_after(cluster).await?;
        let mut rebuilt = self.rebuild_moment(cluster, point, sink).await?;
        let own = rebuilt.unversioned.auth;
        rebuilt.unversioned.auth =
            self.users_to_restore((cluster, point), &later, own, users).await?;
        Ok(rebuilt)
    }

    /// Rebuilds the store as it was, with the users of that moment.
    pub(super) async fn rebuild_moment(
        &self,
        cluster: &str,
        point: RestorePoint,
        sink: &mut dyn Sink,
    ) -> Result<Rebuilt> {
        let (rebuilt, gap) = self.rebuild_quietly(cluster, point, sink).await?;
        match gap {
            Some(Gap::OfKeys(gap)) => bail!(
                "{gap}, so the keys at that time are not known, and nothing was restored. Restore \
                 revision {}, which is the last before the hole, or a later time",
                rebuilt.moment.revision
            ),
            Some(Gap::OfUnversioned(gap)) => {
                warn!("{gap}: leases, users and roles may be older than the requested time");
            }
            None => {}
        }
        Ok(rebuilt)
    }

    /// Rebuilds a revision from the history within a later full state. Returns `None` if the state
    /// has compacted that revision.
    pub(super) async fn rebuild_within(
        &self,
        cluster: &str,
        state: (StateName, EndMarker),
        revision: i64,
        sink: &mut dyn Sink,
    ) -> Result<Option<Rebuilt>> {
        let point = RestorePoint::Revision(revision);
        let catalog = self.catalog(cluster, point).await?;
        let mut download = Download::new(self, cluster, point, &catalog, state);
        download.add(&catalog, catalog.objects_of(state.0, state.1).collect(), sink).await?;
        let rebuild = download.rebuild;
        let is_whole = rebuild.is_complete() && rebuild.compact_revision() <= revision;
        Ok(is_whole.then(|| rebuild.finish()))
    }

    /// Rebuilds the store without a warning. If the point is a time that may lie in a gap, also
    /// returns a description of that gap.
    pub(super) async fn rebuild_quietly(
        &self,
        cluster: &str,
        point: RestorePoint,
        sink: &mut dyn Sink,
    ) -> Result<(Rebuilt, Option<Gap>)> {
        let mut catalog = self.catalog(cluster, point).await?;
        let Some(mut state) = point.state(&catalog) else {
            bail!("{} does not reach back that far: see `kvorum ctl archive list`", self.url)
        };
        let wanted = state;
        // Other states may lie in a gap, because the changes lag behind them. But if the changes
        // after the wanted state have expired, a later gap is not the reason for their absence.
        let has_changes = catalog.changes.first().is_some_and(|it| it.after <= wanted.0.revision);
        let order = Catalog::order_of;
        let mut later = catalog.states.iter().filter(|it| order(it) > order(&wanted)).copied();
        let next = later.find(|(_, marker)| marker.after_gap || !has_changes);
        let mut damage = None;
        let mut download = loop {
            let mut download = Download::new(self, cluster, point, &catalog, state);
            match download.add(&catalog, catalog.objects_of(state.0, state.1).collect(), sink).await
            {
                Ok(()) => break download,
                Err(error) if !is_damage(&error) || error.is::<NotWritten>() => return Err(error),
                Err(error) => {
                    // An earlier state and the changes after it lead to the same store.
                    let error = damage.take().unwrap_or(error);
                    catalog = self.catalog(cluster, RestorePoint::Revision(0)).await?;
                    let earlier = catalog.states.iter().rfind(|it| order(it) < order(&state));
                    let Some(&earlier) = earlier else { return Err(error) };
                    (state, damage) = (earlier, Some(error));
                    sink.restart()?;
                }
            }
        };
        // The time of a gap's beginning is not known, because an idle cluster writes nothing.
        let gap_end = next.filter(|(_, marker)| marker.after_gap);
        let gap_end = gap_end.filter(|_| matches!(point, RestorePoint::Time(_)));
        let changes = catalog
            .changes_after(state.0.revision)
            .iter()
            .filter(|changes| gap_end.is_none_or(|(end, _)| changes.after < end.revision))
            .map(|&changes| Name::Changes(changes));
        let added = match download.add(&catalog, changes.collect(), sink).await {
            Err(error) if error.is::<NotWritten>() => return Err(error),
            added => added,
        };
        let is_damaged_at_end = match gap_end.filter(|_| added.is_ok()) {
            Some((end, _)) => !download.add_changes_at(&catalog, end.revision, sink).await?,
            None => false,
        };
        let rebuild = download.rebuild;
        let last = rebuild.revision();
        // Changes may lag behind a new state, but then its revision was not reported as archived.
        let is_cut_off = last < wanted.0.revision && (added.is_err() || wanted.1.after_gap);
        match damage {
            Some(error) if is_cut_off => return Err(error),
            Some(error) => warn!("an earlier full state is used, up to revision {last}: {error:#}"),
            None => {}
        }
        added?;
        if let RestorePoint::Revision(revision) = point {
            ensure!(last >= revision, "{} ends at revision {last}", self.url);
        }
        let gap = gap_end
            .filter(|(end, _)| !rebuild.is_complete() && last < end.revision || is_damaged_at_end);
        let gap = gap.map(|(end, marker)| {
            let until = format_time(marker.time_ms);
            let text = format!("{} has a hole from revision {last} until {until}", self.url);
            if last < end.revision { Gap::OfKeys(text) } else { Gap::OfUnversioned(text) }
        });
        let (lost, rebuilt) = (rebuild.lost_revision(), rebuild.finish());
        let Some(lost) = lost else { return Ok((rebuilt, gap)) };
        let loss = format!(
            "{} has lost changes of leases, users or roles after revision {lost}",
            self.url
        );
        // Later keys could lack their leases, or the authentication that has protected them.
        ensure!(
            matches!(point, RestorePoint::Time(_)) && rebuilt.moment.revision <= lost,
            "{loss} (`kvorum ctl archive list` shows what can be restored)"
        );
        Ok((rebuilt, gap.or(Some(Gap::OfUnversioned(loss)))))
    }
}

/// Refuses a time in the future. It is most likely a local time, and its restore would include the
/// very changes that it is meant to undo.
pub(super) fn check_not_in_future(point: RestorePoint) -> Result<()> {
    match point {
        RestorePoint::Time(time_ms) if time_ms > now_ms() + CLOCK_SKEW_MS => bail!(
            "{} is in the future, so nothing was restored: it is {} now. A time without an offset, \
             such as +01:00, is in UTC",
            format_time(time_ms),
            format_time(now_ms())
        ),
        _ => Ok(()),
    }
}

/// The description of a gap in which a time may lie, by what the gap may hide.
pub(super) enum Gap {
    OfKeys(String),
    /// Only changes of leases, users or roles.
    OfUnversioned(String),
}

/// A rebuild, and the source of its parts.
struct Download<'a> {
    archive: &'a Archive,
    cluster: &'a str,
    rebuild: Rebuild,
    /// The number of objects that were read, and of those that may be needed.
    done: u64,
    total: u64,
}

impl<'a> Download<'a> {
    fn new(
        archive: &'a Archive,
        cluster: &'a str,
        point: RestorePoint,
        catalog: &Catalog,
        (state, marker): (StateName, EndMarker),
    ) -> Self {
        let rebuild =
            Rebuild::new(point, Moment { time_ms: marker.time_ms, revision: state.revision });
        let changes = catalog.changes_after(state.revision).len();
        let total = (catalog.objects_of(state, marker).count() + changes) as u64;
        Self { archive, cluster, rebuild, done: 0, total }
    }

    /// Adds these objects, until the rebuild is complete.
    async fn add(
        &mut self,
        catalog: &Catalog,
        names: Vec<Name>,
        sink: &mut dyn Sink,
    ) -> Result<()> {
        let url = &self.archive.url;
        let mut parts = self.archive.read_all(self.cluster, names);
        while !self.rebuild.is_complete()
            && let Some((name, part)) = parts.next().await
        {
            self.done += 1;
            match (name, &part) {
                (Name::Changes(name), Err(error))
                    if is_damage(error) && catalog.has_rows_in_next(name) =>
                {
                    warn!("{error:#}");
                    self.rebuild.skip_part(name.after);
                    continue;
                }
                (Name::Changes(name), Ok(part))
                    if catalog.missing_before(name, part.previous).is_some() =>
                {
                    self.rebuild.skip_part(name.after);
                }
                _ => {}
            }
            let rows = self.rebuild.add_part(part?).with_context(|| {
                format!("{url} has a hole before this point in time (`kvorum ctl archive verify`)")
            })?;
            let (mut piece, mut bytes, count) = (Vec::new(), 0, rows.len());
            for (number, row) in (1..).zip(rows) {
                bytes += row.key.len() + row.value.len();
                piece.push(row);
                if bytes >= PIECE_BYTES || number == count {
                    sink.add(std::mem::take(&mut piece)).context(NotWritten)?;
                    sink.drain().await.context(NotWritten)?;
                    bytes = 0;
                }
            }
            sink.progress(Amount::Objects(self.done, self.total));
        }
        Ok(())
    }

    /// Adds the objects that begin at the revision of a gap's end, if the rebuild has reached it.
    /// They may be older than the gap, because leases and users change without a new revision.
    /// Returns false if one that is needed is damaged.
    async fn add_changes_at(
        &mut self,
        catalog: &Catalog,
        revision: i64,
        sink: &mut dyn Sink,
    ) -> Result<bool> {
        if self.rebuild.revision() != revision {
            return Ok(true);
        }
        let changes = catalog.changes.iter().filter(|changes| changes.after == revision);
        match self.add(catalog, changes.copied().map(Name::Changes).collect(), sink).await {
            Err(error) if is_damage(&error) && !error.is::<NotWritten>() => Ok(false),
            added => added.map(|()| true),
        }
    }
}

/// Marks an error of the sink, which an earlier state would not avoid.
#[derive(Debug)]
struct NotWritten;

impl std::fmt::Display for NotWritten {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("the restore has failed")
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn a_time_may_be_ahead_only_by_the_skew_of_clocks() {
        crate::simulate_clock(std::time::Duration::from_secs(1000));
        let ahead = |ms| check_not_in_future(RestorePoint::Time(now_ms() + ms));
        assert!(ahead(CLOCK_SKEW_MS).is_ok());
        assert!(ahead(CLOCK_SKEW_MS + 1).is_err());
    }
}
