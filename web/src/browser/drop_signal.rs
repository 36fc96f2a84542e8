//! A one-shot signal. Unlike polling with timers, it is not delayed while the page is hidden.

use js_sys::{Array, Function, Promise};
use wasm_bindgen::JsValue;
use wasm_bindgen_futures::JsFuture;

use super::time;

/// A signal that fires when it is dropped.
pub(crate) struct DropSignal {
    promise: Promise,
    resolver: Function,
}

impl DropSignal {
    pub(crate) fn new() -> Self {
        let mut resolver = None;
        let promise = Promise::new(&mut |resolve: Function, _| resolver = Some(resolve));
        Self { promise, resolver: resolver.expect("the executor runs synchronously") }
    }

    /// Waits until the signal fires, but at most `ms` milliseconds.
    pub(crate) fn wait_timeout(&self, ms: u32) -> impl Future<Output = ()> + use<> {
        let first = Promise::race(&Array::of2(&self.promise, &time::after(ms)));
        async move {
            // Neither promise is ever rejected.
            let _ = JsFuture::from(first).await;
        }
    }
}

impl Drop for DropSignal {
    fn drop(&mut self) {
        // Calling `resolve` cannot throw.
        let _ = self.resolver.call0(&JsValue::UNDEFINED);
    }
}
