//! Loads all data of the followed cluster into memory.

use std::time::Duration;

use api::history::{GrantedLease, HistoryRow, StoredAuth};
use api::kv::{KeyValue, RangeRequest, RangeResponse};
use api::{Bytes, Code, Error, Message as _, Result, prefix_range};
use backup::Import;
use mvcc::Revision;
use mvcc::history::{decode_row_key, history_row};

use super::source::{Source, normalized, transient};
use super::unversioned::with_auth_enabled;
use crate::runtime::timeout;

const PAGE_KEYS: i64 = 200;
/// The longest wait for the next part of a backup.
const PART_TIMEOUT: Duration = Duration::from_secs(5 * 60);

pub(super) struct Loaded {
    /// The changes, in the order of their revisions.
    pub(super) rows: Vec<HistoryRow>,
    /// The newest revision that the rows or the compaction show.
    pub(super) revision: i64,
    pub(super) compact_revision: i64,
    pub(super) leases: Vec<GrantedLease>,
    pub(super) auth: StoredAuth,
    /// Whether etcd's HashKV includes a row that is not among `rows`: see [`Import::has_bump`].
    pub(super) has_bump: bool,
}

impl Source {
    /// Loads a backup. If that does not fit in memory and only a prefix is followed, loads the
    /// current keys with that prefix instead, without their history.
    pub(super) async fn load(&self) -> Result<Loaded> {
        match self.load_backup().await {
            Err(Error::Other(Code::FailedPrecondition, _)) if !self.settings.prefix.is_empty() => {
                self.load_keys().await
            }
            loaded => loaded,
        }
    }

    fn check_size(&self, bytes: u64) -> Result<()> {
        let max = self.settings.memory_bytes;
        if bytes <= max {
            return Ok(());
        }
        let text = format!(
            "kvorum: the data to follow has at least {bytes} bytes, and this host can load \
             {max}: follow a prefix with fewer keys, or use `kvorum server`"
        );
        Err(Error::Other(Code::FailedPrecondition, text))
    }

    /// Loads a backup. It is the state of one member, which may lag behind the others.
    pub(super) async fn load_backup(&self) -> Result<Loaded> {
        self.check_size(u64::try_from(self.status().await?.db_size).unwrap_or(0))?;
        let broken = |reason: String| {
            Error::Unavailable(format!("kvorum: the backup of the followed cluster: {reason}"))
        };
        let mut stream = self.snapshot();
        let (mut file, mut remaining) = (Vec::new(), u64::MAX);
        while let Some(Some(part)) = timeout(PART_TIMEOUT, stream.next()).await {
            let part = part.map_err(|error| transient(normalized(error)))?;
            if remaining == u64::MAX {
                // On the first part, allocate the whole file. `remaining_bytes` does not count its
                // trailing SHA-256.
                let rest = usize::try_from(part.remaining_bytes).unwrap_or(0);
                file.reserve_exact(part.blob.len() + rest + 32);
            }
            file.extend_from_slice(&part.blob);
            remaining = part.remaining_bytes;
        }
        if remaining != 0 {
            return Err(broken("it ended before it was complete".into()));
        }
        read_backup(file.into()).map_err(|reason| broken(reason.to_string()))
    }

    async fn load_keys(&self) -> Result<Loaded> {
        let (key, range_end) = prefix_range(&self.settings.prefix);
        let mut range = RangeRequest { key, range_end, limit: PAGE_KEYS, ..<_>::default() };
        range.revision = self.newest().await?;
        let (mut pairs, mut bytes) = (Vec::new(), 0);
        loop {
            let page: RangeResponse = self.call(range.clone()).await?;
            bytes += page.encoded_len() as u64;
            self.check_size(bytes)?;
            pairs.extend(page.kvs);
            let Some(last) = pairs.last().filter(|_| page.more) else { break };
            range.key = [&*last.key, &[0]].concat().into();
        }
        pairs.sort_by_key(|pair| pair.mod_revision);
        let revisions = pairs.chunk_by(|a, b| a.mod_revision == b.mod_revision);
        let rows = revisions.flat_map(|pairs| (0..).zip(pairs));
        let rows = rows
            .map(|(sub, pair)| history_row(Revision { main: pair.mod_revision, sub }, pair))
            .collect();
        let auth = with_auth_enabled(StoredAuth::default(), self.fetch_auth_enabled().await?);
        // Leave the leases empty: the replica polls for them periodically.
        let revision = range.revision;
        Ok(Loaded {
            rows,
            revision,
            compact_revision: revision,
            leases: Vec::new(),
            auth,
            has_bump: false,
        })
    }
}

fn read_backup(file: Bytes) -> anyhow::Result<Loaded> {
    let database = Import::open(backup::check(&file)?.unwrap_or(file))?;
    let rows: Vec<HistoryRow> = database.rows().collect::<Result<_, _>>()?;
    // Find an invalid row now: an import that stops halfway leaves the replica without its data.
    for row in &rows {
        let at = decode_row_key(&row.key).map_err(|damage| anyhow::anyhow!("{}", damage.0))?;
        let is_valid = KeyValue::decode(row.value.clone()).is_ok_and(|pair| !pair.key.is_empty());
        anyhow::ensure!(is_valid, "the change at revision {} cannot be read", at.main);
    }
    let compact_revision = database.compact_revision()?.max(0);
    let last = rows.last().and_then(|row| decode_row_key(&row.key).ok());
    Ok(Loaded {
        rows,
        revision: last.map_or(1, |at| at.main).max(compact_revision),
        compact_revision,
        leases: database.leases()?,
        auth: database.auth()?,
        has_bump: database.has_bump(),
    })
}
