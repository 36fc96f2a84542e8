//! What several sections use: bytes and numbers as text, etcdctl commands, progress, and small
//! components.

/// The logic that needs no browser.
pub mod rules {
    pub mod bytes;
    pub mod command;
    pub mod engine;
    pub mod progress;
    pub mod text;
    pub mod throttle;
}

#[cfg(target_arch = "wasm32")]
pub(crate) mod state {
    pub(crate) mod progress;
}

#[cfg(target_arch = "wasm32")]
pub(crate) mod view {
    pub(crate) mod command;
    pub(crate) mod confirm;
    pub(crate) mod focus;
    pub(crate) mod progress;
    pub(crate) mod sorted;
}
