//! A sans-IO relay, which forwards frames between members that cannot dial each other.
//!
//! All connections that register with the same cluster name form a *room*. The members in a room
//! learn of each other, and exchange frames. *Consoles* (clients such as the page) send requests to
//! the members, and receive their status reports. The relay routes frames by their headers. Frames
//! may be lost or duplicated, which members and consoles handle themselves.
//!
//! ```text
//!  host ──Input──► Relay ──Output──► host      call `poll` until `None` after each input
//!
//!  relay.rs     accepts connections, enforces limits, and assigns connections to rooms
//!  room.rs      forwards frames between members, and their status reports to consoles
//!  binding.rs   binds a room's name to one cluster, and admits members
//!  gate.rs      keeps strangers out of a room, if the host asks for that
//!  inquiry.rs   lets a member that is turned away learn of its removal
//!  session.rs   forwards the requests of consoles to members, and the answers back
//!  choice.rs    chooses the member that serves a console
//! ```
//!
//! The *host* is the code that owns the sockets, and numbers them. It closes a connection that does
//! not register within a few seconds, because the relay has no clock. It queues at most
//! [`LINK_QUEUE_BYTES`](api::limits::LINK_QUEUE_BYTES) for each connection, reports [`Input::Full`]
//! well before that limit, and [`Input::Slow`] above it. It saves a binding durably before it
//! reports [`Input::Saved`].
//!
//! The first frame on a connection must be `Register`. Until the relay has answered with
//! `Attached`, it drops a member's frames to peers. After an invalid frame, the relay sends
//! `Refused` and closes the connection. Other connections are not affected.

mod binding;
mod choice;
mod gate;
mod inquiry;
mod io;
mod member_keys;
mod outputs;
mod relay;
mod room;
mod session;

pub use io::{AccessPolicy, Config, Input, Output};
pub use relay::Relay;

/// The maximum number of member connections in a room. It exceeds the size of a cluster, because
/// members with wiped or copied directories also register, to learn why they are refused.
pub const ROOM_MEMBERS: usize = 4 * api::limits::MEMBERS;

/// The maximum number of names that are bound to clusters at one hub.
pub const BINDINGS: usize = 4096;
