//! Adapts the election timeout to the disks. A vote waits for a sync of its voter, and a host with
//! one thread is silent during a sync, so no election succeeds if syncs outlast the timeout. The
//! timeout therefore gets an *extension*: twice the time of this member's syncs, and more after
//! failed elections, because the disks of others may be slower. All times are in ticks.

/// The longest extension, in election timeouts.
const MAX_EXTENSION_TIMEOUTS: usize = 5;

/// The elections that may fail before the timeout is extended. Votes also split on fast disks.
const PLAIN_ELECTIONS: usize = 2;

/// A disk counts as stuck if one sync takes this many election timeouts, and twice the extension
/// for its speed. A new segment of the log takes several syncs.
const STUCK_TIMEOUTS: usize = 5;

#[derive(Default)]
pub(super) struct Pace {
    /// The election timeout without its extension.
    timeout: usize,
    /// The last durable batch.
    batch: u64,
    /// The age of the sync in progress.
    syncing: usize,
    /// The times that the last two syncs took.
    last_syncs: [usize; 2],
    /// The time since the last sync.
    idle: usize,
    /// This member's votes since it last knew a leader.
    votes: usize,
    /// The part of the extension that has passed since raft last reset its election timer.
    extended: usize,
}

impl Pace {
    pub(super) fn new(timeout: usize) -> Self {
        Self { timeout, ..Self::default() }
    }

    pub(super) fn advance(&mut self, ticks: usize, is_syncing: bool) {
        let time = if is_syncing { &mut self.syncing } else { &mut self.idle };
        *time = time.saturating_add(ticks);
    }

    /// Records that the batches up to this one are durable.
    pub(super) fn synced(&mut self, batch: u64) {
        if std::mem::replace(&mut self.batch, batch) == batch {
            return;
        }
        // Even the shortest sync may span one tick. A disk that was stuck has no known speed.
        let took = if self.is_stuck() { 0 } else { self.syncing.saturating_sub(1) };
        self.last_syncs = [self.last_syncs[1], took];
        (self.syncing, self.idle) = (0, 0);
    }

    pub(super) fn voted(&mut self) {
        self.votes += 1;
    }

    pub(super) fn found_leader(&mut self) {
        self.votes = 0;
    }

    pub(super) fn extension(&self) -> usize {
        let backoff = self.votes.saturating_sub(PLAIN_ELECTIONS).saturating_mul(self.timeout);
        backoff.max(2 * self.sync_time()).min(MAX_EXTENSION_TIMEOUTS * self.timeout)
    }

    /// Takes the next tick off raft's election timer, until the extension has passed. The timer
    /// rests at 2, so that a lower value shows a reset.
    pub(super) fn extend(&mut self, election_elapsed: &mut usize) {
        if *election_elapsed < 2 {
            self.extended = 0;
        } else if self.extended < self.extension() {
            self.extended += 1;
            *election_elapsed -= 1;
        }
    }

    /// Whether the election in which this member has voted may still wait for the disks of others.
    pub(super) fn awaits_voters(&self) -> bool {
        self.votes > 0 && self.idle < self.extension()
    }

    /// Whether the disk has been idle for as long as a sync takes.
    pub(super) fn is_idle(&self) -> bool {
        self.syncing <= 1 && self.idle >= self.sync_time()
    }

    /// Whether the disk works, but takes longer than the interval of heartbeats.
    pub(super) fn is_slow(&self) -> bool {
        (self.syncing > 1 || self.sync_time() > 0) && !self.is_stuck()
    }

    /// The time that a sync takes. A single long one may be a pause of the whole process.
    fn sync_time(&self) -> usize {
        self.last_syncs[0].min(self.last_syncs[1])
    }

    pub(super) fn is_stuck(&self) -> bool {
        self.syncing > STUCK_TIMEOUTS * self.timeout + 2 * self.extension()
    }
}
