//! A member's storage in wasm: files that the JavaScript host provides, or memory.
//!
//! The store requires files to be `Send`, and JavaScript handles are not. So the handles are kept
//! in a thread-local table, and a file holds only an index into it.

mod memory;

use std::cell::RefCell;

use js_sys::Reflect;
use storage::{Directory, File, FileError};
use wasm_bindgen::prelude::*;
use web_sys::{FileSystemReadWriteOptions, FileSystemSyncAccessHandle};

use crate::memory::{SparseDirectory, SparseFile};

#[wasm_bindgen]
extern "C" {
    /// The interface for a directory of the host.
    #[derive(Clone, PartialEq)]
    pub type Files;

    /// Whether these are files of the operating system, which other programs may remove.
    #[wasm_bindgen(method, getter, js_name = areOnFileSystem)]
    fn are_on_file_system(this: &Files) -> Option<bool>;

    /// Whether the host closes the handles itself. One that opens files asynchronously must, or a
    /// start could not open a file for a second time.
    #[wasm_bindgen(method, getter, js_name = closesHandles)]
    fn closes_handles(this: &Files) -> Option<bool>;

    /// The free bytes of the disk, if the host can measure them.
    #[wasm_bindgen(method, getter, js_name = freeBytes)]
    fn free_bytes(this: &Files) -> Option<f64>;

    /// The names of the existing files.
    #[wasm_bindgen(method, catch)]
    fn names(this: &Files) -> Result<Vec<String>, JsValue>;

    /// Opens a file, and creates it if it is missing. Returns a `FileSystemSyncAccessHandle` or an
    /// object with the same methods. A host that opens files asynchronously returns `undefined`
    /// until the file is open.
    #[wasm_bindgen(method, catch)]
    fn open(this: &Files, name: &str) -> Result<Option<FileSystemSyncAccessHandle>, JsValue>;

    /// Removes a closed file.
    #[wasm_bindgen(method, catch)]
    fn remove(this: &Files, name: &str) -> Result<(), JsValue>;
}

/// A member's directory.
#[wasm_bindgen]
#[derive(Clone)]
pub struct Disk(Kind);

#[derive(Clone)]
enum Kind {
    /// OPFS in a browser's Worker, or a directory elsewhere.
    Files(Files),
    /// Memory, which is lost with the module.
    Memory(SparseDirectory),
}

#[wasm_bindgen]
impl Disk {
    /// A directory in files of the host.
    #[wasm_bindgen(js_name = onFiles)]
    pub fn on_files(files: Files) -> Self {
        Self(Kind::Files(files))
    }

    /// A directory in memory.
    #[wasm_bindgen(js_name = inMemory)]
    pub fn in_memory() -> Self {
        Self(Kind::Memory(SparseDirectory::default()))
    }

    /// The host's files; `undefined` for a directory in memory.
    pub fn files(&self) -> Option<Files> {
        match &self.0 {
            Kind::Files(files) => Some(files.clone()),
            Kind::Memory(_) => None,
        }
    }
}

impl Disk {
    /// Whether the data is lost with the module.
    #[must_use]
    pub fn is_memory(&self) -> bool {
        matches!(self.0, Kind::Memory(_))
    }

    /// Measures the free bytes of the disk, if the host can.
    #[must_use]
    pub fn free_bytes(&self) -> Option<u64> {
        self.files()?.free_bytes().map(|bytes| bytes as u64)
    }

    /// Records that the log has begun, so that its loss is noticed even before the first flush.
    pub fn mark_in_use(&self) {
        if self.files().is_some_and(|files| files.are_on_file_system() == Some(true)) {
            // A member must also start on a full disk. The next start tries again.
            let _ = self.open(storage::IN_USE_FILE);
        }
    }
}

impl Directory for Disk {
    type File = DiskFile;

    fn names(&self) -> Result<Vec<String>, FileError> {
        match &self.0 {
            Kind::Memory(directory) => directory.names(),
            Kind::Files(files) => files.names().map_err(|error| to_file_error(&error)),
        }
    }

    fn open(&self, name: &str) -> Result<Option<DiskFile>, FileError> {
        match &self.0 {
            Kind::Memory(directory) => Ok(directory.open(name)?.map(DiskFile::Memory)),
            Kind::Files(files) => {
                let handle = files.open(name).map_err(|error| to_file_error(&error))?;
                Ok(handle.map(|handle| {
                    let (files, name) = (files.clone(), name.to_owned());
                    DiskFile::Handle(insert_handle(Entry { handle, files, name, removed: false }))
                }))
            }
        }
    }

    /// Removes a file. An open file is removed once it is closed.
    fn remove(&self, name: &str) -> Result<(), FileError> {
        let files = match &self.0 {
            Kind::Memory(directory) => return directory.remove(name),
            Kind::Files(files) => files,
        };
        let open = HANDLES.with_borrow_mut(|table| {
            // Several members in one module may have files with the same names, so `files` is
            // compared as well.
            let mut entries = table.iter_mut().flatten();
            let entry = entries.find(|entry| entry.name == name && entry.files == *files)?;
            entry.removed = true;
            Some(())
        });
        match open {
            Some(()) => Ok(()),
            None => files.remove(name).map_err(|error| to_file_error(&error)),
        }
    }
}

struct Entry {
    handle: FileSystemSyncAccessHandle,
    files: Files,
    name: String,
    /// Whether to remove the file when it is closed.
    removed: bool,
}

thread_local! {
    /// The open handles of this thread. Free slots are reused.
    static HANDLES: RefCell<Vec<Option<Entry>>> = const { RefCell::new(Vec::new()) };
}

fn insert_handle(entry: Entry) -> HandleIndex {
    HANDLES.with_borrow_mut(|table| {
        let free = table.iter().position(Option::is_none);
        let index = free.unwrap_or_else(|| {
            table.push(None);
            table.len() - 1
        });
        table[index] = Some(entry);
        HandleIndex(index)
    })
}

/// A file.
#[derive(Debug)]
pub enum DiskFile {
    /// A file of the host.
    Handle(HandleIndex),
    /// A file in memory.
    Memory(SparseFile),
}

/// An index into the thread's table of handles. Dropping it releases the handle.
#[derive(Debug)]
pub struct HandleIndex(usize);

impl HandleIndex {
    fn with<T>(
        &self,
        operation: impl FnOnce(&FileSystemSyncAccessHandle) -> Result<T, JsValue>,
    ) -> Result<T, FileError> {
        let handle = HANDLES.with_borrow(|table| {
            table.get(self.0).and_then(Option::as_ref).map(|entry| entry.handle.clone())
        });
        let handle =
            handle.ok_or_else(|| FileError::other("the file was opened by another thread"))?;
        operation(&handle).map_err(|error| to_file_error(&error))
    }
}

impl Drop for HandleIndex {
    fn drop(&mut self) {
        let entry = HANDLES.with_borrow_mut(|table| table.get_mut(self.0).and_then(Option::take));
        let Some(Entry { handle, files, name, removed }) = entry else { return };
        if files.closes_handles() != Some(true) {
            handle.close();
        }
        if removed {
            // If this fails, the file is removed at the next start.
            let _ = files.remove(&name);
        }
    }
}

impl File for DiskFile {
    fn read_at(&self, offset: u64, into: &mut [u8]) -> Result<usize, FileError> {
        match self {
            Self::Memory(file) => file.read_at(offset, into),
            Self::Handle(index) => index.with(|handle| {
                let bytes = handle.read_with_u8_array_and_options(into, &options(offset))?;
                Ok(bytes as usize)
            }),
        }
    }

    fn write_at(&self, offset: u64, bytes: &[u8]) -> Result<(), FileError> {
        let index = match self {
            Self::Memory(file) => return file.write_at(offset, bytes),
            Self::Handle(index) => index,
        };
        // Pass a view of wasm memory to avoid a copy. The view stays valid, because the memory
        // cannot grow during the call.
        let written = index.with(|handle| {
            let written = handle.write_with_u8_array_and_options(bytes, &options(offset))?;
            Ok(written as usize)
        })?;
        match written == bytes.len() {
            true => Ok(()),
            // A short write means that the browser's storage quota is reached.
            false => Err(FileError::no_space(format!(
                "the browser wrote {written} of {} bytes",
                bytes.len()
            ))),
        }
    }

    fn set_len(&self, length: u64) -> Result<(), FileError> {
        match self {
            Self::Memory(file) => file.set_len(length),
            Self::Handle(index) => index.with(|handle| handle.truncate_with_f64(length as f64)),
        }
    }

    fn len(&self) -> Result<u64, FileError> {
        match self {
            Self::Memory(file) => file.len(),
            Self::Handle(index) => index.with(|handle| Ok(handle.get_size()? as u64)),
        }
    }

    fn sync(&self) -> Result<(), FileError> {
        match self {
            Self::Memory(file) => file.sync(),
            Self::Handle(index) => index.with(FileSystemSyncAccessHandle::flush),
        }
    }
}

fn options(offset: u64) -> FileSystemReadWriteOptions {
    let options = FileSystemReadWriteOptions::new();
    options.set_at(offset as f64);
    options
}

/// The names of browsers' errors for a full disk or quota. The second one is specific to Firefox,
/// and neither an `Error` nor a `DOMException`.
const NO_SPACE_ERRORS: [&str; 2] = ["QuotaExceededError", "NS_ERROR_FILE_NO_DEVICE_SPACE"];

/// Converts a JavaScript exception.
fn to_file_error(thrown: &JsValue) -> FileError {
    let field = |name: &str| {
        let value = Reflect::get(thrown, &name.into()).ok()?;
        value.as_string().filter(|text| !text.is_empty())
    };
    let (name, message) = (field("name"), field("message"));
    let is_full = name.as_deref().is_some_and(|name| NO_SPACE_ERRORS.contains(&name));
    let text = match (name, message.or_else(|| thrown.as_string())) {
        (Some(name), Some(message)) => format!("{name}: {message}"),
        (Some(text), None) | (None, Some(text)) => text,
        (None, None) => "unknown file error".into(),
    };
    if is_full { FileError::no_space(text) } else { FileError::other(text) }
}
