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

use super::replica::Replica;
use crate::runtime::sleep;

/// The maximum number of new leases that one poll replicates.
pub(super) const MAX_LEASES_PER_POLL: usize = 1000;

/// The followed cluster is asked for its leases this many times, until a member answers that does
/// not lag.
const LEASE_LIST_TRIES: u32 = 20;
const LEASE_LIST_DELAY: Duration = Duration::from_millis(100);

impl Replica {
    /// Builds a request with the differences between the followed cluster and the replica.
    pub(super) async fn poll_unversioned(&self, cluster: u64) -> Result<FollowRequest, Error> {
        let local = self.local().await?;
        let mut request = FollowRequest { cluster, ..<_>::default() };
        let known = local.compact_revision.max(1);
        let compact_revision = self.source.first_readable(known, local.revision).await?;
        // Keep the history while the feed has a gap: the followed cluster may have been restored.
        if compact_revision > known && !self.source.is_compacted(local.revision).await? {
            request.compact_revision = compact_revision;
        }
        let theirs = self.source_leases(local.revision).await?;
        let ours: BTreeSet<i64> = local.leases.iter().map(|lease| lease.id).collect();
        request.ended = ours.difference(&theirs).copied().collect();
        for &id in theirs.difference(&ours) {
            if request.granted.len() == MAX_LEASES_PER_POLL {
                break;
            }
            let lookup = LeaseTimeToLiveRequest { id, keys: false };
            let lease = self.source.call::<LeaseTimeToLiveResponse>(lookup).await?;
            // Keep a lease that has expired but is not revoked yet: its keys still exist.
            if lease.granted_ttl > 0 {
                request.granted.push(GrantedLease { id, ttl: lease.granted_ttl });
            }
        }
        let enabled = self.source.fetch_auth_enabled().await?;
        if enabled != local.auth.enabled {
            request.auth = Some(with_auth_enabled(local.auth, enabled));
        }
        Ok(request)
    }

    /// The ids of the followed cluster's leases. A member lists them without asking its leader, so
    /// it must have reached `revision`, or it could omit the lease of a replicated key.
    async fn source_leases(&self, revision: i64) -> Result<BTreeSet<i64>, Error> {
        for _ in 0..LEASE_LIST_TRIES {
            let list = self.source.call::<LeaseLeasesResponse>(LeaseLeasesRequest {}).await?;
            if list.header.revision >= revision {
                return Ok(list.leases.iter().map(|lease| lease.id).collect());
            }
            sleep(LEASE_LIST_DELAY).await;
        }
        Err(Error::Unavailable("kvorum: the member that lists the leases lags behind".into()))
    }
}

/// Turns authentication on or off, and adds a placeholder root user and role if they are missing.
/// The real users can only be read from a backup.
pub(super) fn with_auth_enabled(mut auth: StoredAuth, enabled: bool) -> StoredAuth {
    use api::auth::{ROOT, Role, User};
    auth.enabled = enabled;
    if !auth.users.iter().any(|user| user.name == ROOT) {
        let roles = vec![ROOT.to_owned()];
        auth.users.push(User { name: ROOT.into(), roles, ..User::default() });
    }
    if !auth.roles.iter().any(|role| role.name == ROOT) {
        auth.roles.push(Role { name: ROOT.into(), ..Role::default() });
    }
    auth
}
