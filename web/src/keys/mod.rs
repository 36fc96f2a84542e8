//! The section *Keys*: the list of keys, the editor, history, leases and transactions.
//!
//! The list reads a range in pages at one revision, and a watch keeps it current. Each write is a
//! transaction that compares the version that the user has seen, and can be undone. The section
//! knows only a `Connection`, so it shows a cluster and an opened backup alike.

/// The logic that needs no browser.
pub mod rules {
    pub mod basis;
    pub mod builder;
    pub mod bulk;
    pub mod decoded;
    pub mod deletions;
    pub mod diff;
    pub mod draft;
    pub mod highlight;
    pub mod json;
    pub mod key_table;
    pub mod kube;
    pub mod link;
    pub mod listing;
    pub mod readable;
    pub mod scope;
    pub mod tree;
    pub mod undo;
    pub mod yaml;
}

#[cfg(target_arch = "wasm32")]
pub(crate) mod state {
    pub(crate) mod bulk_undo;
    pub(crate) mod deleted;
    pub(crate) mod deletions;
    pub(crate) mod editor;
    pub(crate) mod history;
    pub(crate) mod leases;
    pub(crate) mod list;
    pub(crate) mod put_back;
    pub(crate) mod rows;
}

#[cfg(target_arch = "wasm32")]
pub(crate) mod view {
    pub(crate) mod builder;
    pub(crate) mod bulk;
    pub(crate) mod deleted;
    pub(crate) mod deleted_keys;
    pub(crate) mod difference;
    pub(crate) mod editor;
    pub(crate) mod feed;
    pub(crate) mod history;
    pub(crate) mod leases;
    pub(crate) mod list;
    pub(crate) mod object;
    pub(crate) mod panel;
    pub(crate) mod past;
    pub(crate) mod raw_key;
    pub(crate) mod tabs;
    pub(crate) mod value;
}
