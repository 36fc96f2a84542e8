//! Polls the followed cluster for the changes that no watch reports: leases, compactions, and
//! whether clients have to log in.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use api::Error;
use api::follow::FollowRequest;
use api::history::{GrantedLease, StoredAuth};
use api::lease::{
    LeaseLeasesRequest, LeaseLeasesResponse, LeaseTimeToLiveRequest, LeaseTimeToLiveResponse,
};
use futures_util::future::try_join_all;

use super::local::{self, Local};
use super::source::Source;
use crate::member::Member;
use crate::runtime::sleep;

/// The maximum number of new leases that one poll replicates.
pub(super) const MAX_LEASES_PER_POLL: usize = 1000;

/// The TTL, in seconds, of a lease that keys may name, and whose own TTL cannot be found out.
pub(super) const UNKNOWN_LEASE_TTL: i64 = 60;

/// The number of leases that a cutover looks up at once.
const CONCURRENT_LOOKUPS: usize = 32;

/// The followed cluster is asked for its leases this many times, until a member answers that does
/// not lag.
const LEASE_LIST_TRIES: u32 = 20;
const LEASE_LIST_DELAY: Duration = Duration::from_millis(100);

/// Builds a request with the differences between the followed cluster and the replica.
pub(super) async fn poll(
    source: &Source,
    member: &Member,
    cluster: u64,
) -> Result<FollowRequest, Error> {
    let local = local::state(member).await?;
    let compact_revision = new_compaction(source, &local).await?;
    let mut request = FollowRequest { cluster, compact_revision, ..<_>::default() };
    let theirs = source_leases(source, local.revision).await?;
    let ours: BTreeSet<i64> = local.leases.iter().map(|lease| lease.id).collect();
    request.ended = ours.difference(&theirs).copied().collect();
    for &id in theirs.difference(&ours) {
        if request.granted.len() == MAX_LEASES_PER_POLL {
            break;
        }
        let lease = source_lease(source, id).await?;
        // Keep a lease that has expired but is not revoked yet: its keys still exist.
        if lease.ttl > 0 {
            request.granted.push(lease);
        }
    }
    let enabled = source.fetch_auth_enabled().await?;
    if enabled != local.auth.enabled {
        request.auth = Some(with_auth_enabled(local.auth, enabled));
    }
    Ok(request)
}

/// Builds a request that makes the leases and the compact revision exactly those of the fenced
/// cluster. Unlike a poll it looks up every lease: an id may have been granted again.
pub(super) async fn behind_fence(
    source: &Source,
    member: &Member,
    cluster: u64,
) -> Result<FollowRequest, Error> {
    let theirs = current_source_leases(source).await?;
    let local = local::state(member).await?;
    let compact_revision = new_compaction(source, &local).await?;
    let mut ours: BTreeMap<_, _> = local.leases.iter().map(|our| (our.id, our.ttl)).collect();
    let mut granted = Vec::new();
    for ids in theirs.chunks(CONCURRENT_LOOKUPS) {
        let lookups: Vec<_> = ids.iter().map(|id| source_lease(source, *id)).collect();
        for lease in try_join_all(lookups).await? {
            match (ours.remove(&lease.id), lease.ttl > 0) {
                (known, true) if known != Some(lease.ttl) => granted.push(lease),
                (None, false) => granted.push(GrantedLease { ttl: UNKNOWN_LEASE_TTL, ..lease }),
                _ => {}
            }
        }
    }
    let ended = ours.into_keys().collect();
    Ok(FollowRequest { cluster, compact_revision, granted, ended, ..<_>::default() })
}

/// The compact revision of the followed cluster if the replica is to take it over, or else 0.
async fn new_compaction(source: &Source, local: &Local) -> Result<i64, Error> {
    let known = local.compact_revision.max(1);
    let compact_revision = source.first_readable(known, local.revision).await?;
    // Keep the history while the replicator has a gap: the followed cluster may have been restored.
    let is_new = compact_revision > known && !source.is_compacted(local.revision).await?;
    Ok(if is_new { compact_revision } else { 0 })
}

/// A lease of the followed cluster. Its TTL is 0 if it does not exist.
async fn source_lease(source: &Source, id: i64) -> Result<GrantedLease, Error> {
    let lookup = LeaseTimeToLiveRequest { id, keys: false };
    let lease = source.call::<LeaseTimeToLiveResponse>(lookup).await?;
    Ok(GrantedLease::new(id, lease.granted_ttl))
}

/// The ids of the leases, from a member that has applied all that happened before this call. No
/// revision shows that, so the member must have answered a linearizable read.
async fn current_source_leases(source: &Source) -> Result<Vec<i64>, Error> {
    let mut current = BTreeSet::new();
    for round in 0..LEASE_LIST_TRIES {
        // Vary the number of calls, or a balancer that takes turns could always miss.
        for _ in 0..=round % 2 {
            current.insert(source.current_member().await?);
        }
        let list = source.call::<LeaseLeasesResponse>(LeaseLeasesRequest {}).await?;
        if current.contains(&list.header.member_id) {
            return Ok(list.leases.iter().map(|lease| lease.id).collect());
        }
    }
    Err(lagging_list())
}

/// The ids of the followed cluster's leases. A member lists them without asking its leader, so
/// it must have reached `revision`, or it could omit the lease of a replicated key.
async fn source_leases(source: &Source, revision: i64) -> Result<BTreeSet<i64>, Error> {
    for _ in 0..LEASE_LIST_TRIES {
        let list = source.call::<LeaseLeasesResponse>(LeaseLeasesRequest {}).await?;
        if list.header.revision >= revision {
            return Ok(list.leases.iter().map(|lease| lease.id).collect());
        }
        sleep(LEASE_LIST_DELAY).await;
    }
    Err(lagging_list())
}

fn lagging_list() -> Error {
    Error::Unavailable("kvorum: the member that lists the leases lags behind".into())
}

/// Turns authentication on or off, and adds a placeholder root user and role if there is no root.
/// The real users can only be read from a backup.
pub(super) fn with_auth_enabled(mut auth: StoredAuth, enabled: bool) -> StoredAuth {
    use api::auth::{ROOT, Role, User};
    auth.enabled = enabled;
    if auth.users.iter().any(|user| user.name == ROOT) {
        return auth;
    }
    auth.users.push(User { name: ROOT.into(), roles: vec![ROOT.to_owned()], ..User::default() });
    if !auth.roles.iter().any(|role| role.name == ROOT) {
        auth.roles.push(Role { name: ROOT.into(), ..Role::default() });
    }
    auth
}
