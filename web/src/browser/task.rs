//! Tasks that can be ended from outside.

use std::future::poll_fn;
use std::pin::Pin;
use std::task::Poll;

use wasm_bindgen_futures::spawn_local;

/// Runs a task, and drops it at its first wakeup at which it is no longer wanted. It may therefore
/// use state that is disposed of by then.
pub fn spawn_while(
    is_wanted: impl Fn() -> bool + 'static,
    task: Pin<Box<dyn Future<Output = ()>>>,
) {
    let (is_wanted, mut task): (Box<dyn Fn() -> bool>, _) = (Box::new(is_wanted), task);
    spawn_local(poll_fn(move |context| match is_wanted() {
        true => task.as_mut().poll(context),
        false => Poll::Ready(()),
    }));
}
