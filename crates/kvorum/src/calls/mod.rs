//! The calls and watch streams of clients, on their way to the task that serves them.

pub(crate) mod callers;
mod leader;
pub(crate) mod task;
