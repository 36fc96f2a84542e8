//! Counts how much a follower has received of what it lacks, for its reports.

use api::report::Download;

#[derive(Default)]
pub(crate) struct CatchUp {
    /// The entry with which the follower has caught up.
    index: u64,
    download: Download,
}

impl CatchUp {
    /// Records that `bytes` are missing up to the entry at `index`.
    pub(crate) fn expect(&mut self, index: u64, bytes: u64, applied: u64) {
        let received = self.download(applied).map_or(0, |download| download.received);
        *self =
            Self { index, download: Download { received, total: received.saturating_add(bytes) } };
    }

    /// Counts bytes that have arrived.
    pub(crate) fn receive(&mut self, bytes: usize) {
        self.download.received += bytes as u64;
    }

    /// Counts only the first piece of a snapshot, which may have started over.
    pub(crate) fn restart(&mut self, bytes: usize) {
        self.download.received = bytes as u64;
    }

    /// The total is an estimate, and grows if the received bytes exceed it.
    pub(crate) fn download(&self, applied: u64) -> Option<Download> {
        let Download { received, total } = self.download;
        (applied < self.index).then_some(Download { received, total: total.max(received) })
    }
}
