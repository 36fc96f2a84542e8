//! The section *Learn*: lessons, which run on the practice cluster, and the glossary.
//!
//! A lesson is a text in `web/lessons`. Each of its steps has a condition on *facts*, which the
//! page collects from the members' reports, the keys and the user's requests.

/// The logic that needs no browser.
pub mod rules {
    pub mod glossary;
    pub mod lesson;
    pub mod observations;
    pub mod request_kind;
}

#[cfg(target_arch = "wasm32")]
pub(crate) mod state {
    pub(crate) mod attempt;
    pub(crate) mod lesson_facts;
    pub(crate) mod live_lessons;
    pub(crate) mod orders;
}

#[cfg(target_arch = "wasm32")]
pub(crate) mod view {
    pub(crate) mod course;
    pub(crate) mod first_commands;
    pub(crate) mod highlight;
    pub(crate) mod kubernetes;
    pub(crate) mod learn;
    pub(crate) mod lessons;
    pub(crate) mod steps;
    pub(crate) mod task;
    pub(crate) mod word;
}
