//! Tasks, time and randomness: from tokio and the operating system, or from JavaScript.

use std::time::Duration;

pub use platform::now_ms;
#[cfg(not(target_arch = "wasm32"))]
pub use platform::simulate_clock;
pub(crate) use platform::{fill_random, sleep, spawn};

/// Awaits a future; `None` if it times out.
pub(crate) async fn timeout<T>(limit: Duration, work: impl Future<Output = T>) -> Option<T> {
    tokio::select! {
        biased;
        result = work => Some(result),
        () = sleep(limit) => None,
    }
}

/// The time elapsed since a value of [`now_ms`]. A backward jump of the clock counts as elapsed
/// time, so that it cannot prolong a wait or the life of a cache entry.
pub(crate) fn elapsed_since(then_ms: u64) -> Duration {
    Duration::from_millis(now_ms().abs_diff(then_ms))
}

/// Cryptographically secure random bytes.
pub(crate) fn random<const N: usize>() -> anyhow::Result<[u8; N]> {
    let mut bytes = [0; N];
    anyhow::ensure!(fill_random(&mut bytes).is_ok(), "cannot get random bytes from the system");
    Ok(bytes)
}

#[cfg(not(target_arch = "wasm32"))]
mod platform {
    use std::cell::Cell;
    use std::time::{Duration, UNIX_EPOCH};

    pub(crate) use getrandom::fill as fill_random;
    pub(crate) use tokio::spawn;
    use tokio::time::Instant;
    pub(crate) use tokio::time::sleep;

    thread_local! {
        /// The time since 1970 at an instant of the runtime, if a test simulates the clock.
        static SIMULATED: Cell<Option<(Duration, Instant)>> = const { Cell::new(None) };
    }

    /// Sets the clock of this thread, which from now on follows the paused clock of tokio.
    pub fn simulate_clock(since_1970: Duration) {
        SIMULATED.set(Some((since_1970, Instant::now())));
    }

    /// Milliseconds since 1970.
    pub fn now_ms() -> u64 {
        let now = match SIMULATED.get() {
            Some((since_1970, set_at)) => since_1970 + set_at.elapsed(),
            None => UNIX_EPOCH.elapsed().unwrap_or_default(),
        };
        u64::try_from(now.as_millis()).unwrap_or(u64::MAX)
    }
}

#[cfg(target_arch = "wasm32")]
mod platform {
    use std::time::Duration;

    use js_sys::{Date, Function, Promise};
    use send_wrapper::SendWrapper;
    use wasm_bindgen::prelude::*;
    use wasm_bindgen_futures::JsFuture;
    pub(crate) use wasm_bindgen_futures::spawn_local as spawn;

    #[wasm_bindgen]
    extern "C" {
        #[wasm_bindgen(js_name = setTimeout)]
        fn set_timeout(callback: &Function, millis: f64) -> JsValue;

        #[wasm_bindgen(js_name = clearTimeout)]
        fn clear_timeout(timer: &JsValue);

        #[wasm_bindgen(catch, js_namespace = crypto, js_name = getRandomValues)]
        pub(crate) fn fill_random(bytes: &mut [u8]) -> Result<(), JsValue>;
    }

    /// A timer, and the function that resolves its promise.
    struct Timer(JsValue, Function);

    impl Drop for Timer {
        fn drop(&mut self) {
            clear_timeout(&self.0);
            // Resolve the promise, because its callbacks are not freed before that.
            let _ = self.1.call0(&JsValue::UNDEFINED);
        }
    }

    pub(crate) fn sleep(time: Duration) -> impl Future<Output = ()> + Send {
        SendWrapper::new(async move {
            let mut timer = None;
            let elapsed = Promise::new(&mut |resolve, _| {
                timer = Some(Timer(set_timeout(&resolve, time.as_millis() as f64), resolve));
            });
            // The promise is never rejected.
            let _ = JsFuture::from(elapsed).await;
        })
    }

    /// Milliseconds since 1970.
    pub fn now_ms() -> u64 {
        Date::now() as u64
    }
}
