//! Limits for requests, answers, connections and clusters. Each is tested at its boundary.

/// The largest request, measured as in etcd: 1.5 MiB, unless `--max-request-bytes` changes it.
pub const REQUEST_BYTES: usize = 1536 * 1024;

/// The maximum for `--max-request-bytes`. Frames, batches and windows are large enough for it.
pub const REQUEST_BYTES_MAX: usize = 10 * 1024 * 1024;

/// The bytes that a gRPC message may have beyond [`REQUEST_BYTES`] before the transport refuses it.
pub const REQUEST_OVERHEAD_BYTES: usize = 512 * 1024;

/// The most operations in a transaction, without those of nested ones, unless `--max-txn-ops`
/// changes it.
pub const TXN_OPS: usize = 128;

/// The maximum for `--max-txn-ops`. At this size the duplicate key check takes milliseconds.
pub const TXN_OPS_MAX: usize = 10_000;

/// The deepest nesting of transactions. Protobuf decoders allow about 50 levels, and the log must
/// not contain anything that they cannot decode.
pub const TXN_DEPTH: usize = 32;

/// The largest frame. It fits the largest request with its overhead, plus raft messages of twice
/// [`RAFT_BATCH_BYTES`].
pub const FRAME_BYTES: usize = 16 * 1024 * 1024;

/// Bytes of log entries in one raft append message. A larger entry is sent whole.
pub const RAFT_BATCH_BYTES: usize = 1024 * 1024;

/// The most append messages in flight to one peer.
pub const PEER_INFLIGHT_MESSAGES: usize = 64;

/// The approximate size of a piece of a snapshot. A larger row is sent whole.
pub const SNAPSHOT_PIECE_BYTES: usize = 512 * 1024;

/// The longest TTL of a lease, as in etcd.
pub const LEASE_SECONDS: i64 = 9_000_000_000;

/// The most leases of a cluster. A lease takes up to 13 bytes, and the list of all leases must fit
/// into one frame of a snapshot.
pub const LEASES: usize = 1_000_000;

/// The most bytes of users, roles and permissions of a cluster. A store keeps them in one record,
/// which a snapshot sends in one frame.
pub const USERS_BYTES: usize = 512 * 1024;

/// The most pending requests with a password on one member. Hashing takes about 100 ms each.
pub const PASSWORDS_IN_FLIGHT: usize = 100;

/// The most writes on one member that are proposed but not yet applied.
pub const PROPOSALS_IN_FLIGHT: usize = 5000;

/// The most pending linearizable reads on one member.
pub const READS_IN_FLIGHT: usize = 20_000;

/// The most watches of one console's session.
pub const WATCHES_PER_SESSION: usize = 10_000;

/// The most watches of one member. This many take a few gigabytes of memory.
pub const WATCHES: usize = 10_000_000;

/// The most sessions of consoles behind relays on one member. The sessions of clients that are
/// connected to the member itself are limited only by its memory and file handles.
pub const SESSIONS: usize = 10_000;

/// The most events in one response of a watch that reads history.
pub const WATCH_BATCH_EVENTS: usize = 1000;

/// The largest answer to a client over a link. Larger results must be read in parts.
pub const ANSWER_BYTES: usize = 32 * 1024 * 1024;

/// The size of the parts in which an answer is sent over a link.
pub const PIECE_BYTES: usize = 1024 * 1024;

/// The most bytes queued on a link; a few of the largest answers fit. Above this limit the other
/// end counts as too slow, and the link is closed.
pub const LINK_QUEUE_BYTES: usize = 128 * 1024 * 1024;

/// The most connections of a relay.
pub const RELAY_CONNECTIONS: usize = 4096;

/// The most sessions of one console connection at a relay.
pub const CONSOLE_SESSIONS: usize = 4096;

/// The most characters in a cluster's name.
pub const NAME_CHARS: usize = 64;

/// The most characters in a member's name, as for host names. etcd has no limit.
pub const MEMBER_NAME_CHARS: usize = 255;

/// The most members of a cluster, including learners.
pub const MEMBERS: usize = 40;

/// The most voters, including members that will become voters.
pub const VOTERS: usize = 9;

/// With this many voters, members that join by invitation get no vote, because each further vote
/// makes writes slower.
pub const INVITED_VOTERS: usize = 5;

/// The most learners of a cluster, unless `--max-learners` changes it.
pub const LEARNERS: usize = 1;

/// The most invitations of a cluster that can still be used.
pub const INVITATIONS: usize = 32;

/// The most removed members whose ids a cluster remembers.
pub const REMOVED_MEMBERS: usize = 1024;

/// The most URLs of a member.
pub const MEMBER_URLS: usize = 16;

/// The most boots whose nonces a data directory keeps.
pub const BOOTS_KEPT: usize = 1024;

/// The limits that a member applies to its own clients. Requests that other members have accepted
/// are checked only against [`Self::MAX`], because all members must apply the same log.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct RequestLimits {
    /// Bytes of one request (`--max-request-bytes`), up to [`REQUEST_BYTES_MAX`].
    pub bytes: usize,
    /// Operations in one transaction (`--max-txn-ops`), up to [`TXN_OPS_MAX`].
    pub txn_ops: usize,
}

impl RequestLimits {
    /// etcd's defaults.
    pub const DEFAULT: Self = Self { bytes: REQUEST_BYTES, txn_ops: TXN_OPS };

    /// The highest limits that a member can be configured with.
    pub const MAX: Self = Self { bytes: REQUEST_BYTES_MAX, txn_ops: TXN_OPS_MAX };
}
