//! Graceful shutdown: signals all tasks to stop, and waits until they have stopped.

use std::convert::Infallible;
use std::time::Duration;

use anyhow::{Context, Result};
use tokio::signal::unix::{SignalKind, signal};
use tokio::sync::{mpsc, watch};
use tokio::time::timeout;

/// The time limit for sockets and calls to end.
const STOP_TIMEOUT: Duration = Duration::from_secs(2);

/// Signals all holders of a [`Stop`] to stop.
pub(crate) struct Stopper {
    stopping: watch::Sender<bool>,
    /// Closes once every [`Stop`] is dropped.
    ended: mpsc::Receiver<Infallible>,
}

/// Receives the signal to stop. The [`Stopper`] waits until all of these are dropped.
#[derive(Clone)]
pub(crate) struct Stop {
    stopping: watch::Receiver<bool>,
    reason: &'static str,
    /// Keeps `Stopper::ended` open.
    _alive: mpsc::Sender<Infallible>,
}

/// Creates both ends. `reason` is sent to clients and peers when their connections close.
pub(crate) fn stop(reason: &'static str) -> (Stopper, Stop) {
    let (sender, stopping) = watch::channel(false);
    let (alive, ended) = mpsc::channel(1);
    (Stopper { stopping: sender, ended }, Stop { stopping, reason, _alive: alive })
}

impl Stopper {
    /// Signals all holders to stop, and waits for them for up to `grace_period`. Slower holders
    /// keep running.
    pub(crate) async fn stop_within(&mut self, grace_period: Duration) {
        self.stopping.send_replace(true);
        let _ = timeout(grace_period, self.ended.recv()).await;
    }

    /// Signals all holders to stop, and waits for them for up to [`STOP_TIMEOUT`].
    pub(crate) async fn stop(mut self) {
        self.stop_within(STOP_TIMEOUT).await;
    }
}

impl Stop {
    /// Waits for the signal to stop. Also returns if the [`Stopper`] was dropped.
    pub(crate) async fn signaled(&mut self) {
        let _ = self.stopping.wait_for(|signaled| *signaled).await;
    }

    pub(crate) fn is_signaled(&self) -> bool {
        *self.stopping.borrow()
    }

    /// The reason for stopping, to be sent to clients and peers.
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
