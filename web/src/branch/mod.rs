//! Branches: copies of a cluster's keys in this tab, in which the user tries changes.
//!
//! A branch has two pages: a client of the server, and a cluster of one member that starts from the
//! copied keys. Its changes are applied to the server by transactions that detect conflicts.

/// The logic that needs no browser.
pub mod rules {
    pub mod branch;
    pub mod changes;
}

#[cfg(target_arch = "wasm32")]
pub(crate) mod state {
    pub(crate) mod branch;
    pub(crate) mod copy;
}

#[cfg(target_arch = "wasm32")]
pub(crate) mod view {
    pub(crate) mod branch;
    pub(crate) mod form;
}
