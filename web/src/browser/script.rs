//! Calls the scripts that are loaded on first use: `folder.js`, which writes the cluster's archive
//! to a local folder, `restore.js`, and those of the console and the manifest's editor.

use leptos::prelude::window;
use wasm_bindgen::prelude::*;

use super::js;

pub(crate) const FOLDER: &str = "folder.js";
pub(crate) const CONSOLE: &str = "assets/console.js";
pub(crate) const MANIFEST: &str = "assets/manifest.js";
pub(crate) const RESTORE: &str = "restore.js";

// Calls share one import, because several may resolve in any order while the script loads.
#[wasm_bindgen(inline_js = "const imports = {};
export const callScript = (script, name, argument) =>
  (imports[script] ??= import(new URL(script, document.baseURI))).then(
    (module) => module[name](argument),
    (error) => { delete imports[script]; throw error; });")]
extern "C" {
    #[wasm_bindgen(catch, js_name = callScript)]
    async fn call_script(script: &str, name: &str, argument: JsValue) -> Result<JsValue, JsValue>;
}

/// Whether this browser lets its user pick a folder.
pub(crate) fn can_pick_folder() -> bool {
    js::get(&window(), "showDirectoryPicker").is_function()
}

/// Calls a function that a script exports.
pub(crate) async fn call(script: &str, name: &str, argument: JsValue) -> Result<JsValue, String> {
    call_script(script, name, argument).await.map_err(|error| js::error_text(&error))
}
