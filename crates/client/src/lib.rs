//! The client side of sessions with members, sans-IO.
//!
//! One [`Client`] uses one link, which is a Worker's port or a WebSocket to a hub, and many callers
//! share it. The client numbers its sessions itself. The host puts their messages into
//! `Frame::Client`, and takes the answers from `Frame::Server`.
//!
//! The host passes events of the link as [`Input`], and does what [`Output`] asks for. Callers use
//! the methods of [`Client`]. After each input or method, call [`Client::poll`] until it returns
//! `None`, and then set one timer to [`Client::wake_at`]. Time is in milliseconds of any clock that
//! never steps back.
//!
//! # The session
//!
//! All calls and watches share one session, which the first of them opens. Each raw stream has a
//! session of its own, which ends with the stream. A session's number is never reused, so that late
//! messages are not assigned to a new session.
//!
//! ```text
//!         Up              something to send              any answer
//!  Down ──────► no session ───────────────► opened ──────────────────► alive
//!   ▲              ▲    ▲                      │                         │
//!   │              │    │ first time           │ Lost                    │ Lost
//!   │              │    └──────────────────────┤                         │
//!   │ Down, Leave  │                           ▼ again                   │
//!   │ from         │◄─── time, or a call ─── pausing                     │
//!   │ anywhere     │     that is new    (50 ms, then twice as            │
//!   │              │                     long each time, up to 1 s)      │
//!   │              └─────────────────────────────────────────────────────┘
//! ```
//!
//! When the session is lost:
//!
//! | what            | without an answer                         | not sent yet        |
//! |-----------------|-------------------------------------------|---------------------|
//! | a write         | ends at once: its fate is unknown         | waits ([`Timeouts`])|
//! | a read          | is sent again, within its [`Timeouts`]    | waits ([`Timeouts`])|
//! | a watch         | goes on after the last revision seen      | waits for ever      |
//! | a raw stream    | ends with an error                        | -                   |
//!
//! # Watches
//!
//! ```text
//!             created           events up to revision r
//!  watch ──► next = start ───► next = r + 1 ──┐          lost: create again from `next`
//!             or now + 1         ▲────────────┘          compacted: canceled with an error
//! ```
//!
//! A caller gets all events of a revision together. If an answer comes in fragments, the events of
//! its last revision are held back until they are complete. So `next` is always between two
//! revisions, and a new session sends exactly the events that the caller has not seen.

mod call;
mod client;
mod io;
mod stream;
#[cfg(feature = "testing")]
pub mod testing;
mod watch;

pub use client::Client;
pub use io::{CallId, Input, Output, StreamId, Timeouts, WatchId};

use api::limits;

/// The most calls that wait for an answer.
pub const CALLS: usize = limits::PROPOSALS_IN_FLIGHT + limits::READS_IN_FLIGHT;

/// The most bytes of calls that wait for an answer. A member accepts no more than this, so further
/// calls would only wait on the way.
pub const CALL_BYTES: usize = 64 * 1024 * 1024;

/// The most watches at once.
pub const WATCHES: usize = limits::WATCHES_PER_SESSION;

/// The most raw streams at once: a relay's limit on sessions, minus the one for calls and watches.
pub const STREAMS: usize = limits::CONSOLE_SESSIONS - 1;

/// The largest message to a member. Its frame needs some more bytes for the header.
pub const MESSAGE_BYTES: usize = limits::FRAME_BYTES - 64;

/// The most bytes of events that a watch holds back until a revision is complete.
pub const HELD_BYTES: usize = 64 * 1024 * 1024;

/// The first pause, in milliseconds, when no member is behind the link.
pub const PAUSE_MIN: u64 = 50;

/// The longest pause, in milliseconds.
pub const PAUSE_MAX: u64 = 1000;
