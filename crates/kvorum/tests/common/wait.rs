//! Polls until something happens. Each wait fails its test after [`WAIT`].

use std::fmt::Display;
use std::time::{Duration, Instant};

use super::WAIT;

const INTERVAL: Duration = Duration::from_millis(20);

/// Awaits `work`, which is described by `what`.
pub(crate) async fn in_time<T>(what: &str, work: impl Future<Output = T>) -> T {
    tokio::time::timeout(WAIT, work).await.expect(what)
}

/// Repeats an attempt until it succeeds. A timeout shows the last error.
pub(crate) async fn until_ok<T, E: Display>(attempt: impl AsyncFnMut() -> Result<T, E>) -> T {
    until_ok_every(INTERVAL, attempt).await
}

/// Like [`until_ok`], with this pause between two attempts.
pub(crate) async fn until_ok_every<T, E: Display>(
    interval: Duration,
    mut attempt: impl AsyncFnMut() -> Result<T, E>,
) -> T {
    let started = Instant::now();
    loop {
        match attempt().await {
            Ok(value) => return value,
            Err(error) => assert!(started.elapsed() < WAIT, "{error}"),
        }
        tokio::time::sleep(interval).await;
    }
}

/// Like [`until_ok`], but blocks the thread.
pub(crate) fn until_ok_blocking<T, E: Display>(mut attempt: impl FnMut() -> Result<T, E>) -> T {
    let started = Instant::now();
    loop {
        match attempt() {
            Ok(value) => return value,
            Err(error) => assert!(started.elapsed() < WAIT, "{error}"),
        }
        std::thread::sleep(INTERVAL);
    }
}

/// Waits until a condition holds. A timeout shows the text of `failure`.
pub(crate) async fn wait_until(mut holds: impl AsyncFnMut() -> bool, failure: impl Fn() -> String) {
    until_ok(async || holds().await.then_some(()).ok_or_else(&failure)).await;
}

/// Waits until a condition holds. A timeout names `what` was expected.
pub(crate) async fn eventually(what: &str, holds: impl AsyncFnMut() -> bool) {
    wait_until(holds, || format!("timed out waiting for {what}")).await;
}
