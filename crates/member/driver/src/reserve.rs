//! The reserve of a log that saves disk space: it has room only for the largest request so far.

use api::limits::RequestLimits;
use storage::{Directory, LogError};

use crate::Driver;

/// The time by which a request is in the log, or has timed out.
const REQUEST_LIFE_MS: u64 = 8000;

#[derive(Clone, Copy, Default)]
pub(crate) struct Reserve {
    /// The size of the largest request for which the reserve has space.
    request_bytes: usize,
    /// The time of the last request that needed more than half of that space.
    needed_at: u64,
}

impl<D> Driver<D>
where
    D: Directory,
    D::File: Send + Sync + 'static,
{
    /// Lets the reserve follow the requests, each of which the host then announces by
    /// [`Self::reserve_for`]. The member must have no peers, because their entries come
    /// unannounced.
    pub fn reserve_by_requests(&mut self) {
        self.reserve = Some(Reserve::default());
    }

    /// Widens the reserve for a request of this size. On a full disk the node then refuses the
    /// request, instead of proposing an entry that would block the log. Returns true if the disk
    /// lacks the new space, in which case the host calls [`Self::persist`] soon to try again.
    ///
    /// # Errors
    /// Fails on an I/O error.
    pub fn reserve_for(&mut self, now: u64, request_bytes: usize) -> Result<bool, LogError> {
        let Some(reserve) = &mut self.reserve else { return Ok(false) };
        let (reserved, wanted) =
            (reserve.request_bytes, request_bytes.min(RequestLimits::DEFAULT.bytes));
        if wanted > reserved / 2 {
            reserve.needed_at = now;
        }
        if wanted <= reserved {
            return Ok(false);
        }
        self.resize_reserve(now, reserved, wanted)?;
        Ok(self.journal.needs_retry())
    }

    /// Halves that space on a full disk, so that one refused request keeps out no smaller ones.
    pub(crate) fn narrow_reserve(&mut self, now: u64) -> Result<(), LogError> {
        let Some(Reserve { request_bytes, needed_at }) = self.reserve else { return Ok(()) };
        let is_unused = request_bytes > 0 && now.saturating_sub(needed_at) > REQUEST_LIFE_MS;
        if is_unused && self.journal.needs_retry() {
            self.resize_reserve(now, request_bytes, request_bytes / 2)?;
        }
        Ok(())
    }

    fn resize_reserve(&mut self, now: u64, old: usize, new: usize) -> Result<(), LogError> {
        self.reserve = Some(Reserve { request_bytes: new, needed_at: now });
        self.journal.resize_reserve(new as i64 - old as i64)?;
        self.report_space(now);
        Ok(())
    }
}
