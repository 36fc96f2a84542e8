//! The calls and watch streams of clients, on their way to the task that serves them.
//!
//! A service sends each call through a channel to the one `task` that serves the port. That task
//! keeps the `callers` until their answers arrive, and `leader` tells it whether to refuse those
//! that require a leader.

pub(crate) mod callers;
mod leader;
pub(crate) mod task;
mod watch_queue;
