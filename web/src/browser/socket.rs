//! A WebSocket to a relay. Each binary message is one frame of Kvorum's protocol.

use std::cell::Cell;
use std::rc::{Rc, Weak};
use std::time::Duration;

use js_sys::{ArrayBuffer, Date, Uint8Array};
use leptos::prelude::{IntervalHandle, set_interval_with_handle, set_timeout};
use wasm_bindgen::prelude::*;
use web_sys::{BinaryType, CloseEvent, Event, MessageEvent, WebSocket};

use super::constants::{
    ATTEMPT_MAX_MS, ATTEMPT_MIN_MS, CHECK_MS, KEEPALIVE_MS, LARGE_BYTES, SILENT_CHECKS, UNREAD_MS,
};

/// WebSocket's code for a connection that was lost.
const ABNORMAL_CLOSURE: u16 = 1006;

/// An event of a connection to a relay, over a WebSocket or a message port.
pub(crate) enum SocketEvent {
    Open,
    Frame(Vec<u8>),
    Closed { code: u16 },
}

/// What a socket has received.
#[derive(Clone, Copy)]
enum Heard {
    /// The attempt fails after so many further checks.
    Nothing { checks_left: u32 },
    /// A frame or a keepalive, so many checks ago.
    Message { silent_checks: u32, was_last_large: bool },
}

/// Reports a socket as closed once it is silent for too long.
struct Watchdog {
    heard: Cell<Heard>,
    /// The time of the last message, or of the start. The wall clock goes on while a device sleeps.
    heard_at: Cell<f64>,
    checked_at: Cell<f64>,
    on_event: Box<dyn Fn(SocketEvent)>,
}

impl Watchdog {
    fn hear(&self, frame_bytes: Option<u32>) {
        let was_last_large = frame_bytes.is_some_and(|bytes| bytes >= LARGE_BYTES);
        self.heard_at.set(Date::now());
        self.heard.set(Heard::Message { silent_checks: 0, was_last_large });
    }

    fn check(self: &Rc<Self>) {
        let now = Date::now();
        if now - self.checked_at.replace(now) > f64::from(2 * CHECK_MS) {
            self.wake();
        }
        match self.heard.get() {
            Heard::Nothing { checks_left: ..=1 } => self.give_up(),
            Heard::Nothing { checks_left } => {
                self.heard.set(Heard::Nothing { checks_left: checks_left - 1 });
            }
            Heard::Message { silent_checks, was_last_large } => {
                let silent_checks = silent_checks + 1;
                self.heard.set(Heard::Message { silent_checks, was_last_large });
                if silent_checks == SILENT_CHECKS {
                    self.give_up();
                }
            }
        }
    }

    /// Gives the socket up unless a message comes by the time that one is due.
    fn wake(self: &Rc<Self>) {
        let allowed_ms = match self.heard.get() {
            Heard::Nothing { .. } => CHECK_MS,
            Heard::Message { was_last_large: true, .. } => SILENT_CHECKS * CHECK_MS,
            Heard::Message { .. } => KEEPALIVE_MS + CHECK_MS,
        };
        let heard_at = self.heard_at.get();
        let left_ms = (heard_at + f64::from(allowed_ms) - Date::now()) as u32;
        let watchdog = Rc::downgrade(self);
        let give_up_if_silent = move || {
            let silent = Weak::upgrade(&watchdog).filter(|it| it.heard_at.get() <= heard_at);
            if let Some(watchdog) = silent {
                watchdog.give_up();
            }
        };
        set_timeout(give_up_if_silent, Duration::from_millis(left_ms.max(UNREAD_MS).into()));
    }

    fn give_up(&self) {
        (self.on_event)(SocketEvent::Closed { code: ABNORMAL_CLOSURE });
    }
}

/// A WebSocket. It is closed when this is dropped, and then has no more events.
pub(crate) struct Socket {
    inner: WebSocket,
    watchdog: Rc<Watchdog>,
    check_timer: IntervalHandle,
    _on_open: Closure<dyn FnMut(Event)>,
    _on_message: Closure<dyn FnMut(MessageEvent)>,
    _on_close: Closure<dyn FnMut(CloseEvent)>,
}

impl Socket {
    /// Opens a socket. `failures` counts the attempts that have failed in a row.
    pub(crate) fn open(
        url: &str,
        failures: u32,
        on_event: impl Fn(SocketEvent) + Clone + 'static,
    ) -> Result<Self, JsValue> {
        let inner = WebSocket::new(url)?;
        inner.set_binary_type(BinaryType::Arraybuffer);
        let (opened, closed) = (on_event.clone(), on_event.clone());
        let on_open = Closure::new(move |_| opened(SocketEvent::Open));
        let attempt_ms = (ATTEMPT_MIN_MS << failures.saturating_sub(1).min(2)).min(ATTEMPT_MAX_MS);
        let watchdog = Rc::new(Watchdog {
            heard: Cell::new(Heard::Nothing { checks_left: attempt_ms / CHECK_MS }),
            heard_at: Cell::new(Date::now()),
            checked_at: Cell::new(Date::now()),
            on_event: Box::new(on_event.clone()),
        });
        let checked = watchdog.clone();
        let interval = Duration::from_millis(CHECK_MS.into());
        let check_timer = set_interval_with_handle(move || checked.check(), interval)?;
        let hearing = watchdog.clone();
        let on_message = Closure::new(move |event: MessageEvent| {
            let buffer = event.data().dyn_into::<ArrayBuffer>().ok();
            hearing.hear(buffer.as_ref().map(ArrayBuffer::byte_length));
            if let Some(buffer) = buffer {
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
            watchdog,
            check_timer,
            _on_open: on_open,
            _on_message: on_message,
            _on_close: on_close,
        })
    }

    /// Checks the socket, because the network may have changed.
    pub(crate) fn wake(&self) {
        self.watchdog.wake();
    }

    pub(crate) fn send(&self, frame: &[u8]) {
        // This fails only before the socket is open, and its owner sends after `Open`.
        let _ = self.inner.send_with_u8_array(frame);
    }
}

impl Drop for Socket {
    fn drop(&mut self) {
        self.check_timer.clear();
        // The timer's closure may outlive it, and keep the watchdog for a timeout that is due.
        self.watchdog.heard_at.set(f64::INFINITY);
        self.inner.set_onopen(None);
        self.inner.set_onmessage(None);
        self.inner.set_onclose(None);
        let _ = self.inner.close();
    }
}
