//! Downloads the data of the followed cluster, and checks it before any of it is imported.

use std::sync::Arc;
use std::time::Duration;

use api::history::{HistoryRow, StoredAuth};
use api::kv::{KeyValue, RangeRequest, RangeResponse};
use api::{Code, Error, Message as _, Result, prefix_range};
use backup::{Import, Invalid, Metadata, Parts};
use mvcc::Revision;
use mvcc::history::{decode_row_key, history_row};
use units::progress::{Amount, Meter, Output};

use super::source::{Source, normalized, transient};
use super::spool::{InMemory, Spool};
use super::status::Status;
use super::unversioned::with_auth_enabled;
use crate::USER_LOG;
use crate::runtime::{now_ms, sleep, timeout};

const PAGE_KEYS: i64 = 200;
/// The longest wait for the next part of a backup.
const PART_TIMEOUT: Duration = Duration::from_secs(5 * 60);
/// The length of the SHA-256 at the end of a backup, which `remaining_bytes` does not count.
const HASH_BYTES: u64 = 32;
/// After this many parts of a backup, the other tasks of the thread get a turn.
const PARTS_PER_TURN: u64 = 4;

pub(super) struct Loaded {
    history: History,
    /// The newest revision that the rows or the compaction show.
    pub(super) revision: i64,
    pub(super) metadata: Metadata,
    /// The revision to which a restore has last raised the cluster, or 0: see [`Parts::has_bump`].
    pub(super) bumped_to: i64,
}

enum History {
    Backup(Import),
    Keys(Vec<HistoryRow>),
}

/// One pass over the loaded changes, in the order of their revisions.
pub(super) struct Pass<'a> {
    parts: Option<Parts>,
    keys: Option<Vec<HistoryRow>>,
    count: u64,
    progress: Progress<'a>,
}

impl Loaded {
    /// Whether the backup has an alarm under this id. Only etcd's backups have alarms.
    pub(super) fn has_alarm_of(&self, id: u64) -> bool {
        let History::Backup(backup) = &self.history else { return false };
        backup.alarms().is_ok_and(|alarms| alarms.iter().any(|alarm| alarm.member_id == id))
    }

    /// Begins a pass. Its progress is shown under the name `activity`.
    pub(super) fn pass<'a>(&self, status: &'a Status, activity: &str) -> Pass<'a> {
        let (parts, keys) = match &self.history {
            History::Backup(backup) => (Some(backup.parts(false)), None),
            History::Keys(rows) => (None, Some(rows.clone())),
        };
        Pass { parts, keys, count: 0, progress: Progress::new(status, activity) }
    }
}

impl Pass<'_> {
    /// The next rows; `None` after the last.
    pub(super) async fn next(&mut self) -> Result<Option<Vec<HistoryRow>>> {
        let Some(parts) = &mut self.parts else { return Ok(self.keys.take()) };
        self.count += 1;
        if self.count.is_multiple_of(PARTS_PER_TURN) {
            sleep(Duration::from_millis(1)).await;
        }
        let (done, total) = parts.progress();
        self.progress.show(Amount::Bytes(done, total));
        parts.next().transpose().map_err(broken)
    }
}

/// Shows progress in the log, and in the replica's status until it is dropped.
struct Progress<'a> {
    status: &'a Status,
    log_meter: Meter,
    status_meter: Meter,
}

impl<'a> Progress<'a> {
    fn new(status: &'a Status, activity: &str) -> Self {
        let meter = |output| Meter::new(activity, output, Duration::from_millis(now_ms()));
        Self { status, log_meter: meter(Output::Log), status_meter: meter(Output::Page) }
    }

    fn show(&mut self, amount: Amount) {
        let now = Duration::from_millis(now_ms());
        if let Some(line) = self.log_meter.update(now, amount) {
            tracing::info!(target: USER_LOG, "{line}");
        }
        if let Some(line) = self.status_meter.update(now, amount) {
            self.status.update(|report| report.loading = Some(line));
        }
    }
}

impl Drop for Progress<'_> {
    fn drop(&mut self) {
        self.status.update(|report| report.loading = None);
    }
}

fn broken(reason: impl ToString) -> Error {
    let reason = reason.to_string();
    Error::Unavailable(format!("kvorum: the backup of the followed cluster: {reason}"))
}

/// Loads a backup. If only a prefix is followed and the backup is larger than the host's
/// memory, loads the current keys with that prefix instead, if they are smaller.
///
/// If the backup does not fit on the disk, the error has the code `no_spool`.
pub(super) async fn load(source: &Source, status: &Status, no_spool: Code) -> Result<Loaded> {
    if !source.settings.prefix.is_empty()
        && u64::try_from(source.status().await?.db_size).unwrap_or(0) > source.settings.memory_bytes
        && let Some(keys) = source.load_keys().await?
    {
        return Ok(keys);
    }
    check_backup(download(source, status, no_spool).await?, status).await
}

/// Loads a backup. It is the state of one member, which may lag behind the others.
pub(super) async fn load_backup(source: &Source, status: &Status) -> Result<Loaded> {
    check_backup(download(source, status, Code::FailedPrecondition).await?, status).await
}

/// Reads a backup once, to check it.
async fn check_backup(file: Arc<dyn backup::Source>, status: &Status) -> Result<Loaded> {
    let backup = Import::open(file).map_err(broken)?;
    let progress = Progress::new(status, "checking its backup");
    let mut pass = Pass { parts: Some(backup.parts(true)), keys: None, count: 0, progress };
    let mut revision = 1;
    // Find an invalid row now: an import that stops halfway leaves the replica without data.
    while let Some(rows) = pass.next().await? {
        for HistoryRow { key, value } in rows {
            revision = decode_row_key(&key).map_err(|damage| broken(damage.0))?.main;
            if !KeyValue::decode(value).is_ok_and(|pair| !pair.key.is_empty()) {
                return Err(broken(Invalid::Row(revision)));
            }
        }
    }
    let mut metadata = backup.metadata().map_err(broken)?;
    metadata.compact_revision = metadata.compact_revision.max(0);
    let bump = pass.parts.and_then(|parts| decode_row_key(parts.bump_key()?).ok());
    Ok(Loaded {
        revision: revision.max(metadata.compact_revision),
        metadata,
        bumped_to: bump.map_or(0, |at| at.main),
        history: History::Backup(backup),
    })
}

async fn download(
    source: &Source,
    status: &Status,
    no_spool: Code,
) -> Result<Arc<dyn backup::Source>> {
    // The call also renews the login, which the stream cannot do.
    source.status().await?;
    let no_space = |reason: String| {
        let text = format!("kvorum: cannot keep the backup of the followed cluster: {reason}");
        Error::Other(no_spool, text)
    };
    let mut progress = None;
    let (mut stream, mut spool) = (source.snapshot(), None::<Box<dyn Spool>>);
    let mut remaining = u64::MAX;
    while let Some(Some(part)) = timeout(PART_TIMEOUT, stream.next()).await {
        let part = part.map_err(|error| transient(normalized(error)))?;
        remaining = part.remaining_bytes;
        let spool = match &mut spool {
            Some(spool) => spool,
            none => {
                let bytes = remaining.saturating_add(part.blob.len() as u64 + HASH_BYTES);
                none.insert(source.new_spool(bytes).map_err(no_space)?)
            }
        };
        spool.append(&part.blob).map_err(no_space)?;
        // The rate counts from the first bytes, which a member of Kvorum sends late.
        let progress =
            progress.get_or_insert_with(|| Progress::new(status, "downloading its backup"));
        progress.show(Amount::Bytes(spool.size(), spool.size().saturating_add(remaining)));
    }
    match spool.filter(|_| remaining == 0) {
        Some(spool) => Ok(Arc::<dyn Spool>::from(spool)),
        None => Err(broken("it ended before it was complete")),
    }
}

impl Source {
    fn new_spool(&self, bytes: u64) -> std::result::Result<Box<dyn Spool>, String> {
        match &self.settings.new_spool {
            Some(new_spool) => new_spool(bytes),
            None => Ok(Box::new(InMemory::new(bytes)?)),
        }
    }

    /// Loads the keys of the prefix without their history; `None` if they do not fit in memory.
    async fn load_keys(&self) -> Result<Option<Loaded>> {
        let (key, range_end) = prefix_range(&self.settings.prefix);
        let revision = self.newest().await?;
        let mut next =
            Some(RangeRequest { key, range_end, revision, limit: PAGE_KEYS, ..<_>::default() });
        let (mut pairs, mut bytes) = (Vec::new(), 0);
        while let Some(range) = next {
            let page: RangeResponse = self.call(range.clone()).await?;
            bytes += page.encoded_len() as u64;
            if bytes > self.settings.memory_bytes {
                return Ok(None);
            }
            next = api::paging::next_page(range, &page);
            pairs.extend(page.kvs);
        }
        pairs.sort_by_key(|pair| pair.mod_revision);
        let revisions = pairs.chunk_by(|a, b| a.mod_revision == b.mod_revision);
        let rows = revisions.flat_map(|pairs| (0..).zip(pairs));
        let rows = rows
            .map(|(sub, pair)| history_row(Revision { main: pair.mod_revision, sub }, pair))
            .collect();
        let auth = with_auth_enabled(StoredAuth::default(), self.fetch_auth_enabled().await?);
        // Leave the leases empty: the replica polls for them periodically.
        let metadata = Metadata { compact_revision: revision, leases: Vec::new(), auth };
        Ok(Some(Loaded { history: History::Keys(rows), revision, metadata, bumped_to: 0 }))
    }
}
