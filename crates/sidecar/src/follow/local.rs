//! Reads the local store of a read replica: the data that it has copied from the followed cluster.

use std::collections::BTreeSet;

use api::history::{GrantedLease, HistoryPartRequest, HistoryPartResponse, StoredAuth};
use api::kv::KeyValue;
use api::{Bytes, Message as _, Result};
use mvcc::history::decode_row_key;

use super::replica::Replica;

/// The state of this cluster, without its keys.
pub(super) struct Local {
    pub(super) revision: i64,
    pub(super) compact_revision: i64,
    pub(super) leases: Vec<GrantedLease>,
    pub(super) auth: StoredAuth,
}

impl Replica {
    /// Reads a part of the replica's history, even while an import is incomplete.
    async fn history(&self, part: HistoryPartRequest) -> Result<HistoryPartResponse> {
        self.member.call(HistoryPartRequest { incomplete: true, ..part }).await
    }

    pub(super) async fn local(&self) -> Result<Local> {
        let part = self.history(HistoryPartRequest { main: i64::MAX, ..<_>::default() }).await?;
        let HistoryPartResponse { header, compact_revision, leases, auth, .. } = part;
        let auth = auth.unwrap_or_default();
        Ok(Local { revision: header.revision, compact_revision, leases, auth })
    }

    /// The keys that exist in this cluster, and its revision.
    pub(super) async fn keys(&self) -> Result<(BTreeSet<Bytes>, i64)> {
        let (mut keys, mut revision) = (BTreeSet::new(), 0);
        let mut next = Some(HistoryPartRequest::default());
        while let Some(part) = next {
            let part = self.history(part).await?;
            for row in part.rows {
                let pair = KeyValue::decode(row.value).unwrap_or_default();
                match pair.version {
                    0 => keys.remove(&pair.key),
                    _ => keys.insert(pair.key),
                };
            }
            (next, revision) = (part.next, part.header.revision);
        }
        Ok((keys, revision))
    }

    /// The changes at this cluster's newest revision.
    pub(super) async fn newest_changes(&self, revision: i64) -> Result<Vec<KeyValue>> {
        let part = HistoryPartRequest { main: revision, revision, ..<_>::default() };
        let rows = self.history(part).await?.rows.into_iter();
        let pair = |row: api::history::HistoryRow| {
            let pair = KeyValue::decode(row.value).unwrap_or_default();
            let mod_revision = decode_row_key(&row.key).map_or(0, |at| at.main);
            KeyValue { mod_revision, ..pair }
        };
        Ok(rows.map(pair).collect())
    }
}
