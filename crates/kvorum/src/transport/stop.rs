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
///
/// The call itself installs the handlers. Make it before the first client is served, because a
/// signal kills the process until then.
pub(crate) fn wait_for_signal() -> impl Future<Output = Result<i32>> {
    let [terminate, interrupt] = [SignalKind::terminate(), SignalKind::interrupt()]
        .map(|kind| signal(kind).context("cannot listen to signals"));
    async {
        let (mut terminate, mut interrupt) = (terminate?, interrupt?);
        Ok(tokio::select! {
            _ = terminate.recv() => SignalKind::terminate(),
            _ = interrupt.recv() => SignalKind::interrupt(),
        }
        .as_raw_value())
    }
}
