//! The configuration of a node.

use std::fmt;
use std::sync::Arc;

use api::identity::Incarnation;
use api::limits::{REQUEST_BYTES_MAX, REQUEST_OVERHEAD_BYTES, RequestLimits};
use api::noise::Entropy;
use litemap::LiteMap;

use crate::auth::SignedTokens;
use crate::host::hosting::Hosting;
use crate::rng::Rng;

/// The id of a link: a connection to a relay or a peer. The host chooses it, and does not reuse it
/// while the link is open.
pub type LinkId = u32;

/// The default cluster token. All hosts use etcd's default, so that members of all kinds can form
/// one cluster.
pub const DEFAULT_TOKEN: &str = "etcd-cluster";

/// What the other end of a link is.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum LinkKind {
    /// A relay, which reports the members that are reachable behind it.
    Relay,
    /// A relay that belongs to the host itself. A private cluster trusts no other relay.
    OwnRelay,
    /// A peer. Both ends identify themselves, and the peer is gone when the link closes.
    Peer,
}

/// The addresses of a member, for the list of members.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Urls {
    /// The addresses for its peers.
    pub peer: Vec<String>,
    /// The addresses for clients.
    pub client: Vec<String>,
}

impl Urls {
    pub(crate) fn none() -> &'static Self {
        static NONE: Urls = Urls { peer: Vec::new(), client: Vec::new() };
        &NONE
    }
}

/// The configuration of a node.
#[derive(Clone, Debug)]
pub struct Config {
    /// The name of the cluster.
    pub cluster: String,
    /// The token that distinguishes clusters with the same name and members.
    pub token: String,
    /// The key that makes a new cluster private: its members encrypt the frames that they exchange
    /// through relays, and serve no clients through relays. A member that joins such a cluster
    /// needs the key.
    pub cluster_key: Option<u128>,
    /// This member's name, one of `initial`.
    pub name: String,
    /// The display name, if it differs from `name`; empty otherwise.
    pub shown_name: String,
    /// The names of the initial members. The first in sort order proposes the list of members.
    pub initial: Vec<String>,
    /// The names in `initial` of the members that do not vote.
    pub learners: Vec<String>,
    /// Settings for joining the cluster, and for membership changes.
    pub membership: MembershipConfig,
    /// The id for the data directory, used if it is empty. The host draws it at random.
    pub incarnation: Incarnation,
    /// A random id for this boot (one run of the member), chosen by the host.
    pub nonce: u64,
    /// The seed of the random numbers that are no secret, such as election timeouts.
    pub seed: u64,
    /// The source of the random bytes in handshakes.
    pub entropy: Entropy,
    /// The [feature level](crate::LEVEL) of this build. The simulator raises it to imitate a later
    /// version.
    pub level: u32,
    /// The build id of the web page in which this member runs; empty elsewhere.
    pub build: String,
    /// The URLs of the members by name, as far as the host has them. They are only informational.
    pub urls: LiteMap<String, Urls>,
    /// Settings for the logins of users.
    pub logins: Logins,
    /// Raft's timeouts, and the interval of progress notifications.
    pub timing: Timing,
    /// Limits for memory, log and store.
    pub limits: StorageLimits,
    /// The settings in which the kinds of hosts differ.
    pub hosting: Hosting,
}

/// Settings for joining the cluster, and for membership changes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct MembershipConfig {
    /// Whether a member with an empty directory joins a running cluster, and never forms one
    /// (`--initial-cluster-state existing`).
    pub joins: bool,
    /// The key of the invitation by which the member joins, if any.
    pub invitation: Option<u128>,
    /// Whether a member that joins by invitation is permanent, as a server is, or a guest, which
    /// may leave at any time.
    pub is_permanent: bool,
    /// Whether a guest removes itself from the cluster on shutdown, because its data does not
    /// outlive its process.
    pub is_ephemeral: bool,
    /// Whether the member, as the leader, rejects changes that could lose the quorum
    /// (`--strict-reconfig-check`).
    pub strict: bool,
    /// Whether the member starts a new cluster from its data directory, and removes all other
    /// members (`--force-new-cluster`). Ignored unless the directory belongs to a cluster.
    pub force_new_cluster: bool,
    /// Cap on learners when a client of this member adds one (`--max-learners`).
    pub max_learners: u32,
}

impl Default for MembershipConfig {
    fn default() -> Self {
        let max_learners = api::limits::LEARNERS as u32;
        Self {
            joins: false,
            invitation: None,
            is_permanent: true,
            is_ephemeral: false,
            strict: true,
            force_new_cluster: false,
            max_learners,
        }
    }
}

/// Settings for the logins of users.
#[derive(Clone)]
pub struct Logins {
    /// The seed for the private key of a member that has none yet. The host draws it at random for
    /// each boot, and keeps it secret.
    pub secret: u128,
    /// The cost of bcrypt for a new password (`--bcrypt-cost`). Each increment doubles the time.
    pub bcrypt_cost: u32,
    /// The idle time after which a token expires, in milliseconds (`--auth-token-ttl`).
    pub token_ms: u64,
    /// Signs tokens that contain their user (`--auth-token=jwt,…`). Without it, members store
    /// simple tokens.
    pub signed: Option<Arc<dyn SignedTokens>>,
}

impl Logins {
    /// The defaults of etcd.
    #[must_use]
    pub const fn new(secret: u128) -> Self {
        Self { secret, bcrypt_cost: 10, token_ms: 300_000, signed: None }
    }
}

/// Does not show the secret.
impl fmt::Debug for Logins {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Logins(cost {}, {} ms)", self.bcrypt_cost, self.token_ms)
    }
}

/// Limits for memory, log and store.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct StorageLimits {
    /// The number of changes in memory that triggers a flush.
    pub flush_rows: usize,
    /// The bytes of changes in memory that trigger a flush.
    pub flush_bytes: usize,
    /// The number of applied entries that triggers a flush (`--snapshot-count`).
    pub flush_entries: u64,
    /// The number of entries that the log retains for slow followers, besides the unflushed ones.
    pub keep_entries: u64,
    /// The maximum bytes of those retained entries.
    pub keep_bytes: usize,
    /// The size above which the store's file is copied to a new one if most of it is free pages.
    pub rewrite_bytes: u64,
    /// Bytes of all versions of all keys above which NOSPACE is raised (`--quota-backend-bytes`).
    pub quota_bytes: u64,
    /// The maximum number of keys that a large read visits in one turn (one round of the node's
    /// work).
    pub read_keys: usize,
    /// The budget for applying entries in one turn. Each entry and each visited key counts as one.
    pub apply_entries: usize,
    /// The maximum number of rows that one turn sends to watches or reads from history for them.
    pub watch_rows: usize,
    /// The maximum bytes of uncommitted puts (and other writes that grow the store) in a leader's
    /// log. Only large puts reach it; later writes then wait for the next sync. It also limits the
    /// bytes that a follower forwards before it waits for answers.
    pub log_bytes: usize,
    /// The approximate size of the pieces in which a snapshot is sent, and the size of slices.
    pub piece_bytes: usize,
    /// The size above which a piece, such as one with a large row, is sent in slices.
    pub whole_piece_bytes: usize,
    /// The size of the fragments of a large message to a peer.
    pub fragment_bytes: usize,
    /// The bytes of unanswered requests at which further ones are refused, for a host with little
    /// memory. Reads and writes also have limits of their own.
    pub waiting_bytes: usize,
    /// For a host with little memory: the bytes of large messages that all members without a vote
    /// share, in each direction. Forwarded writes that wait for the log may take as many.
    pub guest_bytes: Option<usize>,
    /// The number of large reads in progress for the host's clients. Each buffers its answer.
    pub paged_reads: usize,
    /// What limits the keys that are deleted at once.
    pub deletions: DeletionLimit,
    /// Limits for the requests of this member's clients.
    pub requests: RequestLimits,
}

/// What limits the keys that are deleted at once.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum DeletionLimit {
    /// The room for their tombstones, while a disk is full.
    Disk,
    /// A request may delete so many, because all changes of a revision are in memory at once. The
    /// disk sets no limit: programs free a full Durable Object by a single deletion.
    Memory(i64),
}

const LOG_BYTES: usize = 3 * 512 * 1024;

impl StorageLimits {
    /// The limits for a process with threads and a disk of its own.
    pub const NATIVE: Self = Self {
        flush_rows: 20_000,
        flush_bytes: 16 * 1024 * 1024,
        flush_entries: 10_000,
        keep_entries: 5000,
        keep_bytes: 64 * 1024 * 1024,
        rewrite_bytes: 64 * 1024 * 1024,
        quota_bytes: 2 * 1024 * 1024 * 1024,
        read_keys: 5000,
        apply_entries: 5000,
        watch_rows: 10_000,
        log_bytes: LOG_BYTES,
        piece_bytes: api::limits::SNAPSHOT_PIECE_BYTES,
        whole_piece_bytes: api::limits::WHOLE_PIECE_BYTES,
        fragment_bytes: api::limits::FRAGMENT_BYTES,
        waiting_bytes: usize::MAX,
        guest_bytes: None,
        paged_reads: 8,
        deletions: DeletionLimit::Disk,
        requests: RequestLimits::DEFAULT,
    };

    /// The limits for a Worker, which does all work in one thread.
    pub const WORKER: Self = Self {
        flush_rows: 1000,
        flush_bytes: 1024 * 1024,
        flush_entries: 10_000,
        keep_entries: 5000,
        keep_bytes: 16 * 1024 * 1024,
        rewrite_bytes: 16 * 1024 * 1024,
        quota_bytes: 2 * 1024 * 1024 * 1024,
        read_keys: 1000,
        apply_entries: 1000,
        watch_rows: 10_000,
        log_bytes: LOG_BYTES,
        // Use smaller pieces, because reading or writing them blocks the Worker's only thread.
        piece_bytes: api::limits::SNAPSHOT_PIECE_BYTES / 4,
        whole_piece_bytes: api::limits::WHOLE_PIECE_BYTES,
        fragment_bytes: api::limits::FRAGMENT_BYTES,
        waiting_bytes: usize::MAX,
        guest_bytes: None,
        paged_reads: 8,
        deletions: DeletionLimit::Disk,
        requests: RequestLimits::DEFAULT,
    };

    /// The limits for a Worker that may take 32 MiB. Few changes stay in the log, so that a start
    /// has little to replay.
    pub const LOW_MEMORY: Self = Self {
        flush_rows: 500,
        flush_bytes: 256 * 1024,
        flush_entries: 500,
        keep_bytes: 2 * 1024 * 1024,
        waiting_bytes: 6 * 1024 * 1024,
        guest_bytes: Some(10 * 1024 * 1024),
        paged_reads: 2,
        deletions: DeletionLimit::Memory(25_000),
        requests: RequestLimits {
            list_bytes: 4 * 1024 * 1024,
            read_bytes: 4 * 1024 * 1024,
            ..RequestLimits::DEFAULT
        },
        ..Self::WORKER
    };

    /// The limits for a member without peers that saves disk space in its log.
    #[must_use]
    pub const fn with_small_log(self) -> Self {
        Self { keep_entries: 0, log_bytes: 192 * 1024, ..self }
    }

    /// The limits for a sleeping member that saves disk space in its store.
    #[must_use]
    pub const fn with_small_store(self) -> Self {
        Self { flush_bytes: Self::LOW_MEMORY.flush_bytes, rewrite_bytes: 12 * 1024 * 1024, ..self }
    }

    /// The limits for a disk on which the member can have `bytes`, `store_bytes` of them already in
    /// the store's file. On a small one, the log and the reserve must leave space for the store.
    #[must_use]
    pub fn for_disk(self, bytes: u64, store_bytes: u64) -> Self {
        let share = (bytes / 64).min(bytes.saturating_sub(store_bytes) / 16).max(1);
        let least = (self.requests.bytes / 2).next_power_of_two().max(Self::WORKER.flush_bytes);
        let flush_bytes = usize::try_from(1_u64 << share.ilog2()).unwrap_or(usize::MAX).max(least);
        let divisor = (self.flush_bytes / flush_bytes).max(1);
        Self {
            keep_bytes: self.keep_bytes / divisor,
            rewrite_bytes: self.rewrite_bytes / divisor as u64,
            ..self.with_smaller_flushes(divisor)
        }
    }

    /// The limits while the store has this [room](mvcc::base::Base::room), which must hold all
    /// changes in memory. Without any room, no puts are accepted anyway.
    pub(crate) fn for_room(self, room: Option<u64>) -> Self {
        let Some(room) = room.filter(|room| *room > 0) else { return self };
        self.with_smaller_flushes(self.reserve_bytes().div_ceil(room).max(1) as usize)
    }

    fn with_smaller_flushes(self, divisor: usize) -> Self {
        let flush_rows = self.flush_rows.div_ceil(divisor);
        Self { flush_rows, flush_bytes: self.flush_bytes.div_ceil(divisor), ..self }
    }

    /// Unflushed bytes above which proposals stop.
    pub(crate) const fn max_unflushed_bytes(&self) -> usize {
        3 * self.flush_bytes
    }

    /// The maximum bytes of forwarded writes that a leader queues; further writes would time out
    /// before being proposed. It assumes the largest configurable request size, because peers may
    /// have a higher limit than this member.
    pub(crate) const fn forwarded_bytes(&self) -> usize {
        if let Some(bytes) = self.guest_bytes {
            return bytes + REQUEST_OVERHEAD_BYTES;
        }
        api::limits::VOTERS * (self.log_bytes + REQUEST_BYTES_MAX + REQUEST_OVERHEAD_BYTES)
    }

    /// The free bytes that a write must leave on the log's disk. A put leaves enough for deletions,
    /// compactions and alarms. These in turn leave enough for raft's own records.
    pub(crate) const fn margin_bytes(&self, needs_space: bool) -> usize {
        if needs_space { self.log_bytes / 6 } else { self.log_bytes / 24 }
    }

    /// The disk space that the log reserves: enough for the writes in flight when the disk gets
    /// full, one request of the maximum size, and twice the margin that a put must leave.
    #[must_use]
    pub const fn log_reserve_bytes(&self) -> u64 {
        let largest = self.requests.bytes + REQUEST_OVERHEAD_BYTES;
        (self.log_bytes + largest + 2 * self.margin_bytes(true)) as u64
    }

    /// The bytes that the store keeps in reserve on disk, so that a full disk does not prevent a
    /// flush. They hold all changes that may be in memory, except for those of a write in progress,
    /// and a third more, because redb's pages are not full.
    #[must_use]
    pub const fn reserve_bytes(&self) -> u64 {
        // Memory holds two sets of changes: those being flushed, and those made since.
        let in_memory = 2 * self.max_unflushed_bytes() as u64;
        in_memory / 3 * 4
    }
}

/// Intervals, in milliseconds. Names and defaults are etcd's.
#[derive(Clone, Copy, Debug)]
pub struct Timing {
    /// The interval of a leader's heartbeats, which is also that of raft's ticks.
    pub heartbeat_ms: u64,
    /// The time without a heartbeat after which a follower stands for election.
    pub election_ms: u64,
    /// The interval of progress notifications to idle watches that have asked for them.
    pub progress_ms: u64,
    /// The interval at which a leader has all members compare their data, or 0
    /// (`--corrupt-check-time`).
    pub corrupt_check_ms: u64,
    /// The interval at which it does so if there has been a compaction since, or 0
    /// (`--compact-hash-check-time`).
    pub compact_hash_check_ms: u64,
}

impl Default for Timing {
    fn default() -> Self {
        Self {
            heartbeat_ms: 100,
            election_ms: 1000,
            progress_ms: 600_000,
            corrupt_check_ms: 0,
            compact_hash_check_ms: 0,
        }
    }
}

impl Timing {
    /// The number of ticks of an election timeout. raft's minimum is 10.
    pub(crate) fn election_ticks(&self) -> usize {
        usize::try_from(self.election_ms / self.heartbeat_ms.max(1)).unwrap_or(10).max(10)
    }

    /// A random delay before a campaign, between `low` and `high` thousandths of the election
    /// timeout. It scales with the timeout, because a long timeout means that votes are slow.
    pub(crate) fn campaign_delay(&self, rng: &mut Rng, low: u64, high: u64) -> u64 {
        let part = |thousandths: u64| thousandths * self.election_ms / 1000;
        rng.between(part(low), part(high))
    }

    /// The time that a request may wait: etcd's `ReqTimeout`, 5 s and two election timeouts.
    pub(crate) fn request_ms(&self) -> u64 {
        5000 + 2 * self.election_ms
    }

    /// The time after which a ReadIndex request is retried, as in etcd.
    pub(crate) fn read_retry_ms(&self) -> u64 {
        500
    }
}

/// The reason why a node cannot start from its directory.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum StartError {
    /// The configuration is invalid.
    #[error("{0}")]
    Config(String),
    /// The directory belongs to another member.
    #[error(
        "this directory belongs to member {found:?} of cluster {found_cluster:?}, not to member \
         {wanted:?} of {wanted_cluster:?}; give it its own name, or give this member another \
         directory"
    )]
    Foreign {
        /// The member in the directory.
        found: String,
        /// The cluster in the directory.
        found_cluster: String,
        /// The member in the configuration.
        wanted: String,
        /// The cluster in the configuration.
        wanted_cluster: String,
    },
    /// The cluster's level is above this build's.
    #[error(
        "this cluster has reached level {agreed}, and this version supports only up to level \
         {known}: run the version that the other members run, or a newer one"
    )]
    OldBuild {
        /// The cluster's level.
        agreed: u32,
        /// The level of this build.
        known: u32,
    },
    /// The log is of a version from before the first release.
    #[error(
        "this directory has the format of an early version, which this host does not convert. \
         Open it once with `kvorum server`, a member in Node or the page to convert it. Nothing \
         was changed"
    )]
    OldFormat,
    /// The log contradicts itself.
    #[error(
        "the log is inconsistent: {0}; restore this member's directory, or delete it and \
             start the member again for further instructions"
    )]
    Corrupt(String),
}

/// Refuses an invalid configuration, and sorts the names.
pub(crate) fn check_config(config: &mut Config) -> Result<(), StartError> {
    let invalid = |text: String| Err(StartError::Config(text));
    api::sort::by(&mut config.initial, Ord::cmp);
    config.initial.dedup();
    config.nonce = config.nonce.max(1);
    if !config.initial.contains(&config.name) {
        return invalid(format!("member {:?} is not one of the initial members", config.name));
    }
    if config.initial.len() > api::limits::VOTERS {
        return invalid(format!("a cluster begins with at most {} members", api::limits::VOTERS));
    }
    let members = config.initial.iter().map(|name| (name, api::limits::MEMBER_NAME_CHARS));
    for (name, max) in members.chain([(&config.cluster, api::limits::NAME_CHARS)]) {
        if name.is_empty() || name.chars().count() > max {
            return invalid(format!("the name {name:?} must have 1 to {max} characters"));
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_reserve_is_at_most_an_eighth_of_a_disk_and_holds_the_changes_in_memory() {
        let reserve = |mib: u64, store: u64| {
            StorageLimits::NATIVE.for_disk(mib << 20, store << 20).reserve_bytes() >> 20
        };
        assert_eq!(
            [0, 127, 128, 1023, 1024, 1 << 30].map(|mib| reserve(mib, 0)),
            [8, 8, 16, 64, 128, 128]
        );
        assert_eq!(reserve(4096, 4032), 32);
        for room in [4 << 20, 32 << 20, 128 << 20] {
            assert_eq!(StorageLimits::NATIVE.for_room(Some(room)).reserve_bytes(), room);
        }
    }
}
