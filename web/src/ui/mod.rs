//! The components of the page.

// `#[component]` makes the generated items public, even for a private function.
#![allow(unreachable_pub)]

mod app;
mod archive;
mod backup;
mod branch;
mod branch_row;
mod builder;
mod bulk;
mod command;
mod console;
mod context;
mod data;
mod deleted;
mod diagram;
mod dialog;
mod difference;
mod editor;
mod feed;
mod field;
mod first_commands;
mod first_steps;
mod focus;
mod fold;
mod header;
mod highlight;
mod history;
mod import;
mod invite;
mod keys;
mod learn;
mod leases;
mod lessons;
mod list;
mod live;
mod login;
mod members;
mod no_space;
mod notices;
mod opened_backup;
mod progress;
mod sections;
mod sorted;
mod strips;
mod tabs;
mod terminal;
mod waiting;
mod word;

pub(crate) use app::App;
pub use diagram::{Diagram, Part};
pub use focus::move_after_render as move_focus_after_render;
pub use header::{Logo, NavLinks};
pub use lessons::{LessonPanel, Lessons, prose};
