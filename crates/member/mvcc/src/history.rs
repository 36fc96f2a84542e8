//! Reads the history as rows (one per change, in etcd's encoding) for backups, and restores it.

use api::history::{
    GrantedLease, HistoryPartRequest, HistoryPartResponse, HistoryRow, HistorySize,
};
use api::kv::KeyValue;
use api::{Bytes, Error, Result, limits};

use crate::base::{Base, Damage, FRESH_REVISION, Summary};
use crate::budget::Budget;
use crate::encode;
use crate::key_version::{KeyVersion, Revision};
use crate::lease_list::LeaseList;
use crate::store::Store;

/// Reads one part of the history, of about a megabyte, in several steps.
#[derive(Clone, Debug)]
pub struct HistoryCursor {
    next: Revision,
    part: HistoryPartResponse,
    bytes: usize,
    request: HistoryPartRequest,
}

impl HistoryCursor {
    /// Begins to read the requested part.
    pub fn new(store: &Store, request: &HistoryPartRequest) -> Result<Self> {
        let mut part = HistoryPartResponse { backup: request.backup, ..<_>::default() };
        part.header.revision = request.revision;
        if request.revision == 0 {
            part.header.revision = store.revision;
            let granted = |(id, ttl)| GrantedLease::new(id, ttl);
            part.leases.reserve_exact(store.leases.len());
            part.leases.extend(store.leases.iter().map(granted));
            part.size = size_of_history(store).filter(|_| request.backup != 0);
        } else if request.revision > store.revision {
            return Err(Error::FutureRev);
        }
        let next = Revision { main: request.main, sub: request.sub };
        Ok(Self { next, part, bytes: 0, request: *request })
    }

    /// The leases that the part will have.
    pub fn leases_mut(&mut self) -> &mut [GrantedLease] {
        &mut self.part.leases
    }

    /// The request that this cursor answers.
    #[must_use]
    pub fn request(&self) -> &HistoryPartRequest {
        &self.request
    }

    /// Continues as far as the budget allows. Returns the part once it is complete.
    ///
    /// # Errors
    /// [`Error::Compacted`] if history was compacted beyond the last revision to read. That does
    /// not hold for a backup, whose caller has to postpone the purge.
    pub fn step(
        &mut self,
        store: &Store,
        budget: &mut Budget,
    ) -> Result<Option<HistoryPartResponse>> {
        let revision = self.part.header.revision;
        if revision < store.compact_revision && self.request.backup == 0 {
            return Err(Error::Compacted);
        }
        for item in store.stored_rows(self.next, revision) {
            let (at, row, encoded) = item?;
            if budget.is_spent() {
                self.next = at;
                return Ok(None);
            }
            if self.bytes >= limits::PIECE_BYTES {
                let Revision { main, sub } = at;
                self.part.next = Some(HistoryPartRequest { revision, main, sub, ..self.request });
                break;
            }
            let row = encode_row(at, &row, encoded);
            budget.spend(row.value.len());
            self.bytes += row.key.len() + row.value.len();
            self.part.rows.push(row);
        }
        self.part.compact_revision = store.compact_revision;
        Ok(Some(std::mem::take(&mut self.part)))
    }
}

/// The size of all rows of a store; `None` if its base does not count them.
fn size_of_history(store: &Store) -> Option<HistorySize> {
    let in_base = store.base().map_or(Some(0), |base| base.row_count())?;
    let in_memory: u64 = store.layers().map(|layer| layer.len() as u64).sum();
    Some(HistorySize { rows: in_base + in_memory, bytes: store.bytes() })
}

/// All rows of a base. The last item is an error if they do not add up to its summary.
pub fn rows_of(base: &dyn Base) -> impl Iterator<Item = Result<HistoryRow>> {
    let mut rows = base.rows(Revision::first(0));
    let mut missing = Some(base.summary().bytes);
    std::iter::from_fn(move || {
        let bytes = missing.take()?;
        let read = |(at, row)| Ok((at, encode::read_row(at, row)?));
        Some(match rows.next().map(|item| item.and_then(read)) {
            Some(Ok((at, row))) => {
                missing = Some(bytes.wrapping_sub(encode::row_bytes(&row)));
                Ok(history_row(at, &row))
            }
            Some(Err(damage)) => Err(damage.into()),
            None if bytes == 0 => return None,
            None => Err(Error::Damaged("its rows do not add up to its size".into())),
        })
    })
}

/// Encodes a change as a row. For a deletion, `row` has only its key and `mod_revision`.
#[must_use]
pub fn history_row(at: Revision, row: &KeyValue) -> HistoryRow {
    encode_row(at, row, None)
}

/// Like [`history_row`], but it takes the value from `encoded` if that has the right encoding.
fn encode_row(at: Revision, row: &KeyValue, encoded: Option<Bytes>) -> HistoryRow {
    let version = KeyVersion::of(at, row);
    // With its exact size, the vector never grows, and becomes `Bytes` without another allocation.
    let key_bytes = encode::stored_bytes(0, version) as usize;
    let value_bytes = encode::row_bytes(row) as usize - key_bytes;
    let mut key = Vec::with_capacity(key_bytes);
    encode::row_key(version, &mut key);
    // A restored row is longer if it has fields that this release does not know.
    let value = encoded.filter(|encoded| encoded.len() == value_bytes);
    HistoryRow { key: key.into(), value: value.unwrap_or_else(|| encode::row_value(row)) }
}

/// Decodes the revision from the key of a row. Fails if the key is malformed.
pub fn decode_row_key(key: &[u8]) -> Result<Revision, Damage> {
    let number = |offset| Some(i64::from_be_bytes(*key.get(offset..)?.first_chunk()?));
    let revision = || Some((number(0)?, u32::try_from(number(9)?).ok()?));
    let (main, sub) = revision().ok_or_else(|| Damage("a row has no revision".into()))?;
    Ok(Revision { main, sub })
}

/// The metadata of a restored store whose newest change is at `revision`; `bytes` and
/// `applied_state` are left empty. The last compaction is marked as not purged, because the backup
/// may still contain compacted versions.
pub fn summary(revision: i64, compact_revision: i64, leases: LeaseList) -> Summary {
    let empty = Summary::empty();
    Summary {
        revision: revision.max(compact_revision).max(FRESH_REVISION),
        compact_revision: if compact_revision > 0 {
            compact_revision
        } else {
            empty.compact_revision
        },
        leases,
        ..empty
    }
}
