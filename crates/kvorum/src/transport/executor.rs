//! Runs the calls of an HTTP/2 connection on the connection's own task, because waking another task
//! costs more than most calls.
//!
//! ```text
//!  connection ── request ──► Calls ──► runs on the connection's task
//!                                         │ move_to_own_task().await: long or large calls
//!                                         ▼
//!                                      its own task
//! ```

use std::cell::Cell;
use std::future::poll_fn;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::pin::Pin;
use std::sync::{Arc, Mutex, PoisonError};
use std::task::{Context, Poll};

use futures_util::future::BoxFuture;
use futures_util::stream::{FuturesUnordered, StreamExt as _};
use hyper::rt::Executor;

thread_local! {
    /// Set by the call that this thread is polling, to request a task of its own.
    static WANTS_OWN_TASK: Cell<bool> = const { Cell::new(false) };
}

/// Moves the current call to a task of its own, so that it does not block other calls of its
/// connection. Does nothing if the call already has one.
pub(crate) async fn move_to_own_task() {
    let mut has_yielded = false;
    poll_fn(|context| {
        if std::mem::replace(&mut has_yielded, true) {
            return Poll::Ready(());
        }
        WANTS_OWN_TASK.set(true);
        context.waker().wake_by_ref();
        Poll::Pending
    })
    .await;
}

/// The executor to which hyper passes the new calls of a connection.
#[derive(Clone, Default)]
pub(crate) struct NewCalls(Arc<Mutex<Vec<Call>>>);

impl<F: Future<Output = ()> + Send + 'static> Executor<F> for NewCalls {
    fn execute(&self, call: F) {
        let mut new = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        new.push(Call(Some(Box::pin(call))));
    }
}

/// The unanswered calls of a connection. Dropping this ends all calls without a task of their own.
#[derive(Default)]
pub(crate) struct Calls {
    new: NewCalls,
    running: FuturesUnordered<Call>,
}

impl Calls {
    pub(crate) fn executor(&self) -> NewCalls {
        self.new.clone()
    }

    /// Serves the connection and its calls until the connection ends.
    pub(crate) async fn run<C: Future>(&mut self, mut connection: Pin<&mut C>) -> C::Output {
        poll_fn(|context| {
            // Calls are polled first, so that the connection writes all their answers at once.
            self.poll_calls(context);
            let ended = connection.as_mut().poll(context);
            let mut new = self.new.0.lock().unwrap_or_else(PoisonError::into_inner);
            let has_new = !new.is_empty();
            self.running.extend(new.drain(..));
            drop(new);
            if has_new && ended.is_pending() {
                self.poll_calls(context);
            }
            ended
        })
        .await
    }

    fn poll_calls(&mut self, context: &mut Context<'_>) {
        while let Poll::Ready(Some(())) = self.running.poll_next_unpin(context) {}
    }
}

/// One call; `None` once it has a task of its own.
struct Call(Option<BoxFuture<'static, ()>>);

impl Future for Call {
    type Output = ();

    fn poll(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<()> {
        let Some(call) = &mut self.0 else { return Poll::Ready(()) };
        WANTS_OWN_TASK.set(false);
        match catch_unwind(AssertUnwindSafe(|| call.as_mut().poll(context))) {
            Ok(Poll::Pending) if WANTS_OWN_TASK.take() => {
                self.0.take().map(tokio::spawn);
                Poll::Ready(())
            }
            Ok(polled) => polled,
            // A panic ends only this call. Its message was already printed.
            Err(_) => Poll::Ready(()),
        }
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use tokio::sync::oneshot;
    use tokio::task::{id, yield_now};
    use tokio::time::timeout;

    use super::*;

    type Done<T> = oneshot::Sender<T>;

    #[tokio::test(start_paused = true)]
    async fn a_panic_ends_only_its_call_and_long_calls_get_their_own_task() {
        let (mut calls, (end, ended)) = (Calls::default(), oneshot::channel::<()>());
        let executor = calls.executor();
        let serving = tokio::spawn(async move {
            calls.run(std::pin::pin!(ended)).await.expect("the end signal");
            id()
        });

        executor.execute(async { panic!("a deliberate panic") });
        let short_call = |done: Done<_>| async move {
            yield_now().await;
            let _ = done.send(id());
        };
        let long_call = |done: Done<_>| async move {
            move_to_own_task().await;
            let before = id();
            move_to_own_task().await;
            assert_eq!(id(), before, "a call moves only once");
            let _ = done.send(before);
        };
        let (done, short_task) = oneshot::channel();
        executor.execute(short_call(done));
        let (done, long_task) = oneshot::channel();
        executor.execute(long_call(done));
        let wait = Duration::from_secs(20);
        let short_task = timeout(wait, short_task).await.expect("no timeout").expect("an id");
        let long_task = timeout(wait, long_task).await.expect("no timeout").expect("an id");
        end.send(()).expect("the connection is running");
        let connection = serving.await.expect("no panic");
        assert!(short_task == connection && long_task != connection);
    }
}
