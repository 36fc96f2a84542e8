//! How a member that does not lead finds out how far the leader has archived. The member keeps the
//! later history, so that it can continue the archive if it becomes the leader.

use std::time::Duration;

use anyhow::Result;
use api::history::HistoryPartRequest;
use archive::{Moment, Name, RestorePoint, Unversioned};

use super::history::{read_history, status};
use super::objects::Archive;
use super::series::UNVERSIONED_EVERY;
use crate::member::Member;
use crate::runtime::{now_ms, timeout};

/// How long the leader may take to confirm a sample, or to send its status.
const CONFIRM_TIMEOUT: Duration = Duration::from_secs(1);

#[derive(Default)]
pub(super) struct Observer {
    /// The revision at which the last object that was seen begins.
    listed_from: i64,
    /// A sample that the archive has not reached yet.
    awaited: Option<(Moment, Unversioned)>,
    /// The leases, users and roles of the last sample that the archive has reached.
    reached: Option<Unversioned>,
}

impl Observer {
    /// Advances `archived`: the revision up to which, and the time before which, all is archived.
    pub(super) async fn check(
        &mut self,
        archive: &Archive,
        member: &Member,
        cluster: &str,
        archived: &mut Moment,
    ) -> Result<()> {
        let now = sample(member).await?;
        if archived.revision < status(member).await?.header.revision {
            let last = self.last_revision(archive, cluster, archived.revision).await?;
            archived.revision = archived.revision.max(last);
        }
        let mut until_ms = 0;
        for (moment, unversioned) in [self.awaited.take(), now].into_iter().flatten() {
            if moment.revision > archived.revision {
                self.awaited = Some((moment, unversioned));
                break;
            }
            // Leases and users change without a revision, so only a later revision implies them.
            if moment.revision < archived.revision
                || self.reached.as_ref() == Some(&unversioned)
                || last_unversioned(archive, cluster).await?.as_ref() == Some(&unversioned)
            {
                until_ms = moment.time_ms;
                self.reached = Some(unversioned).filter(|_| moment.revision == archived.revision);
            }
        }
        // Only the leader has checked that those revisions are of this cluster's history.
        let checked_ms = match timeout(CONFIRM_TIMEOUT, member.leader_status()).await {
            Some(Ok((_, leader))) => leader.archived_until_ms,
            _ => 0,
        };
        archived.time_ms = archived.time_ms.max(until_ms.min(checked_ms));
        Ok(())
    }

    /// The revision from which a new leader would continue the archive.
    async fn last_revision(&mut self, archive: &Archive, cluster: &str, known: i64) -> Result<i64> {
        let mut end = None;
        if let Some(last) = archive.last_changes(cluster, self.listed_from).await? {
            end = Some(archive.read(cluster, Name::Changes(last)).await?.revision);
            self.listed_from = last.after;
        }
        if let Some(end) = end.filter(|&end| end > known) {
            return Ok(end);
        }
        // There are no new changes, but a full state may begin the series anew.
        let states = archive.states(cluster).await?.states;
        let start = states.iter().rfind(|(_, marker)| marker.after_gap || end.is_none());
        Ok(start.map_or(0, |(state, _)| state.revision))
    }
}

/// The member's revision, leases and users; `None` unless the leader confirms them.
async fn sample(member: &Member) -> Result<Option<(Moment, Unversioned)>> {
    let time_ms = now_ms();
    let Some(Ok(())) = timeout(CONFIRM_TIMEOUT, member.catch_up()).await else { return Ok(None) };
    let main = status(member).await?.header.revision + 1;
    let now = read_history(member, HistoryPartRequest { main, ..<_>::default() }).await?;
    let unversioned = Unversioned { leases: now.leases, auth: now.auth.unwrap_or_default() };
    Ok(Some((Moment { time_ms, revision: now.header.revision }, unversioned)))
}

/// The leases, users and roles of the newest moment, if one of the last objects has them.
async fn last_unversioned(archive: &Archive, cluster: &str) -> Result<Option<Unversioned>> {
    let catalog = archive.catalog(cluster, RestorePoint::Newest).await?;
    let Some(&(state, marker)) = catalog.states.last() else { return Ok(None) };
    let changes = catalog.changes_after(state.revision).iter().rev();
    let names = changes.map(|&changes| Name::Changes(changes)).chain([Name::End(state, marker)]);
    // Objects of deposed leaders may lie between those that count.
    let names: Vec<Name> = names.take(2 * UNVERSIONED_EVERY).collect();
    for name in names {
        let part = archive.read(cluster, name).await?;
        if part.revision >= state.revision && part.unversioned.is_some() {
            return Ok(part.unversioned);
        }
    }
    Ok(None)
}
