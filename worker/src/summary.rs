//! Summarizes a frame, to display it or to inject network faults.

use api::frame::Route;
use wasm_bindgen::prelude::*;

/// Returns `FROM TO KIND` for a frame between members. `FROM` and `TO` are `#` and a raft id, or
/// member names during the handshake. `KIND` is a variant of `api`'s `MessageKind`.
#[wasm_bindgen(js_name = glance)]
pub fn summarize(frame: &[u8]) -> Option<String> {
    let node::FrameSummary { route, kind } = node::summarize(frame)?;
    Some(match route {
        Route::Names { from, to } => format!("{from} {to} {kind:?}"),
        Route::Members { from, to, .. } => format!("#{} #{} {kind:?}", from.0, to.0),
    })
}
