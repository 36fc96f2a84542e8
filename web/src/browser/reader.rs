//! Parses YAML in a one-shot Worker, which loads the parser on demand.

use js_sys::Promise;
use wasm_bindgen::prelude::*;
use wasm_bindgen_futures::JsFuture;
use web_sys::{MessageEvent, Worker, WorkerOptions, WorkerType};

use super::js;

const SCRIPT: &str = "assets/reader.js";
const UNREADABLE: &str = "it could not be read";

/// Reformats YAML with regular indentation. The error has the reason and the position.
pub(crate) async fn yaml(text: &str) -> Result<String, String> {
    read(&text.into()).await?.as_string().ok_or_else(|| UNREADABLE.into())
}

async fn read(input: &JsValue) -> Result<JsValue, String> {
    let options = WorkerOptions::new();
    options.set_type(WorkerType::Module);
    let worker = Worker::new_with_options(SCRIPT, &options).map_err(|e| js::error_text(&e))?;
    let answer = Promise::new(&mut |resolve, _| {
        let failed = resolve.clone();
        let on_message = Closure::once_into_js(move |event: MessageEvent| {
            // Calling `resolve` cannot throw.
            let _ = resolve.call1(&JsValue::UNDEFINED, &event.data());
        });
        let on_error = Closure::once_into_js(move |_: JsValue| {
            let _ = failed.call0(&JsValue::UNDEFINED);
        });
        worker.set_onmessage(Some(on_message.unchecked_ref()));
        worker.set_onerror(Some(on_error.unchecked_ref()));
    });
    let sent = worker.post_message(input);
    let answer = match sent {
        Ok(()) => JsFuture::from(answer).await,
        Err(error) => Err(error),
    };
    worker.terminate();
    let answer = answer.map_err(|e| js::error_text(&e))?;
    match js::get_string(&answer, "why") {
        Some(why) => Err(why),
        None => Ok(js::get(&answer, "read")),
    }
}
