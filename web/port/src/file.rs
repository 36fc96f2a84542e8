//! A file of JavaScript as the source of a backup.

use std::sync::Arc;

use api::Bytes;
use backup::Source;
use js_sys::Error;
use send_wrapper::SendWrapper;
use wasm_bindgen::prelude::*;

#[wasm_bindgen]
extern "C" {
    /// A file that is read synchronously.
    pub type SyncFile;

    #[wasm_bindgen(method, getter)]
    fn size(this: &SyncFile) -> f64;

    #[wasm_bindgen(method, catch)]
    fn read(this: &SyncFile, offset: f64, count: usize) -> Result<Vec<u8>, Error>;
}

impl SyncFile {
    /// Reads a backup from this file. `explain` words a failed read: it gets what the read threw,
    /// or `None` if the file was too short.
    #[must_use]
    pub fn into_source(self, explain: fn(Option<Error>) -> String) -> Arc<dyn Source> {
        Arc::new(FileSource { file: SendWrapper::new(self), explain })
    }
}

struct FileSource {
    file: SendWrapper<SyncFile>,
    explain: fn(Option<Error>) -> String,
}

impl Source for FileSource {
    fn size(&self) -> u64 {
        self.file.size() as u64
    }

    fn read(&self, offset: u64, count: usize) -> Result<Bytes, String> {
        match self.file.read(offset as f64, count) {
            Ok(bytes) if bytes.len() == count => Ok(bytes.into()),
            failed => Err((self.explain)(failed.err())),
        }
    }
}
