//! The storage of an archive, which the host implements in JavaScript.

use anyhow::{Result, anyhow};
use api::Bytes;
use async_trait::async_trait;
use js_sys::{Array, Promise, Uint8Array};
use send_wrapper::SendWrapper;
use sidecar::archive::Transient;
use wasm_bindgen::prelude::*;
use wasm_bindgen_futures::JsFuture;

/// The `name` of the errors that are [`Transient`].
const TRANSIENT: &str = "TransientError";

#[wasm_bindgen]
extern "C" {
    /// An object with the methods of [`sidecar::archive::Storage`]. They are all `async`.
    pub(crate) type Storage;

    #[wasm_bindgen(method)]
    fn create(this: &Storage, name: &str, bytes: Vec<u8>) -> Promise;

    #[wasm_bindgen(method)]
    fn write(this: &Storage, name: &str, bytes: Vec<u8>) -> Promise;

    #[wasm_bindgen(method)]
    fn read(this: &Storage, name: &str) -> Promise;

    #[wasm_bindgen(method)]
    fn remove(this: &Storage, name: &str) -> Promise;

    #[wasm_bindgen(method)]
    fn list(this: &Storage, directory: &str, after: &str) -> Promise;

    #[wasm_bindgen(method)]
    fn directories(this: &Storage) -> Promise;
}

pub(crate) struct JsStorage(pub(crate) SendWrapper<Storage>);

#[async_trait]
impl sidecar::archive::Storage for JsStorage {
    async fn create(&self, name: &str, bytes: Bytes) -> Result<bool> {
        resolve(self.0.create(name, bytes.into()), JsValue::is_truthy).await
    }

    async fn write(&self, name: &str, bytes: Bytes) -> Result<()> {
        resolve(self.0.write(name, bytes.into()), |_| ()).await
    }

    async fn read(&self, name: &str) -> Result<Bytes> {
        resolve(self.0.read(name), |bytes| Uint8Array::new(bytes).to_vec().into()).await
    }

    async fn remove(&self, name: &str) -> Result<()> {
        resolve(self.0.remove(name), |_| ()).await
    }

    async fn list(&self, directory: &str, after: &str) -> Result<Vec<String>> {
        resolve(self.0.list(directory, after), strings).await
    }

    async fn directories(&self) -> Result<Vec<String>> {
        resolve(self.0.directories(), strings).await
    }
}

/// Waits for a promise, and converts its value.
fn resolve<T>(promise: Promise, convert: fn(&JsValue) -> T) -> impl Future<Output = Result<T>> {
    SendWrapper::new(async move {
        match JsFuture::from(promise).await {
            Ok(value) => Ok(convert(&value)),
            Err(error) => {
                let error = error.unchecked_into::<js_sys::Error>();
                let text = String::from(error.message());
                Err(if error.name() == TRANSIENT { Transient(text).into() } else { anyhow!(text) })
            }
        }
    })
}

/// Converts an array of strings.
pub(crate) fn strings(array: &JsValue) -> Vec<String> {
    Array::from(array).iter().filter_map(|text| text.as_string()).collect()
}
