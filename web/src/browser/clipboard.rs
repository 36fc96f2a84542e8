//! The browser's clipboard.

use leptos::prelude::window;
use wasm_bindgen_futures::JsFuture;

use super::js;

/// Whether the clipboard is available. Browsers provide it only in secure contexts.
pub(crate) fn is_available() -> bool {
    !js::get(&window().navigator(), "clipboard").is_undefined()
}

/// Copies a text. Returns false if the browser refuses.
pub async fn copy(text: &str) -> bool {
    is_available()
        && JsFuture::from(window().navigator().clipboard().write_text(text)).await.is_ok()
}
