//! What several sections use: bytes and numbers as text, etcdctl commands, progress, and small
//! components.

/// The logic that needs no browser.
pub mod rules {
    pub mod bytes;
    pub mod command;
    pub mod progress;
    pub mod text;
    pub mod throttle;
}

pub(crate) mod state {
    pub(crate) mod progress;
}

#[allow(unreachable_pub, reason = "`#[component]` makes its items public")]
pub(crate) mod view {
    pub(crate) mod command;
    pub(crate) mod confirm;
    pub(crate) mod focus;
    pub(crate) mod fold;
    pub(crate) mod progress;
    pub(crate) mod sorted;
}
