//! Keeps a new, empty cluster from forming beside an archive that has data, or may have: lost data
//! directories must not be mistaken for an empty store.
//!
//! The host of a cluster of one asks before its start. One of several members starts at once,
//! because it may be about to join a cluster that has formed. Its node gives no vote for a new
//! cluster until [`check_while_founding`] allows that.
//!
//! A member that has only waited so far may still restore the archive. If the others have formed
//! their cluster meanwhile, that admits it only with the data that they began with: what the
//! archive had before, which may be nothing.

use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context, Result, bail};
use api::sidecar::ArchiveCheck;
use archive::RestorePoint;
use tracing::warn;

use super::objects::Archive;
use crate::member::Member;
use crate::runtime::sleep;

/// The pause before an archive that cannot be read is asked again.
const RETRY_PAUSE: Duration = Duration::from_secs(2);

/// Whether a member that has waited still takes part in forming its cluster.
pub(super) enum Start {
    InTime,
    /// The others may have formed it, from the data of this archived cluster or from none.
    Late(Option<String>),
}

impl Archive {
    /// Fails unless the archive is known to have no data.
    pub async fn check_unused(&self) -> Result<()> {
        match self.refusal().await? {
            Some(refusal) => bail!(refusal),
            None => Ok(()),
        }
    }

    /// What a member restores that has waited for the others since this time.
    pub(super) async fn start_after_waiting(&self, point: RestorePoint, since_ms: u64) -> Start {
        let find = async {
            let Some(formed) = self.begun_after(since_ms).await? else { return Ok(Start::InTime) };
            let origin = self.newest_begun_by(point, since_ms).await?;
            let action = origin.as_ref().map_or("nothing".into(), |id| format!("cluster {id}"));
            warn!(
                "cluster {formed} has formed while this member has waited. To join it, this member \
                 restores what the archive had before: {action}"
            );
            anyhow::Ok(Start::Late(origin))
        };
        find.await.unwrap_or_else(|error| {
            warn!(
                "this member restores nothing, and joins its cluster if that has formed. \
                 Otherwise restart it once it can read its archive: {error:#}"
            );
            Start::Late(None)
        })
    }

    /// The message for the user, if the archive has data. Fails if it cannot be read.
    async fn refusal(&self) -> Result<Option<String>> {
        let newest = self.newest_cluster(RestorePoint::Newest).await.context(
            "this member has no data, and forms no new cluster until it can read its archive, \
             which may have some",
        )?;
        Ok(newest.map(|cluster| {
            format!(
                "this member has no data, but {} holds the data of cluster {cluster}. Add \
                 --archive-restore to restore its latest revision (`restore` in open(), \
                 ARCHIVE_RESTORE on Cloudflare, Rewind in the web UI), or choose another directory \
                 or prefix as the archive to start empty",
                self.url
            )
        }))
    }
}

/// Tells the node whether it may form a new cluster, if it is about to.
pub(super) async fn check_while_founding(archive: Archive, member: Arc<Member>) {
    member.until(|state| state.is_founding).await;
    while member.state().is_founding {
        let found = archive.refusal().await;
        let is_known = found.is_ok();
        let refusal = found.unwrap_or_else(|error| Some(format!("{error:#}")));
        member.host.send(ArchiveCheck { refusal }.into());
        if is_known {
            return;
        }
        sleep(RETRY_PAUSE).await;
    }
}
