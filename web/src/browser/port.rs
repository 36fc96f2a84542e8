//! A message port that carries bytes.

use js_sys::Uint8Array;
use wasm_bindgen::prelude::*;
use web_sys::{MessageEvent, MessagePort};

/// The page's end of the channel.
#[derive(Clone)]
pub(crate) struct Port(MessagePort);

impl Port {
    /// Passes each message of the other end to `on_message`, until [`close`](Self::close).
    pub(crate) fn open(
        inner: MessagePort,
        mut on_message: impl FnMut(&Self, Vec<u8>) + 'static,
    ) -> Self {
        let port = Self(inner.clone());
        let on_message = move |event: MessageEvent| {
            on_message(&port, Uint8Array::new(&event.data()).to_vec());
        };
        // The browser frees the closure together with the port.
        let on_message = Closure::<dyn FnMut(MessageEvent)>::new(on_message).into_js_value();
        inner.set_onmessage(Some(on_message.unchecked_ref()));
        Self(inner)
    }

    pub(crate) fn send(&self, bytes: &[u8]) {
        // Posting fails only for values that cannot be cloned, and bytes can.
        let _ = self.0.post_message(&Uint8Array::from(bytes));
    }

    pub(crate) fn close(&self) {
        self.0.set_onmessage(None);
        self.0.close();
    }
}
