//! Reads the initial keys of a branch, from the cluster or from its archive.

use std::collections::BTreeSet;

use api::history::{ArchiveRangeRequest, GrantedLease};
use api::kv::{KeyValue, RangeRequest};
use api::session::Response;
use api::{Error, Message as _, Result};
use client::Timeouts;
use leptos::prelude::*;

use crate::branch::rules::branch::{self, BYTES_MAX};
use crate::keys::rules::scope::Scope;
use crate::keys::state::leases;
use crate::page::state::connection::{Connection, TIMEOUTS};
use crate::page::state::pager::RangePager;
use crate::shared::rules::progress::Progress;
use crate::shared::rules::text;

/// The server may have to load the whole archive before it answers.
const ARCHIVE_TIMEOUTS: Timeouts = Timeouts { total: 10 * 60 * 1000, ..TIMEOUTS };
/// The TTL for leases that cannot be read, for those that have expired since the copied revision,
/// and for those that come with a key that is taken from the cluster later. A branch's leases never
/// expire, but an export carries their TTLs.
pub(super) const DEFAULT_TTL: i64 = 60;

/// The keys that were read so far.
pub(crate) struct KeyCopy {
    origin: Connection,
    progress: RwSignal<Progress>,
    pairs: Vec<KeyValue>,
    bytes: usize,
    pub(crate) cluster: u64,
    pub(crate) revision: i64,
}

impl KeyCopy {
    /// Reads the keys with the prefix `folder`. `at` is a revision, a time, or empty for the newest
    /// revision.
    pub(crate) async fn read(
        origin: Connection,
        folder: &str,
        at: &str,
        progress: RwSignal<Progress>,
    ) -> Result<Self> {
        let new =
            || Self { origin, progress, pairs: Vec::new(), bytes: 0, cluster: 0, revision: 0 };
        // If `at` is not a revision, it is a time, which only the archive can resolve.
        let Ok(scope) = Scope::parse(folder, at, false) else {
            return new().read_archive(folder, at).await;
        };
        match new().read_store(&scope).await {
            Err(Error::Compacted) if !at.is_empty() => {
                new().read_archive(folder, at).await.map_err(|error| {
                    Error::Invalid(format!("revision {at} has been compacted ({error})"))
                })
            }
            result => result,
        }
    }

    async fn read_store(mut self, scope: &Scope) -> Result<Self> {
        let mut pager =
            RangePager::new(self.origin, RangeRequest { keys_only: false, ..scope.range(0) });
        while let Some(part) = pager.next().await? {
            if self.revision == 0 {
                self.cluster = part.header.cluster_id;
                self.revision = scope.revision.unwrap_or(part.header.revision);
            }
            self.add(part.kvs)?;
        }
        Ok(self)
    }

    async fn read_archive(mut self, folder: &str, at: &str) -> Result<Self> {
        self.progress.set(Progress::Busy("The server reads its archive…".into()));
        let mut at = at.to_owned();
        loop {
            let after = self.pairs.last().map(|pair| pair.key.clone()).unwrap_or_default();
            let request =
                ArchiveRangeRequest { at, prefix: folder.to_owned().into(), after }.into();
            let answer = self.origin.request_within(&request, ARCHIVE_TIMEOUTS).await.result?;
            let Response::ArchiveRange(part) = answer else {
                return Err(crate::page::state::connection::unexpected_response());
            };
            (self.cluster, self.revision) = (part.header.cluster_id, part.header.revision);
            self.add(part.kvs)?;
            if !part.more {
                return Ok(self);
            }
            at = self.revision.to_string();
        }
    }

    fn add(&mut self, pairs: Vec<KeyValue>) -> Result<()> {
        self.bytes += pairs.iter().map(KeyValue::encoded_len).sum::<usize>();
        if self.bytes > BYTES_MAX {
            let max = text::size(BYTES_MAX as u64);
            return Err(Error::Invalid(format!("a branch holds at most {max}: choose a prefix")));
        }
        self.pairs.extend(pairs);
        let read = text::keys(self.pairs.len() as u64);
        self.progress.set(Progress::Busy(format!("{read} copied…")));
        Ok(())
    }

    /// The backup from which the branch's member starts.
    pub(crate) async fn into_backup(self) -> Vec<u8> {
        let mut ids = BTreeSet::new();
        ids.extend(self.pairs.iter().map(|pair| pair.lease));
        let ttls = leases::times_to_live(self.origin, &self.pairs).await.unwrap_or_default();
        let ttl = |id| ttls.get(&id).copied().filter(|ttl| *ttl > 0).unwrap_or(DEFAULT_TTL);
        let lease = |id| (id != 0).then(|| GrantedLease::new(id, ttl(id)));
        let leases = ids.into_iter().filter_map(lease).collect();
        branch::backup(self.pairs, self.revision, leases)
    }
}
