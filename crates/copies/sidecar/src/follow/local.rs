//! Reads and changes the local store of a read replica: the data that it has copied from the
//! followed cluster.

use std::collections::BTreeMap;
use std::hash::{DefaultHasher, Hasher as _};

use api::follow::{FollowRequest, FollowResponse, OutOfBand};
use api::history::{GrantedLease, HistoryPartRequest, HistoryPartResponse, HistoryRow, StoredAuth};
use api::kv::KeyValue;
use api::{Bytes, Message as _, Result};

use super::batcher::cut_slices;
use crate::member::Member;

/// The state of this cluster, without its keys.
pub(super) struct Local {
    pub(super) revision: i64,
    pub(super) compact_revision: i64,
    pub(super) leases: Vec<GrantedLease>,
    pub(super) auth: StoredAuth,
}

/// A version of a key, without its value.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) struct Version {
    pub(super) lease: i64,
    /// A hash of the whole key-value pair.
    hash: u64,
}

impl Version {
    /// The key of a row, and its version; `None` for a deletion.
    pub(super) fn of(row: &HistoryRow) -> (Bytes, Option<Self>) {
        let pair = KeyValue::decode(row.value.clone()).unwrap_or_default();
        let mut hasher = DefaultHasher::new();
        hasher.write(&pair.encode_to_vec());
        let version = Self { lease: pair.lease, hash: hasher.finish() };
        // Copy the key, so that it does not keep the value in memory.
        (Bytes::copy_from_slice(&pair.key), (pair.version > 0).then_some(version))
    }
}

/// Proposes changes of the followed cluster to this cluster's raft log.
pub(super) async fn propose(member: &Member, mut request: FollowRequest) -> Result<FollowResponse> {
    for slice in cut_slices(&mut request) {
        member.call::<FollowResponse>(slice).await?;
    }
    member.call(request).await
}

/// Proposes a request that does not come from the replicator, and may overlap with an import.
pub(super) async fn propose_out_of_band(
    member: &Member,
    state: OutOfBand,
    request: FollowRequest,
) -> Result<FollowResponse> {
    let cluster = member.state().followed;
    propose(member, FollowRequest { cluster, out_of_band: Some(state.into()), ..request }).await
}

/// Reads a part of the replica's history, even while an import is incomplete.
pub(super) async fn history(
    member: &Member,
    part: HistoryPartRequest,
) -> Result<HistoryPartResponse> {
    member.call(HistoryPartRequest { incomplete: true, ..part }).await
}

pub(super) async fn state(member: &Member) -> Result<Local> {
    let part = history(member, HistoryPartRequest { main: i64::MAX, ..<_>::default() }).await?;
    let HistoryPartResponse { header, compact_revision, leases, auth, .. } = part;
    let auth = auth.unwrap_or_default();
    Ok(Local { revision: header.revision, compact_revision, leases, auth })
}

/// The keys that exist in this cluster.
pub(super) async fn keys(member: &Member) -> Result<BTreeMap<Bytes, Version>> {
    let mut keys = BTreeMap::new();
    let mut next = Some(HistoryPartRequest::default());
    while let Some(part) = next {
        let part = history(member, part).await?;
        for row in &part.rows {
            match Version::of(row) {
                (key, None) => keys.remove(&key),
                (key, Some(version)) => keys.insert(key, version),
            };
        }
        next = part.next;
    }
    Ok(keys)
}

/// The keys that the revisions from `first` to `last` have changed, the newest change first. It
/// reads about a megabyte at most.
pub(super) async fn changed_keys(member: &Member, first: i64, last: i64) -> Result<Vec<Bytes>> {
    // Begin after revision 1, or the member would postpone its purges as for a backup.
    let part = HistoryPartRequest { main: first.max(2), revision: last, ..<_>::default() };
    Ok(history(member, part).await?.rows.iter().rev().map(|row| Version::of(row).0).collect())
}
