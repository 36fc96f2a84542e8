//! The section *Cluster*: the drawing, a card for each member, and invitations.
//!
//! The members send status reports, from which the page derives the list and the cards. The drawing
//! shows a *scene*: members, logs, links and messages. The Lab builds the same scenes from the
//! simulator, and a replay from a recording.

/// The logic that needs no browser.
pub mod rules {
    pub mod card;
    pub mod flight;
    pub mod frames;
    pub mod hint;
    pub mod listing;
    pub mod live;
    pub mod name;
    pub mod narration;
    pub mod native;
    pub mod quorum;
    pub mod replay;
    pub mod scene;
    pub mod sent;
    pub mod timers;
}

#[cfg(target_arch = "wasm32")]
pub(crate) mod state {
    pub(crate) mod experiments;
    pub(crate) mod host_labels;
    pub(crate) mod introduction;
    pub(crate) mod kept_link;
    pub(crate) mod members;
    pub(crate) mod membership;
    pub(crate) mod player;
}

#[cfg(target_arch = "wasm32")]
pub(crate) mod view {
    pub(crate) mod card;
    pub(crate) mod diagram;
    pub(crate) mod example;
    pub(crate) mod frames;
    pub(crate) mod guest;
    pub(crate) mod hint;
    pub(crate) mod invite;
    pub(crate) mod keys;
    pub(crate) mod legend;
    pub(crate) mod live;
    pub(crate) mod members;
    pub(crate) mod replay;
    pub(crate) mod request;
    pub(crate) mod strips;
}
