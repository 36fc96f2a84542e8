//! Reads an export piece by piece, and groups its keys for transactions.

use std::collections::VecDeque;

use api::Bytes;
use api::limits::TXN_OPS;
use kvorum_web::data::rules::export::{Exported, Life, Reader};
use kvorum_web::data::rules::import::batch_len;

use super::requests::Stop;
use super::texts::Names;

/// An export, which may be too large for the memory.
pub(super) trait Export {
    /// The next bytes from `offset` on; none at the end. The error is for the user.
    async fn read(&self, offset: u64) -> Result<Vec<u8>, String>;
}

/// What becomes of the keys that have a lease, or seem to, if the file lacks its remaining time.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) enum Doubtful {
    /// They are left out, so that no lock is held for ever.
    #[default]
    LeftOut,
    /// The user has chosen to put them without a lease.
    Permanent,
}

/// A key of an export.
pub(super) struct Entry {
    /// The number of keys before it in the file, without those that are left out.
    pub(super) index: usize,
    pub(super) key: Bytes,
    pub(super) value: Bytes,
    pub(super) life: Life,
}

/// One pass through an export.
pub(super) struct Batches<'a, E> {
    export: &'a E,
    /// `None` once the end of the file has been checked.
    reader: Option<Reader>,
    offset: u64,
    next_index: usize,
    queue: VecDeque<Entry>,
    choice: Doubtful,
    /// The doubtful keys so far.
    pub(super) doubtful: Names,
    /// Whether the file does not say which keys expire.
    pub(super) lacks_leases: bool,
}

impl<'a, E: Export> Batches<'a, E> {
    pub(super) fn new(export: &'a E, choice: Doubtful) -> Self {
        let (reader, queue) = (Some(Reader::default()), VecDeque::new());
        let (doubtful, lacks_leases) = (Names::default(), false);
        Self { export, reader, offset: 0, next_index: 0, queue, choice, doubtful, lacks_leases }
    }

    /// The keys of the next transaction, among those whose index is wanted; `None` at the end.
    pub(super) async fn next(
        &mut self,
        is_wanted: impl Fn(usize) -> bool,
    ) -> Result<Option<Vec<Entry>>, Stop> {
        loop {
            // A transaction has each key twice: in its guard and in its put.
            let count = batch_len(self.queue.iter().map(|it| 2 * it.key.len() + it.value.len()));
            if count == TXN_OPS || count < self.queue.len() || self.reader.is_none() {
                let is_left = !self.queue.is_empty();
                return Ok(is_left.then(|| self.queue.drain(..count.max(1)).collect()));
            }
            self.read_piece(&is_wanted).await.map_err(Stop::Refused)?;
        }
    }

    async fn read_piece(&mut self, is_wanted: impl Fn(usize) -> bool) -> Result<(), String> {
        let Some(mut reader) = self.reader.take() else { return Ok(()) };
        let piece = self.export.read(self.offset).await?;
        if piece.is_empty() {
            return reader.end().map(drop);
        }
        for Exported { key, value, life } in reader.feed(&piece)? {
            if let Life::Doubtful(_) = life {
                self.doubtful.push(key.clone());
                if self.choice == Doubtful::LeftOut {
                    continue;
                }
            }
            let index = self.next_index;
            self.queue.extend(is_wanted(index).then_some(Entry { index, key, value, life }));
            self.next_index += 1;
        }
        self.lacks_leases = reader.lacks_leases();
        self.offset += piece.len() as u64;
        self.reader = Some(reader);
        Ok(())
    }
}
