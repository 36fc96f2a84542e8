//! The Lab: a simulation of a real cluster, in which users can see why it behaves as it does.
//!
//! ```text
//!  page ── actions, a moment ───────► Lab ─┬─ World: a cluster of the crate `sim`
//!       ◄── the state at a moment ──       ├─ Story: the events as sentences
//!                                          └─ Recording: the states by time
//! ```
//!
//! The [`Script`] determines the whole simulation: it has a seed, and the actions of the user with
//! their times. So a URL that contains a script shows the same simulation to everybody. A *moment*
//! is a point in virtual time. If the user acts at an earlier moment, the Lab replays the script up
//! to that moment, and discards the later actions. Showing an earlier moment needs no replay,
//! because all states are recorded.

#![cfg(any(target_arch = "wasm32", feature = "testing"))]

pub mod format;
mod lab;
#[cfg(target_arch = "wasm32")]
mod page;
mod recording;
mod script;
mod sentences;
mod story;
mod world;

pub use lab::{Lab, MAX_DURATION_MS};
#[cfg(target_arch = "wasm32")]
pub use page::start;
pub use recording::{Detail, Entry, Event, Kind, MemberSample, View};
pub use script::{Action, Input, LinkCondition, MemberId, Operation, Rule, Script};
