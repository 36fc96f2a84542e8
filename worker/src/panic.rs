//! Saves the message of a panic. In wasm a panic causes a trap without a message, so the host reads
//! it afterwards.

use std::cell::RefCell;
use std::sync::Once;

use wasm_bindgen::prelude::*;

thread_local! {
    static LAST: RefCell<Option<String>> = const { RefCell::new(None) };
}

/// Saves the messages of all panics from now on.
pub(crate) fn install_hook() {
    static ONCE: Once = Once::new();
    ONCE.call_once(|| {
        std::panic::set_hook(Box::new(|panic| {
            // Use `try_borrow_mut`, so that a panic inside `last_panic` does not panic again.
            LAST.with(|last| drop(last.try_borrow_mut().map(|mut l| *l = Some(panic.to_string()))));
        }));
    });
}

/// The message of the last panic, if there was one.
#[wasm_bindgen(js_name = lastPanic)]
pub fn last_panic() -> Option<String> {
    LAST.with(|last| last.try_borrow().ok().and_then(|last| last.clone()))
}
