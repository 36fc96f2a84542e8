//! The messages of the crate `raft`, without `protoc`.
//!
//! `raft` gets its messages from a crate of this name, whose build script runs `protoc`. This crate
//! replaces it with the same messages and field numbers, defined in Rust. So `cargo install --git`
//! needs only a Rust toolchain.
//!
//! The messages and the interface are adapted from `raft-proto` 0.7 of
//! [raft-rs](https://github.com/tikv/raft-rs), Copyright 2019 TiKV Project Authors, licensed under
//! Apache-2.0.

mod conf_change;
pub mod eraftpb;

use std::collections::BTreeSet;

pub use conf_change::{ConfChangeI, new_conf_change_single};
use eraftpb::ConfState;

/// The commonly used types.
pub mod prelude {
    pub use crate::eraftpb::{
        ConfChange, ConfChangeSingle, ConfChangeTransition, ConfChangeType, ConfChangeV2,
        ConfState, Entry, EntryType, HardState, Message, MessageType, Snapshot, SnapshotMetadata,
    };
}

/// Whether two configurations have the same members, in any order.
#[must_use]
pub fn conf_state_eq(a: &ConfState, b: &ConfState) -> bool {
    fn sets(state: &ConfState) -> [BTreeSet<u64>; 4] {
        [&state.voters, &state.learners, &state.voters_outgoing, &state.learners_next]
            .map(|ids| ids.iter().copied().collect())
    }
    a == b || (a.auto_leave == b.auto_leave && sets(a) == sets(b))
}
