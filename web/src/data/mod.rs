//! The section *Data*: backups, the archive, import and export, compaction, and the browser's
//! quota.
//!
//! Large jobs read or write in pages, and show their progress. An opened backup is read by a
//! Worker, which answers the requests of *Keys* as a member would.

/// The logic that needs no browser.
pub mod rules {
    pub mod archive;
    pub mod compact;
    pub mod export;
    pub mod import;
    pub mod overview;
    pub mod quota;
}

#[cfg(target_arch = "wasm32")]
pub(crate) mod state {
    pub(crate) mod archive;
    pub(crate) mod compact;
    pub(crate) mod export;
    pub(crate) mod import;
    pub(crate) mod opened_backup;
    pub(crate) mod quota;
}

#[cfg(target_arch = "wasm32")]
pub(crate) mod view {
    pub(crate) mod archive;
    pub(crate) mod backup;
    pub(crate) mod field;
    pub(crate) mod import;
    pub(crate) mod opened_backup;
    pub(crate) mod overview;
    pub(crate) mod panel;
}
