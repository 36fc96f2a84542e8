//! Fetches text files of the site.

use leptos::prelude::window;
use wasm_bindgen::prelude::*;
use wasm_bindgen_futures::JsFuture;
use web_sys::Response;

use super::js;

/// Reads a file by its path, relative to the page. The error is a message for the user.
pub(crate) async fn read(path: &str) -> Result<String, String> {
    let failed = |error: JsValue| format!("{path} cannot be read: {}", js::error_text(&error));
    // A teacher may have changed the file since the browser has cached it.
    let options = js::object(&[("cache", "no-cache".into())]).unchecked_into();
    let response = JsFuture::from(window().fetch_with_str_and_init(path, &options)).await;
    let response: Response = response.and_then(JsCast::dyn_into).map_err(failed)?;
    if !response.ok() {
        return Err(format!("there is no {path} (status {})", response.status()));
    }
    let text = JsFuture::from(response.text().map_err(failed)?).await.map_err(failed)?;
    Ok(text.as_string().unwrap_or_default())
}
