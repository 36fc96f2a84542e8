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

/// How long to wait for a watch to report that its start revision is compacted.
const COMPACTED_TIMEOUT: Duration = Duration::from_millis(500);
/// The maximum number of new leases that one poll replicates.
pub(super) const MAX_LEASES_PER_POLL: usize = 1000;

impl Replica {
    /// Builds a request with the differences between the followed cluster and the replica.
    pub(super) async fn poll_unversioned(&self, cluster: u64) -> Result<FollowRequest, Error> {
        let local = self.local().await?;
        let mut request = FollowRequest { cluster, ..<_>::default() };
        let compact_revision = self.source_compact_revision().await?;
        if compact_revision > local.compact_revision && compact_revision <= local.revision {
            request.compact_revision = compact_revision;
        }
        let theirs = self.source.call::<LeaseLeasesResponse>(LeaseLeasesRequest {}).await?;
        let theirs: BTreeSet<i64> = theirs.leases.iter().map(|lease| lease.id).collect();
        let ours: BTreeSet<i64> = local.leases.iter().map(|lease| lease.id).collect();
        request.ended = ours.difference(&theirs).copied().collect();
        for &id in theirs.difference(&ours) {
            if request.granted.len() == MAX_LEASES_PER_POLL {
                break;
            }
            let lookup = LeaseTimeToLiveRequest { id, keys: false };
            let lease = self.source.call::<LeaseTimeToLiveResponse>(lookup).await?;
            if lease.ttl >= 0 {
                request.granted.push(GrantedLease { id, ttl: lease.granted_ttl });
            }
        }
        let enabled = self.source.fetch_auth_enabled().await?;
        if enabled != local.auth.enabled {
            request.auth = Some(with_auth_enabled(local.auth, enabled));
        }
        Ok(request)
    }

    /// The compact revision of the followed cluster; 0 if there was no compaction. etcd reports it
    /// only when it cancels a watch of compacted history.
    async fn source_compact_revision(&self) -> Result<i64, Error> {
        // Watch only the smallest key (the default), because no events are needed.
        let create = WatchCreateRequest { start_revision: 1, ..<_>::default() };
        let mut watch = self.source.watch(create);
        while let Some(Some(answer)) = timeout(COMPACTED_TIMEOUT, watch.next()).await {
            let answer = answer?;
            if answer.canceled {
                return Ok(answer.compact_revision);
            }
        }
        Ok(0)
    }
}

/// Turns authentication on or off, and adds a placeholder root user and role if they are missing.
/// The real users can only be read from a backup.
pub(super) fn with_auth_enabled(mut auth: StoredAuth, enabled: bool) -> StoredAuth {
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
