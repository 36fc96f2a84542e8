//! The constants that the page shares with scripts. A native test of the crate `kvorum` compiles
//! this file to write them to `generated/constants.js`, so it must import nothing.

/// The directory with the members' data directories.
pub(super) const MEMBERS_DIR: &str = "kvorum";
/// The directory that exists while a restore is under way: see `restore.js`.
pub(super) const RESTORES_DIR: &str = "kvorum-restore";

// The members' sockets have these limits too: see worker/package/host/socket-state.js.

/// The number of checks without a message after which a socket counts as closed: Safari may lose
/// a socket without an event. Counting checks instead of time avoids a false timeout after the page
/// was suspended.
pub(super) const SILENT_CHECKS: u32 = 10;
/// The interval of the checks, and the time for an answer after the network may have changed.
pub(super) const CHECK_MS: u32 = 1000;
/// The interval of a relay's keepalives, which are text messages.
pub(super) const KEEPALIVE_MS: u32 = 2000;
/// The time for reading the messages that have arrived while the page was suspended.
pub(super) const UNREAD_MS: u32 = 500;
/// The time for a first attempt to connect. It doubles with each failure, …
pub(super) const ATTEMPT_MIN_MS: u32 = 5000;
/// … up to this.
pub(super) const ATTEMPT_MAX_MS: u32 = 12_000;
/// A script sees no part of a message. So after one of this size, the line may be busy.
pub(super) const LARGE_BYTES: u32 = 16 * 1024;
