//! Time and random numbers.

use js_sys::{Function, Promise};
use leptos::prelude::window;
use wasm_bindgen_futures::JsFuture;

/// Milliseconds since the page was opened.
pub fn now_ms() -> f64 {
    window().performance().map_or_else(js_sys::Date::now, |p| p.now())
}

/// Milliseconds since 1970, comparable between this page and its Workers.
pub(crate) fn epoch_ms() -> f64 {
    window().performance().map_or_else(js_sys::Date::now, |p| p.time_origin() + p.now())
}

/// Waits for this many milliseconds.
pub async fn sleep(ms: u32) {
    // The promise is never rejected.
    let _ = JsFuture::from(after(ms)).await;
}

/// A promise that is resolved after this many milliseconds.
pub(crate) fn after(ms: u32) -> Promise {
    Promise::new(&mut |resolve: Function, _| {
        let ms = i32::try_from(ms).unwrap_or(i32::MAX);
        // This fails only in a closed document, where nobody awaits the promise.
        let _ = window().set_timeout_with_callback_and_timeout_and_arguments_0(&resolve, ms);
    })
}

/// 128 cryptographically random bits, in hex. Empty if the browser cannot provide them.
pub(crate) fn secret() -> String {
    let mut bytes = [0; 16];
    let filled = window().crypto().and_then(|c| c.get_random_values_with_u8_array(&mut bytes));
    match filled {
        Ok(_) => bytes.iter().map(|byte| format!("{byte:02x}")).collect(),
        Err(_) => String::new(),
    }
}
