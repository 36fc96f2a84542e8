//! Tells all parts of the process to stop, and waits until they have stopped.

use std::convert::Infallible;
use std::time::Duration;

use anyhow::{Context, Result};
use tokio::signal::unix::{SignalKind, signal};
use tokio::sync::{mpsc, watch};
use tokio::time::timeout;

/// The time limit for sockets and calls to end.
const STOP_MAX: Duration = Duration::from_secs(2);

/// Tells all holders of a [`Stop`] to stop.
pub(crate) struct Stopper {
    order: watch::Sender<bool>,
    /// Is closed once all [`Stop`]s are dropped.
    ended: mpsc::Receiver<Infallible>,
}

/// Receives the signal to stop. The [`Stopper`] waits until all of these are dropped.
#[derive(Clone)]
pub(crate) struct Stop {
    order: watch::Receiver<bool>,
    reason: &'static str,
    /// Shows the [`Stopper`] that this still exists.
    _open: mpsc::Sender<Infallible>,
}

/// Creates both ends. `reason` is sent to clients and peers when their connections close.
pub(crate) fn stop(reason: &'static str) -> (Stopper, Stop) {
    let (give, order) = watch::channel(false);
    let (open, ended) = mpsc::channel(1);
    (Stopper { order: give, ended }, Stop { order, reason, _open: open })
}

impl Stopper {
    /// Tells all holders to stop, and waits for up to `patience` until they have. Slower ones
    /// continue.
    pub(crate) async fn order(&mut self, patience: Duration) {
        self.order.send_replace(true);
        let _ = timeout(patience, self.ended.recv()).await;
    }

    /// Tells all holders to stop, and waits until they have, at most for [`STOP_MAX`].
    pub(crate) async fn stop(mut self) {
        self.order(STOP_MAX).await;
    }
}

impl Stop {
    /// Waits until told to stop. This also returns if the [`Stopper`] was dropped.
    pub(crate) async fn ordered(&mut self) {
        let _ = self.order.wait_for(|ordered| *ordered).await;
    }

    /// Whether the process was told to stop.
    pub(crate) fn is_ordered(&self) -> bool {
        *self.order.borrow()
    }

    /// The reason for clients and peers.
    pub(crate) fn reason(&self) -> &'static str {
        self.reason
    }
}

/// Waits for a signal that ends the process, and returns its number.
pub(crate) async fn wait_for_signal() -> Result<i32> {
    let mut terminate = signal(SignalKind::terminate()).context("cannot listen to signals")?;
    let mut interrupt = signal(SignalKind::interrupt()).context("cannot listen to signals")?;
    Ok(tokio::select! {
        _ = terminate.recv() => SignalKind::terminate(),
        _ = interrupt.recv() => SignalKind::interrupt(),
    }
    .as_raw_value())
}
