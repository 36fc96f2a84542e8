//! Rate-limits a member's status reports (role, term, indexes, peers), and defines the counters for
//! metrics.

use api::report::MemberReport;

use crate::clock::Time;

/// The shortest time between reports in which only counters changed.
const MIN_INTERVAL_MS: u64 = 200;

/// The last report, and the time at which it was sent.
#[derive(Default)]
pub(crate) struct Reporter {
    /// The last report, with the current counters, and without guests and entries.
    last: Option<MemberReport>,
    sent_at: Time,
    /// Whether counters have changed since the last report.
    counters_changed: bool,
    is_forced: bool,
}

impl Reporter {
    /// Forces the next report, for a newly connected receiver.
    pub(crate) fn force(&mut self) {
        self.is_forced = true;
    }

    /// Whether a report waits for its time.
    pub(crate) fn is_pending(&self) -> bool {
        self.counters_changed
    }

    pub(crate) fn take_last(&mut self) -> Option<MemberReport> {
        self.last.take()
    }

    pub(crate) fn sent(&mut self, now: Time, report: MemberReport) {
        let report = MemberReport { guests: Vec::new(), entries: Vec::new(), ..report };
        *self = Self { last: Some(report), sent_at: now, ..Self::default() };
    }

    /// Whether to send a report. This is called very often, so it avoids cloning the report.
    pub(crate) fn is_due(&mut self, now: Time, report: &MemberReport) -> bool {
        let Some(last) = self.last.as_mut().filter(|_| !self.is_forced) else { return true };
        let MemberReport { commit, applied, last: end, synced, revision, .. } = *report;
        let counters = (commit, applied, end, synced, revision);
        self.counters_changed |=
            counters != (last.commit, last.applied, last.last, last.synced, last.revision);
        (last.commit, last.applied, last.last, last.synced, last.revision) = counters;
        self.counters_changed |=
            std::mem::replace(&mut last.download, report.download) != report.download;
        last != report || (self.counters_changed && now >= self.sent_at + MIN_INTERVAL_MS)
    }
}

/// Counters that a host can read.
#[derive(Clone, Copy, Debug, Default)]
pub struct Counts {
    /// The index of the last committed entry.
    pub committed: u64,
    /// The index of the last applied entry.
    pub applied: u64,
    /// The store's revision.
    pub revision: i64,
    /// The number of versions that were written since the start.
    pub puts: u64,
    /// The number of keys that were deleted since the start.
    pub deletes: u64,
    /// The number of writes that wait to be applied.
    pub proposals: usize,
    /// The number of watches.
    pub watchers: usize,
    /// The number of watches that are behind.
    pub slow_watchers: usize,
    /// The number of events that were sent to watches since the start.
    pub events_sent: u64,
    /// The number of events that wait to be sent.
    pub events_pending: usize,
    /// What has happened to leases since the start.
    pub lease_counts: LeaseCounts,
    /// The revision of users and roles.
    pub auth_revision: u64,
    /// The number of leases.
    pub leases: usize,
    /// The revision of the last compaction.
    pub compact_revision: i64,
    /// The bytes of all versions of all keys, which the quota limits.
    pub store_bytes: u64,
    /// Whether the data differs from that of another member, and no majority has confirmed it.
    pub differs: bool,
    /// Whether this member of a replica, or its leader, runs without following.
    pub is_unfed: bool,
}

/// Numbers of leases.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct LeaseCounts {
    /// The grants that this member has applied.
    pub granted: u64,
    /// The revocations that it has applied, also those of expired leases.
    pub revoked: u64,
    /// The leases whose expiry it has proposed.
    pub expired: u64,
}
