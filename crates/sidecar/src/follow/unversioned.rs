//! Polls the followed cluster for the changes that no watch reports: leases, compactions, and
//! whether clients have to log in.

use std::collections::BTreeSet;
use std::time::Duration;

use api::Error;
use api::follow::FollowRequest;
use api::history::{GrantedLease, StoredAuth};
use api::lease::{
    LeaseLeasesRequest, LeaseLeasesResponse, LeaseTimeToLiveRequest, LeaseTimeToLiveResponse,
};
use api::watch::WatchCreateRequest;

use super::replica::Replica;
use crate::runtime::timeout;

/// How long a watch may take to say that its first revision is compacted.
const COMPACTED_MAX: Duration = Duration::from_millis(500);
/// The most new leases that one poll takes over.
pub(super) const NEW_LEASES: usize = 1000;

impl Replica {
    /// What has changed in the followed cluster besides keys.
    pub(super) async fn poll_unversioned(&self, cluster: u64) -> Result<FollowRequest, Error> {
        let local = self.local().await?;
        let mut part = FollowRequest { cluster, ..<_>::default() };
        let compacted = self.compacted().await?;
        if compacted > local.compact_revision && compacted <= local.revision {
            part.compact_revision = compacted;
        }
        let theirs = self.source.call::<LeaseLeasesResponse>(LeaseLeasesRequest {}).await?;
        let theirs: BTreeSet<i64> = theirs.leases.iter().map(|lease| lease.id).collect();
        let ours: BTreeSet<i64> = local.leases.iter().map(|lease| lease.id).collect();
        part.ended = ours.difference(&theirs).copied().collect();
        for &id in theirs.difference(&ours) {
            if part.granted.len() == NEW_LEASES {
                break;
            }
            let ask = LeaseTimeToLiveRequest { id, keys: false };
            let lease = self.source.call::<LeaseTimeToLiveResponse>(ask).await?;
            if lease.ttl >= 0 {
                part.granted.push(GrantedLease { id, ttl: lease.granted_ttl });
            }
        }
        let enabled = self.source.ask_auth_enabled().await?;
        if enabled != local.auth.enabled {
            part.auth = Some(switched(local.auth, enabled));
        }
        Ok(part)
    }

    /// The compact revision of the followed cluster; 0 if there was no compaction. Only a watch of
    /// compacted history tells it.
    async fn compacted(&self) -> Result<i64, Error> {
        // An empty key stands for the lowest one.
        let create = WatchCreateRequest { start_revision: 1, ..<_>::default() };
        let mut watch = self.source.watch(create);
        while let Some(Some(answer)) = timeout(COMPACTED_MAX, watch.next()).await {
            let answer = answer?;
            if answer.canceled {
                return Ok(answer.compact_revision);
            }
        }
        Ok(0)
    }
}

/// Users and roles, with logins switched on or off. The real users come only with a backup.
pub(super) fn switched(mut auth: StoredAuth, enabled: bool) -> StoredAuth {
    use api::auth::{ROOT, Role, User};
    (auth.enabled, auth.revision) = (enabled, auth.revision + 1);
    if !auth.users.iter().any(|user| user.name == ROOT) {
        let roles = vec![ROOT.to_owned()];
        auth.users.push(User { name: ROOT.into(), roles, ..User::default() });
    }
    if !auth.roles.iter().any(|role| role.name == ROOT) {
        auth.roles.push(Role { name: ROOT.into(), ..Role::default() });
    }
    auth
}
