//! Thin, safe wrappers of the browser APIs that the page uses.
//!
//! Each file wraps one API, or one script in `web/scripts` that is loaded on first use. None of
//! them knows the state of the page.

pub(crate) mod build;
pub(crate) mod channel;
pub(crate) mod clipboard;
mod constants;
pub(crate) mod drop_signal;
pub(crate) mod files;
pub(crate) mod js;
pub(crate) mod locks;
pub(crate) mod objects;
pub(crate) mod offline;
pub(crate) mod page_cache;
pub(crate) mod port;
pub(crate) mod reader;
pub(crate) mod script;
pub(crate) mod shared;
pub(crate) mod sight;
pub(crate) mod socket;
pub(crate) mod storage;
pub(crate) mod task;
pub(crate) mod text;
pub(crate) mod time;
pub(crate) mod visit;
pub(crate) mod worker;
