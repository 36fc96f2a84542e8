//! One cluster member as a wasm module. Its *host* is the JavaScript code that provides connections
//! (*links*), files and timers: in a browser, in Node or in a Durable Object.
//!
//! A host creates a [`Disk`] from its [`Files`] or in memory, starts a [`Member`] with it, and
//! passes events to the member. The member calls the methods of [`Host`]. The host does not
//! interpret the bytes that it transfers.
//!
//! ```text
//!   host.js                                           this module
//!   links     ── frame, linkUp/Room/Down ──►  Member ── Node
//!   user      ── client, ask, end, leave ──►    │
//!   timer     ── tick ─────────────────────►    │ append ──► Journal ──► Disk (files, memory)
//!   ◄── send, reply, answer, report, formed, left, halted
//!   ◄── wantSync … sync ───────────────────►    │ one flush for all new batches
//!   ◄── wantWork … work, work, work ───────►    │ step ────► StoreWorker ───► Disk
//! ```

mod callers;
mod config;
mod failure;
mod heap;
mod host;
mod member;
mod panic;
mod random;
mod repeats;
mod restore;
mod summary;

pub use crate::callers::effect_of;
pub use config::Options;
pub use heap::heap_bytes;
pub use host::Host;
pub use kvorum_disk::{Disk, Files};
pub use member::{Member, Work};
pub use panic::last_panic;
pub use repeats::{RecentWrites, fingerprint_of, refusal_of};
pub use restore::{Restore, begin_log, is_new, restore};
pub use summary::summarize;
