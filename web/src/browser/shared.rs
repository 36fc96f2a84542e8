//! Connects to the SharedWorker that relays frames between the tabs of this browser. It replaces
//! the hub when the page comes from a static web host.

use std::cell::Cell;
use std::rc::Rc;

use js_sys::{Array, Uint8Array};
use leptos::prelude::window;
use wasm_bindgen::prelude::*;
use wasm_bindgen_futures::spawn_local;
use web_sys::{MessageEvent, MessagePort, SharedWorker, WorkerOptions, WorkerType};

use super::locks::LockGuard;
use super::socket::SocketEvent;
use super::{js, locks};

/// How long to wait for the page's own lock. No other page requests it, so it is free at once.
const LOCK_WAIT_MS: u32 = 5000;

const SCRIPT: &str = "tabs.js";

/// A lock that the relay waits for. It ends the port's connection when this is dropped, or the page
/// is closed. Not every browser has a `close` event for ports, or tells of a terminated Worker.
pub(crate) struct PortLock {
    _guard: Rc<Cell<Option<LockGuard>>>,
}

/// Opens a port to the relay, and sends it `secret`, which identifies this page. Returns `None` if
/// the browser has no `SharedWorker`, or no Web Locks, by which tabs share members.
pub(crate) fn port(secret: &str) -> Option<(MessagePort, PortLock)> {
    if !window().is_secure_context() {
        return None;
    }
    let options = WorkerOptions::new();
    options.set_type(WorkerType::Module);
    let worker = SharedWorker::new_with_worker_options(SCRIPT, &options).ok()?;
    let port = worker.port();
    port.post_message(&secret.into()).ok()?;
    let lock = hold_lock(&port);
    Some((port, lock))
}

fn hold_lock(port: &MessagePort) -> PortLock {
    let name = format!("kvorum-port/{}", super::time::secret());
    let lock = locks::acquire(&name, LOCK_WAIT_MS, &|| false);
    // Posting cannot fail, because strings can be cloned.
    let _ = port.post_message(&js::object(&[("lock", name.into())]));
    let guard = Rc::new(Cell::new(None));
    let shared = guard.clone();
    spawn_local(async move { shared.set(lock.await) });
    PortLock { _guard: guard }
}

/// A connection to the relay. It is closed when this is dropped.
pub(crate) struct SharedLink {
    port: MessagePort,
    _lock: PortLock,
    _on_message: Closure<dyn FnMut(MessageEvent)>,
}

impl SharedLink {
    /// Opens the link. It can be used at once: frames are queued until the relay has started.
    pub(crate) fn open(secret: &str, on_event: impl Fn(SocketEvent) + 'static) -> Option<Self> {
        let (port, lock) = port(secret)?;
        let on_message = Closure::new(move |event: MessageEvent| {
            on_event(match event.data().dyn_into::<Uint8Array>() {
                Ok(frame) => SocketEvent::Frame(frame.to_vec()),
                Err(closed) => SocketEvent::Closed {
                    code: js::get(&closed, "code").as_f64().unwrap_or_default() as u16,
                },
            });
        });
        port.set_onmessage(Some(on_message.as_ref().unchecked_ref()));
        Some(Self { port, _lock: lock, _on_message: on_message })
    }

    pub(crate) fn send(&self, frame: &[u8]) {
        let frame = Uint8Array::from(frame);
        // This fails only for a buffer that was transferred before, and this one is new.
        let _ = self.port.post_message_with_transferable(&frame, &Array::of1(&frame.buffer()));
    }
}

impl Drop for SharedLink {
    fn drop(&mut self) {
        self.port.set_onmessage(None);
        // Null tells the relay that the connection is closed. Posting it cannot fail.
        let _ = self.port.post_message(&JsValue::NULL);
        self.port.close();
    }
}
