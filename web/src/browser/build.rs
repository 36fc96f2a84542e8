//! `build.json`, the file beside the page that describes its build and who serves it.

use js_sys::{Array, Promise};
use leptos::prelude::window;
use wasm_bindgen::prelude::*;
use wasm_bindgen_futures::JsFuture;
use web_sys::Response;

use super::{js, time};
use crate::rules::source::Source;

const FILE: &str = "build.json";
/// How long the server may take to answer.
const ANSWER_MS: u32 = 5000;

/// Finds out who serves this page. The file of a server says that the page hosts no members, and
/// the file of a public hub says that the hub is public. Any other hub has a policy that lets the
/// page open sockets to it. If the file cannot be read, the page comes from a hub that has just
/// gone.
pub(crate) async fn source() -> Source {
    let Ok((file, policy)) = read().await else { return Source::Hub };
    match js::get(&file, "members").as_bool() {
        Some(false) => Source::Server,
        _ if js::get(&file, "public").is_truthy() => Source::UntrustedHub,
        _ if policy.contains("ws://") => Source::Hub,
        _ => Source::Static,
    }
}

/// Whether the server of this page answers. A proxy in front of it reports its absence as an error.
pub(crate) async fn server_answers() -> bool {
    let asked = Array::of2(&window().fetch_with_str("/version"), &time::after(ANSWER_MS));
    let answer = JsFuture::from(Promise::race(&asked)).await.and_then(JsCast::dyn_into::<Response>);
    answer.is_ok_and(|response| response.status() < 500)
}

/// Reads the file, and the `Content-Security-Policy` that came with it.
async fn read() -> Result<(JsValue, String), JsValue> {
    let response: Response = JsFuture::from(window().fetch_with_str(FILE)).await?.dyn_into()?;
    let policy = response.headers().get("Content-Security-Policy")?.unwrap_or_default();
    let file: Promise = response.json()?;
    Ok((JsFuture::from(file).await?, policy))
}
