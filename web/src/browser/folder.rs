//! Calls `folder.js`, which writes the cluster's archive to a local folder. The script is loaded on
//! first use.

use leptos::prelude::window;
use wasm_bindgen::prelude::*;

use super::js;

#[wasm_bindgen(inline_js = "export const callFolder = async (name, text) =>
  (await import(new URL('folder.js', document.baseURI)))[name](text);")]
extern "C" {
    #[wasm_bindgen(catch, js_name = callFolder)]
    async fn call_folder(name: &str, text: &str) -> Result<JsValue, JsValue>;
}

/// Whether this browser lets its user pick a folder.
pub(crate) fn is_supported() -> bool {
    js::get(&window(), "showDirectoryPicker").is_function()
}

/// Calls a function that the script exports.
pub(crate) async fn call(name: &str, text: &str) -> Result<JsValue, String> {
    call_folder(name, text).await.map_err(|error| js::error_text(&error))
}
