//! Decides whether a purge [sweeps](mvcc::sweep), and runs the sweep as one step.

use mvcc::sweep::{Swept, sweep};

use super::{Outcome, StoreWorker};
use crate::IS_NATIVE;
use crate::directory::Directory;
use crate::file::FileErrorKind;

/// A sweep's transaction may be this many times larger than that of other jobs. It scans the whole
/// index, which pays off only for many rows.
const SWEEP_FACTOR: usize = 4;

/// The least free space for sweeps. The file may grow by the index and the rewritten rows of two.
const DISK_FREE_MIN: u64 = 1 << 30;

impl<D> StoreWorker<D>
where
    D: Directory,
    D::File: Send + Sync + 'static,
{
    /// Sets the free bytes of the disk, if they are known.
    pub fn set_disk_free(&mut self, bytes: Option<u64>) {
        self.disk_free = bytes;
    }

    /// Returns whether a sweep was committed. Otherwise the job has to purge row by row.
    pub(super) fn try_sweep(&mut self) -> Outcome<bool> {
        let is_short =
            self.reserve.is_short() || self.disk_free.is_some_and(|it| it < DISK_FREE_MIN);
        if !IS_NATIVE || !self.options.sweeps || is_short {
            return Ok(false);
        }
        let target = Some(self.current()?.summary.next_purge());
        if self.unswept_target == target {
            return Ok(false);
        }
        let swept = match self.commit_sweep() {
            // The smaller transactions of a usual purge may fit, so the disk is not full yet.
            Err(error) if error.kind == FileErrorKind::NoSpace => {
                // The pages that the last sweep has left are free only after a further commit.
                self.current()?.generation.free_unused_pages()?;
                Swept::Declined
            }
            swept => swept?,
        };
        if swept != Swept::Dense {
            self.unswept_target = target;
        }
        Ok(swept != Swept::Declined)
    }

    fn commit_sweep(&mut self) -> Outcome<Swept> {
        let limit = SWEEP_FACTOR * self.options.job_steps * self.options.step_rows;
        let store = self.current()?;
        let (mut summary, mut change) = (store.summary.clone(), store.generation.change()?);
        let swept = change.writer(|writer| sweep(writer, &mut summary, limit))?;
        if swept != Swept::Declined {
            change.commit(Some(&summary), true)?;
            store.summary = summary;
        }
        Ok(swept)
    }
}
