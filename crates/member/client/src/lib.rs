//! A sans-IO client. It talks to members in *sessions*: numbered exchanges of requests and answers.
//!
//! Many callers share one [`Client`], which uses one *link*: a Worker's port or a WebSocket to a
//! hub. The *host* is the code that owns the link. It wraps requests in `Frame::Client`, and
//! unwraps answers from `Frame::Server`.
//!
//! The host passes events of the link as [`Input`], and does what [`Output`] asks for. Callers use
//! the methods of [`Client`]. After each input or method, call [`Client::poll`] until it returns
//! `None`, and then set one timer to [`Client::wake_at`]. Time is in milliseconds of any clock that
//! never steps back.
//!
//! # The session
//!
//! All calls and watches share one session, which is opened on first use. A *raw stream* is a watch
//! stream that the client does not resume; each has its own session. Session numbers are never
//! reused, so that late messages are not assigned to a new session.
//!
//! ```text
//!         Up              something to send              any answer
//!  Down ──────► no session ───────────────► opened ──────────────────► alive
//!   ▲              ▲    ▲                      │                         │
//!   │              │    │ first time           │ Lost                    │ Lost
//!   │              │    └──────────────────────┤                         │
//!   │ Down, Leave  │                           ▼ again                   │
//!   │ from         │◄─── timer, or a ─────── backoff                     │
//!   │ anywhere     │     new call       (50 ms, doubling up to 1 s)      │
//!   │              └─────────────────────────────────────────────────────┘
//! ```
//!
//! When the session is lost:
//!
//! | request         | in flight                                 | not sent yet        |
//! |-----------------|-------------------------------------------|---------------------|
//! | a write         | fails at once: its outcome is unknown     | waits ([`Timeouts`])|
//! | a read          | is retried, within its [`Timeouts`]       | waits ([`Timeouts`])|
//! | a watch         | resumes after the last revision seen      | waits indefinitely  |
//! | a raw stream    | ends with an error                        | -                   |
//!
//! If a relay has had no member for the session, its writes have certainly not been applied. The
//! error of a call says so: see [`api::Error::may_have_been_applied`].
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

#[cfg(test)]
#[macro_use]
extern crate portable_test;

mod call;
mod client;
mod io;
mod stream;
mod watch;

pub use client::Client;
pub use io::{CallId, Input, Output, StreamId, Timeouts, WatchId};
pub use watch::{Watch, WatchAction, Watches};

use api::limits;

/// The maximum number of pending calls.
pub const CALLS: usize = limits::PROPOSALS_IN_FLIGHT + limits::READS_IN_FLIGHT;

/// The maximum total size of pending calls. A member accepts no more than this, so further calls
/// would only queue up on the link.
pub const CALL_BYTES: usize = 64 * 1024 * 1024;

/// The maximum number of open watches.
pub const WATCHES: usize = limits::WATCHES_PER_SESSION;

/// The maximum number of raw streams: a relay's session limit, minus the shared session.
pub const STREAMS: usize = limits::CONSOLE_SESSIONS - 1;

/// The maximum size of a message to a member. It leaves space for the frame header.
pub const MESSAGE_BYTES: usize = limits::FRAME_BYTES - 64;

/// The maximum size of the events that a watch buffers until their revision is complete.
pub const HELD_BYTES: usize = 64 * 1024 * 1024;
