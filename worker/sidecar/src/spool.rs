//! The files of a replica in the member's directory: a backup of the followed cluster, and the keys
//! that its import deletes.

use std::sync::atomic::{AtomicU64, Ordering};

use api::Bytes;
use js_sys::{Object, Reflect};
use send_wrapper::SendWrapper;
use sidecar::follow::{NewFile, NewSpool, SavedFiles, Spool};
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

    #[wasm_bindgen(method, catch, js_name = getSize)]
    fn size(this: &Handle) -> Result<f64, JsValue>;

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
        Ok(Box::new(File::create(&files, name)?))
    })
}

pub(crate) fn saved_files(files: Files) -> Box<dyn SavedFiles> {
    Box::new(Directory(SendWrapper::new(files)))
}

struct Directory(SendWrapper<Files>);

impl SavedFiles for Directory {
    fn names(&self) -> Result<Vec<String>, String> {
        self.0.names().map_err(message)
    }

    fn size(&self, name: &str) -> Result<u64, String> {
        let handle = self.0.open(name).map_err(message)?;
        let size = handle.size();
        Ok(handle.close().and(size).map_err(message)? as u64)
    }

    fn create(&self, name: &str, _: u64) -> Result<Box<dyn NewFile>, String> {
        if self.names()?.iter().any(|other| other == name) {
            self.remove(name)?;
        }
        Ok(Box::new(File::create(&self.0, name.into())?))
    }

    fn remove(&self, name: &str) -> Result<(), String> {
        self.0.remove(name).map_err(message)
    }

    fn location(&self, name: &str) -> String {
        format!("{name} among this member's files")
    }
}

struct File {
    files: SendWrapper<Files>,
    handle: SendWrapper<Handle>,
    name: String,
    size: AtomicU64,
    /// Whether the file stays once it is closed.
    is_kept: bool,
}

impl File {
    fn create(files: &SendWrapper<Files>, name: String) -> Result<Self, String> {
        let handle = SendWrapper::new(files.open(&name).map_err(message)?);
        Ok(Self { files: files.clone(), handle, name, size: 0.into(), is_kept: false })
    }
}

impl NewFile for File {
    fn append(&mut self, bytes: &[u8]) -> Result<(), String> {
        Spool::append(&*self, bytes)
    }

    fn finish(mut self: Box<Self>) -> Result<(), String> {
        self.handle.flush().map_err(message)?;
        self.is_kept = true;
        Ok(())
    }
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
        if self.handle.close().is_ok() && !self.is_kept {
            // If this fails, the next start removes a spool, and the next import replaces its keys.
            let _ = self.files.remove(&self.name);
        }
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
