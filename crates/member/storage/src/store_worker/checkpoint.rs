//! The checkpoints of a copy that goes on after a restart:
//! [`resumes_copy`](super::StoreWorkerOptions::resumes_copy).
//!
//! Between two purges a generation only gains rows at its end. So such a copy gets no flushes, but
//! reads on in the newest base until it reaches that end. Its state is then a position alone, which
//! is committed with its rows.

use mvcc::Revision;
use mvcc::base::Summary;

use super::{KIND, Next, Outcome, Store, StoreWorker};
use crate::directory::{Directory, name_of};
use crate::generation::{Change, Generation};
use crate::tables::COPY_KEY;

/// Records that the copy has `bytes` of rows: all before `next`.
pub(super) fn save(change: &mut Change, next: Revision, bytes: u64) -> Outcome<()> {
    let fields = [next.main.cast_unsigned(), u64::from(next.sub), bytes];
    change.set_metadata(COPY_KEY, fields.map(u64::to_le_bytes).as_flattened())
}

fn read(generation: &Generation) -> Option<(Revision, u64)> {
    let checkpoint = generation.metadata(COPY_KEY).ok()??;
    let fields: [[u8; 8]; 3] = checkpoint.as_chunks().0.try_into().ok()?;
    let [main, sub, bytes] = fields.map(u64::from_le_bytes);
    Some((Revision { main: main.cast_signed(), sub: sub.try_into().ok()? }, bytes))
}

impl<D> StoreWorker<D>
where
    D: Directory,
    D::File: Send + Sync + 'static,
{
    /// Opens the copy that an earlier run has begun; `None` if it has no readable checkpoint.
    pub(super) fn open_copy(&self, number: u64) -> Option<Next> {
        let source = self.current.as_ref()?.generation.base().ok()??;
        let file = self.directory.open(&name_of(KIND, number)).ok()??;
        let generation =
            Generation::open(file, self.options.cache_bytes, self.options.reserve).ok()?;
        let (next, bytes) = read(&generation)?;
        let store = Store { number, generation, summary: Summary { bytes, ..Summary::empty() } };
        Some(Next::new(store, Some((source, Some(next)))))
    }

    /// Lets the copy see the layers that were flushed since its last job.
    pub(super) fn renew_source(&mut self) -> Outcome<()> {
        let newest = self.current()?.generation.base()?;
        if let (Some((source, cursor)), Some(newest)) = (&mut self.next()?.copy, newest) {
            cursor.get_or_insert(Revision::first(source.summary().revision + 1));
            *source = newest;
        }
        Ok(())
    }
}
