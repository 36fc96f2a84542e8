//! The callbacks of the host: the JavaScript code that runs a member and does its I/O.

use wasm_bindgen::prelude::*;

#[wasm_bindgen]
extern "C" {
    /// The host's callbacks. They must not call back into the member.
    pub type Host;

    /// Sends a frame on a link, if it is open. Returns true if the send queue is nearly full: the
    /// member then sends nothing large until `linkRoom`.
    #[wasm_bindgen(method)]
    pub(crate) fn send(this: &Host, link: u32, frame: Vec<u8>) -> bool;

    /// Closes a link to a peer, with a WebSocket's close code and a reason. The host must then
    /// call `linkDown`.
    #[wasm_bindgen(method, js_name = closeLink)]
    pub(crate) fn close_link(this: &Host, link: u32, code: u16, reason: &str);

    /// Sends a message to a client at this host. `body` is a `ServerMessage`.
    #[wasm_bindgen(method)]
    pub(crate) fn reply(this: &Host, session: f64, body: Vec<u8>);

    /// Answers a call of a client. Either `code` is 0 and `text` is JSON, or `code` is the gRPC
    /// code of an error and `text` its message. `id` is the number of the call, or 0.
    #[wasm_bindgen(method)]
    pub(crate) fn answer(this: &Host, session: f64, id: f64, code: u32, text: &str);

    /// Answers a client that has sent protobuf.
    #[wasm_bindgen(method, js_name = answerBytes)]
    pub(crate) fn answer_bytes(this: &Host, session: f64, id: f64, message: Vec<u8>);

    /// Passes a `ToSidecar` to the sidecar, which follows another cluster or writes an archive.
    #[wasm_bindgen(method, js_name = toSidecar)]
    pub(crate) fn to_sidecar(this: &Host, message: Vec<u8>);

    /// Reports the state of the member. `report` is a `MemberReport` as an object, with 64-bit
    /// values as BigInt.
    #[wasm_bindgen(method)]
    pub(crate) fn report(this: &Host, report: JsValue);

    /// Reports the id of the member's cluster, once that cluster has formed.
    #[wasm_bindgen(method)]
    pub(crate) fn formed(this: &Host, cluster: u64);

    /// Reports that leases have expired at these revisions, and at all between them. The report
    /// precedes their events.
    #[wasm_bindgen(method)]
    pub(crate) fn expired(this: &Host, first: f64, last: f64);

    /// Asks the host to call `sync` after all pending events, because log batches are queued.
    #[wasm_bindgen(method, js_name = wantSync)]
    pub(crate) fn want_sync(this: &Host);

    /// Asks the host to call `work` when it is idle.
    #[wasm_bindgen(method, js_name = wantWork)]
    pub(crate) fn want_work(this: &Host);

    /// Reports that the member has shut down gracefully.
    #[wasm_bindgen(method)]
    pub(crate) fn left(this: &Host);

    /// Reports that the member cannot continue, and the reason. `kind` is the name of an
    /// [`api::ErrorKind`], or `undefined`.
    #[wasm_bindgen(method)]
    pub(crate) fn halted(this: &Host, reason: String, kind: JsValue);
}
