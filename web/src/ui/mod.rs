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
mod card;
mod command;
mod confirm;
mod console;
mod context;
mod course;
mod data;
mod deleted;
mod deleted_keys;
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
mod guest;
mod header;
mod highlight;
mod history;
mod import;
mod invite;
mod keys;
mod kubernetes;
mod learn;
mod leases;
mod legend;
mod lessons;
mod list;
mod live;
mod login;
mod members;
mod no_space;
mod notices;
mod opened_backup;
mod past;
mod progress;
mod sections;
mod sorted;
mod strips;
mod tabs;
mod terminal;
mod value;
mod waiting;
mod word;

pub(crate) use app::App;
pub use course::Lessons;
pub use diagram::{Diagram, Part};
pub use focus::move_after_render as move_focus_after_render;
pub(crate) use guest::with_member;
pub use header::{Logo, NavLinks};
pub use lessons::{LessonPanel, prose};
