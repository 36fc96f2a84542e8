//! What a lesson can order its cluster to do. The page and the Lab each have an executor, which
//! carries out these orders.

use std::pin::Pin;

use leptos::prelude::untrack;

use crate::browser::time;

const POLL_MS: u32 = 50;
/// The number of looks before a wait fails. It counts no time in which the page is suspended.
const POLLS_MAX: u32 = 1200;

/// An order of a lesson.
pub enum Order {
    /// Bring back all members and links.
    Heal,
    /// Give the terminal the first files of the control plane node again.
    ResetFiles,
    /// Run a command of the terminal, unseen.
    Run(String),
    /// Read the lesson's keys again.
    ReadKeys,
    /// Make the faults that a step's `cluster:` names.
    Arrange(String),
}

/// The work on an order. Its result is the output of a command.
pub type Work = Pin<Box<dyn Future<Output = Result<String, String>>>>;

/// Waits until something is there. The error names it.
pub async fn wait_until(what: &str, is_there: impl Fn() -> bool) -> Result<(), String> {
    for _ in 0..POLLS_MAX {
        if untrack(&is_there) {
            return Ok(());
        }
        time::sleep(POLL_MS).await;
    }
    Err(format!("the web UI has waited in vain for {what}"))
}
