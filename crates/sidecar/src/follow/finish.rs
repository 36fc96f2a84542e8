//! `kvorum ctl follow finish`: clients move from the followed cluster to this one.
//!
//! ```text
//!  followed cluster   writes … 120 │ alarm CORRUPT: no more writes, reads and watches go on
//!  this cluster       … 118 … 120 ─┴─► 120, then writes of its own: 121 …
//! ```

use api::follow::{FinishResponse, FollowRequest};
use api::history::StoredAuth;
use api::maintenance::{AlarmAction, AlarmRequest, AlarmResponse, AlarmType};
use api::{Code, Error};

use super::replica::Replica;
use super::unversioned::NEW_LEASES;
use crate::USER_LOG;

impl Replica {
    /// Stops the writes of the followed cluster, waits for its last one, and lets this cluster take
    /// writes.
    pub(crate) async fn finish(&self) -> Result<FinishResponse, Error> {
        let status = self.source.status().await?;
        let cluster = status.header.cluster_id;
        if !self.source.settings.prefix.is_empty() {
            let text = "kvorum: this cluster has only the keys of --follow-prefix";
            return Err(Error::Other(Code::FailedPrecondition, text.into()));
        }
        // Whatever can fail or take long comes before writes are stopped.
        self.reach(self.source.newest().await?).await?;
        let users = self.users().await?;
        let alarm = AlarmRequest {
            action: AlarmAction::Activate.into(),
            member_id: status.header.member_id,
            alarm: AlarmType::Corrupt.into(),
        };
        self.source.call::<AlarmResponse>(alarm).await?;
        let finished = self.take_last(cluster, users).await.map_err(|error| {
            Error::Unavailable(format!(
                "kvorum: cluster {cluster:x} takes no writes now, and this one does not either: \
                 {error}. Try again, or let the other one go on with `etcdctl alarm disarm`"
            ))
        })?;
        tracing::warn!(
            target: USER_LOG,
            "this cluster takes writes from now on, and cluster {cluster:x} takes none: it has the \
             alarm CORRUPT"
        );
        Ok(finished)
    }

    async fn take_last(
        &self,
        cluster: u64,
        users: Option<StoredAuth>,
    ) -> Result<FinishResponse, Error> {
        self.reach(self.source.newest().await?).await?;
        let mut part = self.poll_unversioned(cluster).await?;
        while part.granted.len() == NEW_LEASES {
            self.send(part).await?;
            part = self.poll_unversioned(cluster).await?;
        }
        part.auth = users.or(part.auth);
        let header = self.send(FollowRequest { finished: true, ..part }).await?.header;
        Ok(FinishResponse { header, cluster })
    }

    /// Users and roles with their passwords, which only a backup has; `None` if there are none.
    async fn users(&self) -> Result<Option<StoredAuth>, Error> {
        let status = self.source.auth_status().await?;
        if status.is_some_and(|status| !status.enabled && status.auth_revision <= 1) {
            return Ok(None);
        }
        Ok(Some(self.source.load().await?.auth))
    }
}
