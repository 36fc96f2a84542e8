//! The outcome of the user's last action.
//!
//! One action runs at a time, so that no answer hides another. An action whose outcome is unknown
//! no longer holds up the next.

use std::pin::Pin;

use api::Error;
use leptos::prelude::*;

use crate::browser::time;
use crate::keys::rules::unconfirmed::Unconfirmed;
use crate::page::rules::outcome::{Outcome, PendingRequest};
use crate::page::state::connection::Connection;
use crate::reactive::effect;

/// An action that has begun. It ends without an outcome if its result is shown elsewhere.
pub(crate) type Action = Pin<Box<dyn Future<Output = Option<Outcome>>>>;

/// The outcome of the last action. Copies share it.
#[derive(Clone, Copy)]
pub(crate) struct Report {
    connection: Connection,
    pub(crate) outcome: RwSignal<Option<Outcome>>,
    /// The number of actions so far.
    actions: StoredValue<u64>,
    /// The description of the last action, if it has sent a request.
    last_sent: StoredValue<String>,
}

impl Report {
    pub(crate) fn new(connection: Connection) -> Self {
        let (outcome, actions, last_sent) = <_>::default();
        let report = Self { connection, outcome, actions, last_sent };
        // The reason of a failure during an outage is outdated once the cluster has a leader.
        effect(move || {
            if connection.has_leader.get()
                && let Some(Outcome::Unavailable { afterwards, .. }) = outcome.get_untracked()
            {
                outcome.set(afterwards.map(|outcome| *outcome));
            }
        });
        connection.on_replaced(move || report.clear_done());
        report
    }

    pub(crate) fn is_busy(self) -> bool {
        matches!(*self.outcome.read_untracked(), Some(Outcome::Pending(_)))
    }

    /// Runs an action, unless another waits for its answer.
    pub(crate) fn run(self, description: String, action: Action) {
        if self.is_busy() {
            return;
        }
        self.show(Some(pending(description.clone())));
        self.last_sent.set_value(description.clone());
        let number = self.actions.get_value();
        self.connection.spawn(async move {
            let outcome = action.await;
            if self.actions.get_value() == number {
                self.outcome.set(outcome);
            } else if let Some(Outcome::Done(text)) = outcome
                && self.is_failed_retry(&description)
            {
                self.outcome.set(Some(Outcome::Done(text + " A later attempt has failed.")));
            }
        });
    }

    /// Whether the failure of another action with this description is shown.
    fn is_failed_retry(self, description: &str) -> bool {
        let has_failed = |outcome: &Outcome| outcome.failed().is_some() && !outcome.is_unknown();
        *self.last_sent.read_value() == description
            && self.outcome.read_untracked().as_ref().is_some_and(has_failed)
    }

    /// Says how far the running action is.
    pub(crate) fn describe(self, description: String) {
        self.outcome.update(|outcome| {
            if let Some(Outcome::Pending(pending)) = outcome {
                pending.description = description;
            }
        });
    }

    /// Shows the outcome of an action that needs no answer, unless another waits for one.
    pub(crate) fn show(self, outcome: Option<Outcome>) {
        if !self.is_busy() {
            self.actions.update_value(|actions| *actions += 1);
            self.last_sent.set_value(String::new());
            self.outcome.set(outcome);
        }
    }

    /// Shows that the outcome of the running action's write is unknown, while the action goes on to
    /// find it out. `known_revision` is the newest revision from before the write.
    pub(crate) fn show_unknown(
        self,
        cluster: Connection,
        description: &str,
        known_revision: i64,
        error: &Error,
    ) -> Unconfirmed {
        self.outcome.set(Some(Outcome::of_write(description, error)));
        Unconfirmed::new(description, known_revision, error, cluster.has_leader.get_untracked())
    }

    /// Withdraws a success, which the user might take for that of a later edit.
    pub(crate) fn clear_done(self) {
        if matches!(*self.outcome.read_untracked(), Some(Outcome::Done(_))) {
            self.outcome.set(None);
        }
    }
}

/// The outcome of a request that is sent now.
pub(crate) fn pending(description: String) -> Outcome {
    Outcome::Pending(PendingRequest { description, sent_ms: time::now_ms() })
}
