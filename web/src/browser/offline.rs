//! The service worker that caches the site's files. With it, the page opens faster the next time,
//! and also without a network.

use js_sys::{Function, Promise, Reflect};
use leptos::prelude::window;
use wasm_bindgen::prelude::*;
use wasm_bindgen_futures::JsFuture;

use super::js;

/// The service worker's script. It is at the root of the site, because a service worker's scope is
/// the directory of its script.
const SCRIPT: &str = "offline.js";

pub(crate) async fn install() {
    // Ignore a failure: the service worker is needed only for offline use.
    drop(register().await);
}

async fn register() -> Result<JsValue, JsValue> {
    // web-sys is not used here: it panics if a browser hides service workers from the page.
    let container = js::get(&window().navigator(), "serviceWorker");
    let register: Function = Reflect::get(&container, &"register".into())?.dyn_into()?;
    let registered: Promise = register.call1(&container, &SCRIPT.into())?.dyn_into()?;
    JsFuture::from(registered).await
}
