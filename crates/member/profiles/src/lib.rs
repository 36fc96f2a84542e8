//! The storage settings of each kind of host. The hosts and the simulator both take them from here,
//! so that the simulator tests what users run.

use node::{Retention, StorageLimits};
use storage::{LogOptions, ReserveSize, StoreWorkerOptions};

/// The time for which a store keeps its history by default.
pub const HISTORY_MS: u64 = 24 * 60 * 60 * 1000;
/// The default limit of `openStore`'s history, in revisions.
pub const HISTORY_REVISIONS: i64 = 10_000;
/// The default limit of `openStore`'s history, in bytes.
pub const HISTORY_BYTES: u64 = 1024 * 1024;
/// The writes that stay in `openStore`'s history for a watch whose reader is busy.
pub const WATCHED_BYTES: u64 = 64 * 1024 * 1024;

/// The default history of a store on Cloudflare.
pub const CLOUDFLARE_RETENTION: Retention = Retention {
    ms: HISTORY_MS,
    revisions: 0,
    bytes: 0,
    watched_bytes: 0,
    yields_to_quota: false,
    kept_from: 0,
};

/// The default history of `openStore`.
pub const OPEN_STORE_RETENTION: Retention = Retention {
    revisions: HISTORY_REVISIONS,
    bytes: HISTORY_BYTES,
    watched_bytes: WATCHED_BYTES,
    yields_to_quota: true,
    ..CLOUDFLARE_RETENTION
};

/// The steps of a background job in one transaction of the store.
const JOB_STEPS: usize = 4;

/// The settings of a native server.
#[derive(Clone, Copy, Debug)]
pub struct Server;

impl Server {
    /// The rows in one step of a job. Steps can be large, because the store has its own thread.
    const STEP_ROWS: usize = 10_000;

    /// The options of the log.
    #[must_use]
    pub fn log(log_id: u64, limits: &StorageLimits) -> LogOptions {
        LogOptions::new(log_id, limits.log_reserve_bytes()).for_flushes_of(limits.flush_bytes)
    }

    /// The options of the store.
    #[must_use]
    pub fn store(cache_bytes: usize, limits: &StorageLimits) -> StoreWorkerOptions {
        StoreWorkerOptions {
            cache_bytes,
            step_rows: Self::STEP_ROWS,
            job_steps: JOB_STEPS,
            reserve: ReserveSize::Bytes(limits.reserve_bytes()),
            resumes_copy: false,
            sweeps: true,
        }
    }
}

/// The settings of a member in wasm, by the options of its host.
#[derive(Clone, Copy, Debug)]
pub struct Wasm {
    /// Whether the member is a store: the only member, without an operator.
    pub is_store: bool,
    /// Whether the host has as little memory as a Durable Object.
    pub has_low_memory: bool,
    /// Whether the files are to be small, because they count against a browser's quota.
    pub has_small_files: bool,
}

impl Wasm {
    /// The member of `openStore`.
    pub const OPEN_STORE: Self =
        Self { is_store: true, has_low_memory: false, has_small_files: true };

    /// A store on Cloudflare.
    pub const CLOUDFLARE_STORE: Self =
        Self { is_store: true, has_low_memory: true, has_small_files: false };

    /// The rows in one step of a job. They are few, so that no call blocks the host for more than
    /// 50 ms.
    const STEP_ROWS: usize = 200;

    /// The size of the log's segments for a member with little memory.
    const LOW_SEGMENT_BYTES: u64 = 4 * 1024 * 1024;

    /// Whether the store's file has a small reserve, and grows in short steps.
    #[must_use]
    pub fn has_small_store(self) -> bool {
        self.has_small_files && self.is_store
    }

    /// The limits, with this quota or the default one.
    #[must_use]
    pub fn limits(self, quota_bytes: Option<u64>) -> StorageLimits {
        let mut limits =
            if self.has_low_memory { StorageLimits::LOW_MEMORY } else { StorageLimits::WORKER };
        limits.quota_bytes = quota_bytes.unwrap_or(limits.quota_bytes);
        if self.is_store {
            // No follower will ask for entries.
            limits.keep_entries = 0;
        }
        if self.has_small_files {
            limits = limits.with_small_log();
        }
        if self.has_small_store() { limits.with_small_store() } else { limits }
    }

    /// The options of the log.
    #[must_use]
    pub fn log(self, log_id: u64, limits: &StorageLimits) -> LogOptions {
        let usual = LogOptions::new(log_id, limits.log_reserve_bytes());
        match self {
            Self { has_small_files: true, .. } => LogOptions::small(log_id, limits.log_bytes),
            Self { is_store: true, .. } => LogOptions::sleeping(log_id),
            Self { has_low_memory: true, .. } => {
                LogOptions { segment_bytes: Self::LOW_SEGMENT_BYTES, ..usual }
            }
            _ => usual,
        }
    }

    /// The options of the store.
    #[must_use]
    pub fn store(self, cache_bytes: usize) -> StoreWorkerOptions {
        // Little memory is no reason for less: a large deletion on a full disk needs the reserve.
        let reserve = match self.has_small_store() {
            true => ReserveSize::Small,
            false => ReserveSize::Bytes(StorageLimits::WORKER.reserve_bytes()),
        };
        StoreWorkerOptions {
            cache_bytes,
            step_rows: Self::STEP_ROWS,
            job_steps: JOB_STEPS,
            reserve,
            resumes_copy: self.is_store,
            sweeps: false,
        }
    }
}
