//! Waits until something happens. Each wait fails its test after [`WAIT`], by [`timed_out`].

use std::fmt::Display;
use std::time::{Duration, Instant};

use super::WAIT;

const INTERVAL: Duration = Duration::from_millis(20);

/// Fails the test because a wait has reached its deadline. `cargo xtask test` repeats a test that
/// fails with this prefix, so a wrong value must never be reported by it.
#[track_caller]
pub(crate) fn timed_out(what: impl Display) -> ! {
    panic!("TIMED OUT: {what}")
}

/// Fails the test if `limit` has passed since `started`.
#[track_caller]
pub(crate) fn check_deadline(started: Instant, limit: Duration, what: impl Display) {
    if started.elapsed() >= limit {
        timed_out(what);
    }
}

/// Awaits `work`. A timeout names `what` was expected.
pub(crate) async fn in_time<T>(what: &str, work: impl Future<Output = T>) -> T {
    within(WAIT, what, work).await
}

/// Like [`in_time`], with another limit.
pub(crate) async fn within<T>(limit: Duration, what: &str, work: impl Future<Output = T>) -> T {
    let result = tokio::time::timeout(limit, work).await;
    result.unwrap_or_else(|_| timed_out(format_args!("waiting for {what}")))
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
        match in_time("the end of an attempt", attempt()).await {
            Ok(value) => return value,
            Err(error) => check_deadline(started, WAIT, error),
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
            Err(error) => check_deadline(started, WAIT, error),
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
    wait_until(holds, || format!("waiting for {what}")).await;
}
