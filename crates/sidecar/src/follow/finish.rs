//! `kvorum ctl follow finish`: the cutover, after which this cluster accepts writes in place of the
//! followed cluster.
//!
//! ```text
//!  followed cluster   writes … 120 │ alarm CORRUPT: writes stop, reads and watches continue
//!  this cluster       … 118 … 120 ─┴─► 120, then writes of its own: 121 …
//! ```

use api::follow::{FinishResponse, FollowRequest};
use api::history::StoredAuth;
use api::maintenance::{AlarmAction, AlarmRequest, AlarmResponse, AlarmType};
use api::{Code, Error};

use super::replica::Replica;
use super::unversioned::MAX_LEASES_PER_POLL;
use crate::USER_LOG;

impl Replica {
    /// Blocks writes in the followed cluster, replicates its last changes, and stops following.
    pub(crate) async fn finish(&self) -> Result<FinishResponse, Error> {
        let status = self.source.status().await?;
        let cluster = status.header.cluster_id;
        if !self.source.settings.prefix.is_empty() {
            let text = "kvorum: this cluster has only the keys of --follow-prefix";
            return Err(Error::Other(Code::FailedPrecondition, text.into()));
        }
        // Do the slow and fallible steps first, to keep the write outage short.
        self.wait_for_revision(self.source.newest().await?).await?;
        let users = self.users().await?;
        let alarm = AlarmRequest {
            action: AlarmAction::Activate.into(),
            member_id: status.header.member_id,
            alarm: AlarmType::Corrupt.into(),
        };
        self.source.call::<AlarmResponse>(alarm).await?;
        let finished = self.replicate_rest(cluster, users).await.map_err(|error| {
            Error::Unavailable(format!(
                "kvorum: neither cluster {cluster:x} nor this cluster accepts writes now: {error}. \
                 Try again, or unblock cluster {cluster:x} with `etcdctl alarm disarm`"
            ))
        })?;
        tracing::warn!(
            target: USER_LOG,
            "this cluster now accepts writes, and cluster {cluster:x} rejects them: it has the \
             alarm CORRUPT"
        );
        Ok(finished)
    }

    async fn replicate_rest(
        &self,
        cluster: u64,
        users: Option<StoredAuth>,
    ) -> Result<FinishResponse, Error> {
        self.wait_for_revision(self.source.newest().await?).await?;
        let mut request = self.poll_unversioned(cluster).await?;
        while request.granted.len() == MAX_LEASES_PER_POLL {
            self.propose(request).await?;
            request = self.poll_unversioned(cluster).await?;
        }
        request.auth = users.or(request.auth);
        let header = self.propose(FollowRequest { finished: true, ..request }).await?.header;
        Ok(FinishResponse { header, cluster })
    }

    /// Loads users, roles and passwords from a backup of the followed cluster, because no other
    /// call returns them all. Returns `None` if they were never set up.
    async fn users(&self) -> Result<Option<StoredAuth>, Error> {
        let status = self.source.auth_status().await?;
        if status.is_some_and(|status| !status.enabled && status.auth_revision <= 1) {
            return Ok(None);
        }
        Ok(Some(self.source.load().await?.auth))
    }
}
