//! A member's monotonic time, its timers, and flags for work that is left for the next turn (one
//! bounded round of the node's work).

/// All times are in milliseconds.
#[derive(Default)]
pub(crate) struct Clock {
    pub(crate) now: u64,
    /// The total by which the host's clock has jumped backwards.
    pub(crate) stepped_back: u64,
    /// The time of raft's last tick.
    pub(crate) ticked: u64,
    /// The time at which to stand for election without waiting for raft's timeout.
    pub(crate) campaign_at: Option<u64>,
    /// The number of such early campaigns since a leader last committed an entry; it drives the
    /// backoff.
    pub(crate) campaigns: u32,
    /// The term in which `campaign_at` was set.
    pub(crate) campaign_term: u64,
    /// How long this member delays its campaign so that another candidate of that term can win. The
    /// delay starts when this member's vote is durable.
    pub(crate) campaign_pause: u64,
    /// The time at which this member last transferred leadership to a server.
    pub(crate) transferred_at: Option<u64>,
    /// The time of the last progress notifications to watches.
    pub(crate) progress_sent_at: u64,
    /// Whether watches may have more events than one turn sends.
    pub(crate) watches_pending: bool,
    /// Whether more entries are committed than one turn applies.
    pub(crate) entries_pending: bool,
    /// Whether more writes wait than one turn proposes.
    pub(crate) proposals_pending: bool,
    /// Whether the last turn has left work for the next one. [`Node::poll`](crate::Node::poll) then
    /// returns `None` between the turns, so that the host can handle other events.
    pub(crate) must_yield: bool,
}

impl Clock {
    pub(crate) fn new(now: u64) -> Self {
        Self { now, ticked: now, progress_sent_at: now, ..Self::default() }
    }

    /// Converts the host's time to the member's. If the host's clock steps back, the member's time
    /// continues from its last value. Otherwise no timer would fire until the clock had caught up.
    pub(crate) fn at(&mut self, host_now: u64) -> u64 {
        self.stepped_back = self.stepped_back.max(self.now.saturating_sub(host_now));
        host_now + self.stepped_back
    }
}
