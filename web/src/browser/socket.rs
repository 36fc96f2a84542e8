//! A WebSocket to a relay. Each binary message is one frame of Kvorum's protocol.

use std::cell::Cell;
use std::rc::Rc;
use std::time::Duration;

use js_sys::{ArrayBuffer, Uint8Array};
use leptos::prelude::{IntervalHandle, set_interval_with_handle};
use wasm_bindgen::prelude::*;
use web_sys::{BinaryType, CloseEvent, Event, MessageEvent, WebSocket};

/// The number of checks without a message after which the socket counts as closed: Safari may lose
/// a socket without an event. A relay sends a keepalive (a text message) every two seconds.
/// Counting checks instead of time avoids a false timeout after the page was suspended.
const SILENT_CHECKS: u32 = 10;
const CHECK_INTERVAL: Duration = Duration::from_secs(1);
/// WebSocket's code for a connection that was lost.
const ABNORMAL_CLOSURE: u16 = 1006;

/// An event of a connection to a relay, over a WebSocket or a message port.
pub(crate) enum SocketEvent {
    Open,
    Frame(Vec<u8>),
    Closed { code: u16 },
}

/// A WebSocket. It is closed when this is dropped, and then has no more events.
pub(crate) struct Socket {
    inner: WebSocket,
    check_timer: IntervalHandle,
    _on_open: Closure<dyn FnMut(Event)>,
    _on_message: Closure<dyn FnMut(MessageEvent)>,
    _on_close: Closure<dyn FnMut(CloseEvent)>,
}

impl Socket {
    pub(crate) fn open(
        url: &str,
        on_event: impl Fn(SocketEvent) + Clone + 'static,
    ) -> Result<Self, JsValue> {
        let inner = WebSocket::new(url)?;
        inner.set_binary_type(BinaryType::Arraybuffer);
        let (opened, closed) = (on_event.clone(), on_event.clone());
        let on_open = Closure::new(move |_| opened(SocketEvent::Open));
        // This is `None` until the first keepalive, because older relays send none.
        let silent_checks = Rc::new(Cell::new(None));
        let (checks, lost) = (silent_checks.clone(), on_event.clone());
        let check = move || {
            checks.set(checks.get().map(|checks| checks + 1));
            if checks.get() == Some(SILENT_CHECKS) {
                lost(SocketEvent::Closed { code: ABNORMAL_CLOSURE });
            }
        };
        let check_timer = set_interval_with_handle(check, CHECK_INTERVAL)?;
        let on_message = Closure::new(move |event: MessageEvent| {
            if event.data().is_string() || silent_checks.get().is_some() {
                silent_checks.set(Some(0));
            }
            if let Ok(buffer) = event.data().dyn_into::<ArrayBuffer>() {
                on_event(SocketEvent::Frame(Uint8Array::new(&buffer).to_vec()));
            }
        });
        let on_close = Closure::new(move |event: CloseEvent| {
            closed(SocketEvent::Closed { code: event.code() });
        });
        inner.set_onopen(Some(on_open.as_ref().unchecked_ref()));
        inner.set_onmessage(Some(on_message.as_ref().unchecked_ref()));
        inner.set_onclose(Some(on_close.as_ref().unchecked_ref()));
        Ok(Self {
            inner,
            check_timer,
            _on_open: on_open,
            _on_message: on_message,
            _on_close: on_close,
        })
    }

    pub(crate) fn send(&self, frame: &[u8]) {
        // This fails only before the socket is open, and its owner sends after `Open`.
        let _ = self.inner.send_with_u8_array(frame);
    }
}

impl Drop for Socket {
    fn drop(&mut self) {
        self.check_timer.clear();
        self.inner.set_onopen(None);
        self.inner.set_onmessage(None);
        self.inner.set_onclose(None);
        let _ = self.inner.close();
    }
}
