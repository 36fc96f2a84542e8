//! Files that the user saves or chooses.

use std::time::Duration;

use js_sys::{Array, ArrayBuffer, Uint8Array};
use leptos::prelude::{document, set_timeout};
use wasm_bindgen::prelude::*;
use wasm_bindgen_futures::JsFuture;
use web_sys::{Blob, File, HtmlAnchorElement, Url};

use super::js;

/// How long a download's object URL stays valid. The URL is needed only until the download starts.
const URL_LIFETIME: Duration = Duration::from_secs(60);

/// A file that is built in parts and then saved as a download. The browser keeps large parts on
/// disk.
pub(crate) struct Download {
    parts: Array,
}

impl Download {
    pub(crate) fn new() -> Self {
        Self { parts: Array::new() }
    }

    pub(crate) fn push(&self, text: &str) -> Result<(), String> {
        let part = Blob::new_with_str_sequence(&Array::of1(&text.into()));
        let part = part.map_err(|e| js::error_text(&e))?;
        self.parts.push(&part);
        Ok(())
    }

    pub(crate) fn push_bytes(&self, bytes: &[u8]) -> Result<(), String> {
        let part = Blob::new_with_u8_array_sequence(&Array::of1(&Uint8Array::from(bytes)));
        let part = part.map_err(|e| js::error_text(&e))?;
        self.parts.push(&part);
        Ok(())
    }

    pub(crate) fn save(self, name: &str) -> Result<(), String> {
        let save = || -> Result<(), JsValue> {
            let blob = Blob::new_with_blob_sequence(&self.parts)?;
            let url = Url::create_object_url_with_blob(&blob)?;
            let link: HtmlAnchorElement = document().create_element("a")?.dyn_into()?;
            link.set_href(&url);
            link.set_download(name);
            link.click();
            // Revoke the URL after a delay, because some browsers start the download
            // asynchronously.
            let revoke = move || drop(Url::revoke_object_url(&url));
            set_timeout(revoke, URL_LIFETIME);
            Ok(())
        };
        save().map_err(|e| js::error_text(&e))
    }
}

/// Reads the bytes `from..to` of a file. The error is a message for the user.
pub async fn read(file: &File, from: f64, to: f64) -> Result<Vec<u8>, String> {
    let read = async {
        let slice = file.slice_with_f64_and_f64(from, to)?;
        let buffer: ArrayBuffer = JsFuture::from(slice.array_buffer()).await?.dyn_into()?;
        Ok::<_, JsValue>(Uint8Array::new(&buffer).to_vec())
    };
    read.await.map_err(|e| format!("The file cannot be read: {}", js::error_text(&e)))
}
