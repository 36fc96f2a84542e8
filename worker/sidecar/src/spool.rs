//! Keeps a backup of the followed cluster in a file of the member's directory.

use std::sync::atomic::{AtomicU64, Ordering};

use api::Bytes;
use js_sys::{Object, Reflect};
use send_wrapper::SendWrapper;
use sidecar::follow::{NewSpool, Spool};
use wasm_bindgen::prelude::*;

/// The beginning of the names of spools.
const PREFIX: &str = "incoming-";
/// A spool is flushed after this many bytes, because a host may hold writes in memory until then.
const FLUSH_BYTES: u64 = 2 * 1024 * 1024;

/// The number of the next spool.
static NEXT: AtomicU64 = AtomicU64::new(1);

#[wasm_bindgen]
extern "C" {
    /// A directory that opens its files at once: see `worker/disk`.
    #[derive(Clone)]
    pub type Files;

    #[wasm_bindgen(method, catch)]
    fn names(this: &Files) -> Result<Vec<String>, JsValue>;

    #[wasm_bindgen(method, catch)]
    fn open(this: &Files, name: &str) -> Result<Handle, JsValue>;

    #[wasm_bindgen(method, catch)]
    fn remove(this: &Files, name: &str) -> Result<(), JsValue>;

    type Handle;

    #[wasm_bindgen(method, catch)]
    fn read(this: &Handle, into: &mut [u8], options: &Object) -> Result<usize, JsValue>;

    #[wasm_bindgen(method, catch)]
    fn write(this: &Handle, bytes: &[u8], options: &Object) -> Result<usize, JsValue>;

    #[wasm_bindgen(method, catch)]
    fn flush(this: &Handle) -> Result<(), JsValue>;

    #[wasm_bindgen(method, catch)]
    fn close(this: &Handle) -> Result<(), JsValue>;
}

/// Removes the spools that a crash has left, and returns the function that creates new ones.
pub(crate) fn new_spool(files: Files) -> NewSpool {
    for name in files.names().unwrap_or_default().iter().filter(|name| name.starts_with(PREFIX)) {
        // If this fails, the next start tries again.
        let _ = files.remove(name);
    }
    let files = SendWrapper::new(files);
    Box::new(move |_| {
        let name = format!("{PREFIX}{}", NEXT.fetch_add(1, Ordering::Relaxed));
        let handle = SendWrapper::new(files.open(&name).map_err(message)?);
        Ok(Box::new(File { files: files.clone(), handle, name, size: 0.into() }))
    })
}

struct File {
    files: SendWrapper<Files>,
    handle: SendWrapper<Handle>,
    name: String,
    size: AtomicU64,
}

impl backup::Source for File {
    fn size(&self) -> u64 {
        self.size.load(Ordering::Relaxed)
    }

    fn read(&self, offset: u64, count: usize) -> Result<Bytes, String> {
        let mut bytes = vec![0; count];
        let read = self.handle.read(&mut bytes, &at(offset)).map_err(message)?;
        if read == count { Ok(bytes.into()) } else { Err(format!("{} is too short", self.name)) }
    }
}

impl Spool for File {
    fn append(&self, bytes: &[u8]) -> Result<(), String> {
        let start = self.size.fetch_add(bytes.len() as u64, Ordering::Relaxed);
        if self.handle.write(bytes, &at(start)).map_err(message)? < bytes.len() {
            return Err("the disk is full".into());
        }
        if start % FLUSH_BYTES + bytes.len() as u64 >= FLUSH_BYTES {
            self.handle.flush().map_err(message)?;
        }
        Ok(())
    }
}

impl Drop for File {
    fn drop(&mut self) {
        // If this fails, the file is removed at the next start.
        let _ = self.handle.close().and_then(|()| self.files.remove(&self.name));
    }
}

fn at(offset: u64) -> Object {
    let options = Object::new();
    // Setting a property of a plain object cannot throw.
    let _ = Reflect::set(&options, &"at".into(), &(offset as f64).into());
    options
}

/// The message of a JavaScript exception.
pub(crate) fn message(thrown: JsValue) -> String {
    let message = Reflect::get(&thrown, &"message".into()).unwrap_or(thrown);
    message.as_string().unwrap_or_else(|| "unknown error".into())
}
