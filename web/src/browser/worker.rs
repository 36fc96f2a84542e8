//! A dedicated Worker that runs one member, and the messages to and from it.

use std::cell::Cell;

use api::Reason;
use api::identity::ClusterId;
use api::report::{MemberReport, MessageKind};
use js_sys::{Array, Map, Uint8Array};
use wasm_bindgen::prelude::*;
use web_sys::{ErrorEvent, MessageChannel, MessageEvent, MessagePort, WorkerOptions, WorkerType};

use super::js;
use super::shared::PortLock;
use crate::cluster::rules::scene::FaultKind;
use crate::page::rules::lifecycle::Storage;

const SCRIPT: &str = "browser.js";

pub(crate) struct Start {
    pub(crate) cluster: String,
    pub(crate) member: String,
    pub(crate) members: Vec<String>,
    pub(crate) joins: bool,
    /// The key of the member's invitation, or empty.
    pub(crate) invitation: String,
    /// Whether the member is permanent. Otherwise it is a guest, which may leave at any time.
    pub(crate) permanent: bool,
    /// The key that hides a new cluster's messages from a public hub, or empty.
    pub(crate) key: String,
    pub(crate) relay: String,
    pub(crate) build: String,
    /// The backup to restore if the directory is empty, as `browser.js` takes it; or undefined.
    pub(crate) backup: JsValue,
    pub(crate) is_archiving: bool,
    /// Whether the member holds a branch.
    pub(crate) is_branch: bool,
    /// Whether the data stays in memory, even if the browser has files.
    pub(crate) in_memory: bool,
}

/// The messages that a Worker reports.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) enum Reported {
    #[default]
    Nothing,
    /// All but heartbeats, of which only the last ones before another message are reported.
    Events,
    All,
}

pub(crate) enum ToWorker {
    Start(Start),
    Client {
        session: u64,
        body: Vec<u8>,
    },
    /// Whether to archive into the folder that the user has chosen.
    Archive(bool),
    /// The network may have changed.
    Wake,
    Stop,
    Pause,
    /// Crashes an in-memory member without notifying its peers. The member can be resumed.
    Crash,
    Resume,
    /// Which of the messages that the member sends and receives it reports.
    Watch(Reported),
    /// Sets the faults to inject into the member's connections, by peer. A peer is listed under
    /// each of its addresses: its name and `#<raft id>`.
    SetFaults(Vec<(Vec<String>, FaultKind)>),
    Freeze,
    Thaw,
}

pub(crate) enum FromWorker {
    Storage(Storage),
    Report(Box<MemberReport>),
    Server {
        session: u64,
        body: Vec<u8>,
    },
    Formed(ClusterId),
    /// Messages that the member has sent or received: sender and receiver (each as its name or
    /// `#<raft id>`), kind, and time.
    RecordedMessages(Vec<(String, String, MessageKind, f64)>),
    Left,
    Paused,
    Halted(Reason),
    Failed {
        reason: String,
        retry: bool,
    },
    /// The Worker has trapped, or its script could not be loaded.
    Crashed(String),
}

/// A Worker. It is terminated when this is dropped.
pub(crate) struct Worker {
    inner: web_sys::Worker,
    /// Keeps its connection to the relay in this browser, if it has one.
    relay_lock: Cell<Option<PortLock>>,
    _on_message: Closure<dyn FnMut(MessageEvent)>,
    _on_error: Closure<dyn FnMut(ErrorEvent)>,
}

impl Worker {
    /// Starts a Worker. It runs no member before [`ToWorker::Start`].
    pub(crate) fn new(
        name: &str,
        handle: impl Fn(FromWorker) + Clone + 'static,
    ) -> Result<Self, String> {
        let options = WorkerOptions::new();
        options.set_type(WorkerType::Module);
        options.set_name(name);
        let create = || web_sys::Worker::new_with_options(SCRIPT, &options);
        let inner = take_early(name).map_or_else(create, Ok).map_err(|e| js::error_text(&e))?;
        let on_event = handle.clone();
        let on_message = Closure::new(move |event: MessageEvent| {
            if let Some(message) = decode(&event.data()) {
                on_event(message);
            }
        });
        let on_error = Closure::new(move |event: ErrorEvent| {
            event.prevent_default();
            // An error event of a script that could not be loaded has no message.
            let text = js::get_string(&event, "message");
            handle(FromWorker::Crashed(text.unwrap_or_else(|| "its script did not load".into())));
        });
        inner.set_onmessage(Some(on_message.as_ref().unchecked_ref()));
        inner.set_onerror(Some(on_error.as_ref().unchecked_ref()));
        Ok(Self {
            inner,
            relay_lock: Cell::new(None),
            _on_message: on_message,
            _on_error: on_error,
        })
    }

    pub(crate) fn send(&self, message: &ToWorker) {
        // Posting cannot fail, because plain objects can be cloned.
        let _ = self.inner.post_message(&encode(message));
    }

    /// Links the members of two Workers. Each Worker gets one end of a new channel, and the name of
    /// the member at the other end.
    pub(crate) fn link((one, name): (&Self, &str), (other, other_name): (&Self, &str)) {
        // This fails only if memory is exhausted. The members then communicate through the hub.
        let Ok(channel) = MessageChannel::new() else { return };
        one.send_port("peer", other_name, &channel.port1());
        other.send_port("peer", name, &channel.port2());
    }

    /// Ends the Worker's link to a peer, by replacing it with one that ends at once.
    pub(crate) fn unlink(&self, peer: &str) {
        let Ok(channel) = MessageChannel::new() else { return };
        // Posting `null`, which is the end of a link, cannot fail.
        let _ = channel.port2().post_message(&JsValue::NULL);
        self.send_port("peer", peer, &channel.port1());
    }

    /// Gives the Worker a port to the relay, instead of the relay's address.
    pub(crate) fn give_relay(&self, (port, lock): (MessagePort, PortLock)) {
        self.send_port("relay", "", &port);
        self.relay_lock.set(Some(lock));
    }

    fn send_port(&self, kind: &str, name: &str, port: &MessagePort) {
        let message =
            js::object(&[("type", kind.into()), ("name", name.into()), ("port", port.into())]);
        // Posting fails only for a port that was transferred before, and this port is new.
        let _ = self.inner.post_message_with_transfer(&message, &Array::of1(port));
    }
}

impl Drop for Worker {
    fn drop(&mut self) {
        self.inner.set_onmessage(None);
        self.inner.set_onerror(None);
        self.inner.terminate();
    }
}

/// The Workers that `assets/early-workers.js` has started and the page has not taken, by name.
fn early_workers() -> Option<Map> {
    js::get(&js_sys::global(), "earlyWorkers").dyn_into().ok()
}

/// Whether Workers wait for this page's members, whose locks were free when the page began to load.
pub(crate) fn has_early_workers() -> bool {
    early_workers().is_some_and(|early| early.size() > 0)
}

fn take_early(name: &str) -> Option<web_sys::Worker> {
    let early = early_workers()?;
    let worker = early.get(&name.into());
    early.delete(&name.into());
    worker.is_object().then(|| worker.unchecked_into())
}

fn encode(message: &ToWorker) -> JsValue {
    match message {
        ToWorker::Start(start) => {
            let members: Array = start.members.iter().map(JsValue::from).collect();
            js::object(&[
                ("type", "start".into()),
                ("cluster", (&start.cluster).into()),
                ("member", (&start.member).into()),
                ("members", members.into()),
                ("joins", start.joins.into()),
                ("invitation", (&start.invitation).into()),
                ("permanent", start.permanent.into()),
                ("key", (&start.key).into()),
                ("relay", (&start.relay).into()),
                ("build", (&start.build).into()),
                ("backup", start.backup.clone()),
                ("archives", start.is_archiving.into()),
                ("isBranch", start.is_branch.into()),
                ("inMemory", start.in_memory.into()),
            ])
        }
        ToWorker::Client { session, body } => js::object(&[
            ("type", "client".into()),
            // Session numbers are below 2^53, so a JavaScript number holds them exactly.
            ("session", (*session as f64).into()),
            ("body", Uint8Array::from(body.as_slice()).into()),
        ]),
        ToWorker::Archive(on) => js::object(&[("type", "archive".into()), ("on", (*on).into())]),
        ToWorker::Wake => js::object(&[("type", "wake".into())]),
        ToWorker::Stop => js::object(&[("type", "stop".into())]),
        ToWorker::Pause => js::object(&[("type", "pause".into())]),
        ToWorker::Crash => js::object(&[("type", "crash".into())]),
        ToWorker::Resume => js::object(&[("type", "resume".into())]),
        ToWorker::Watch(reported) => js::object(&[
            ("type", "watch".into()),
            ("on", (*reported != Reported::Nothing).into()),
            ("holdsHeartbeats", (*reported == Reported::Events).into()),
        ]),
        ToWorker::SetFaults(faults) => {
            // Converting strings and unit variants cannot fail.
            let faults = serde_wasm_bindgen::to_value(faults).unwrap_or_default();
            js::object(&[("type", "trouble".into()), ("faults", faults)])
        }
        ToWorker::Freeze => js::object(&[("type", "freeze".into())]),
        ToWorker::Thaw => js::object(&[("type", "thaw".into())]),
    }
}

fn decode(data: &JsValue) -> Option<FromWorker> {
    let reason = || js::get_string(data, "reason").unwrap_or_default();
    Some(match js::get_string(data, "type")?.as_str() {
        "storage" if js::get_string(data, "kind").as_deref() == Some("memory") => {
            FromWorker::Storage(Storage::Memory(reason()))
        }
        "storage" => FromWorker::Storage(Storage::Files),
        "report" => {
            FromWorker::Report(serde_wasm_bindgen::from_value(js::get(data, "report")).ok()?)
        }
        "server" => FromWorker::Server {
            session: js::get(data, "session").as_f64()? as u64,
            body: js::get(data, "body").dyn_into::<Uint8Array>().ok()?.to_vec(),
        },
        "formed" => FromWorker::Formed(ClusterId(js::get(data, "cluster").try_into().ok()?)),
        "seen" => FromWorker::RecordedMessages(
            serde_wasm_bindgen::from_value(js::get(data, "messages")).ok()?,
        ),
        "left" => FromWorker::Left,
        "paused" => FromWorker::Paused,
        "halted" => {
            let kind = serde_wasm_bindgen::from_value(js::get(data, "kind")).unwrap_or(None);
            FromWorker::Halted(Reason { kind, text: reason() })
        }
        "failed" => {
            FromWorker::Failed { reason: reason(), retry: js::get(data, "restart").is_truthy() }
        }
        _ => return None,
    })
}
