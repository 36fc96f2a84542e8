//! Reads a backup for a restore in a page or a store. A history travels as a sequence of encoded
//! `HistoryPartResponse`s, of which only the last has more than rows.

use api::history::HistoryPartResponse;
use api::{Bytes, Message as _};
use backup::{Import, Parts};
use port::SyncFile;
use units::progress::{Amount, Output};
use wasm_bindgen::prelude::*;

use crate::restore::now;

/// One pass over a backup of etcd.
#[wasm_bindgen]
pub struct BackupReader {
    /// The backup; `None` after the last part.
    backup: Option<Import>,
    parts: Parts,
}

#[wasm_bindgen]
impl BackupReader {
    /// Opens a backup. With `verify`, a wrong checksum makes one of the last parts throw.
    #[wasm_bindgen(constructor)]
    pub fn new(file: SyncFile, verify: bool) -> Result<Self, JsError> {
        let backup = Import::open(file.into_source(|thrown| match thrown {
            Some(error) => error.message().into(),
            None => "the file has become shorter".into(),
        }))?;
        if !backup.has_whole_sectors() {
            return Err(JsError::new(
                "the backup is damaged: it is cut off, or has bytes appended",
            ));
        }
        Ok(Self { parts: backup.parts(verify), backup: Some(backup) })
    }

    /// Whether the file has a checksum. Ask before the last part.
    #[wasm_bindgen(getter, js_name = hasChecksum)]
    #[must_use]
    pub fn has_checksum(&self) -> bool {
        self.backup.as_ref().is_some_and(Import::has_hash)
    }

    /// The next part; `undefined` after the last.
    #[wasm_bindgen(js_name = nextPart)]
    pub fn next_part(&mut self) -> Result<Option<Vec<u8>>, JsError> {
        let part = match self.parts.next() {
            Some(rows) => Some(HistoryPartResponse { rows: rows?, ..<_>::default() }),
            None => match self.backup.take() {
                Some(backup) => Some(backup.metadata()?.into_part()),
                None => None,
            },
        };
        Ok(part.map(|part| part.encode_to_vec()))
    }

    /// The bytes of the file that were read.
    #[wasm_bindgen(getter)]
    #[must_use]
    pub fn done(&self) -> f64 {
        self.parts.progress().0 as f64
    }
}

/// Sums up a history.
#[wasm_bindgen]
#[derive(Default)]
pub struct Tally(backup::Tally);

#[wasm_bindgen]
impl Tally {
    /// The sum of an empty history.
    #[wasm_bindgen(constructor)]
    #[must_use]
    pub fn new() -> Self {
        Self::default()
    }

    /// Adds the next part. Throws if it is damaged.
    pub fn add(&mut self, part: Vec<u8>) -> Result<(), JsError> {
        let part = HistoryPartResponse::decode(Bytes::from(part))?;
        part.rows.iter().try_for_each(|row| self.0.add(row))?;
        self.0.revision = self.0.revision.max(part.compact_revision).max(1);
        Ok(())
    }

    /// Bytes of all versions of all keys.
    #[wasm_bindgen(getter)]
    #[must_use]
    pub fn bytes(&self) -> f64 {
        self.0.bytes as f64
    }

    /// A sentence with the number of keys, the revision and the size.
    #[must_use]
    pub fn describe(&self) -> String {
        let (keys, revision, size) =
            (self.0.keys(), self.0.revision, units::progress::size(self.0.bytes));
        let plural = if keys == 1 { "" } else { "s" };
        format!("It has {keys} key{plural} at revision {revision}, and {size} of history.")
    }
}

/// Describes the progress of long work in the page.
#[wasm_bindgen]
pub struct Meter(units::progress::Meter);

#[wasm_bindgen]
impl Meter {
    /// Begins to measure.
    #[wasm_bindgen(constructor)]
    #[must_use]
    pub fn new(activity: &str) -> Self {
        Self(units::progress::Meter::new(activity, Output::Page, now()))
    }

    /// The line for these numbers of bytes, unless it is too early for another.
    pub fn update(&mut self, done: f64, total: f64) -> Option<String> {
        self.0.update(now(), Amount::Bytes(done as u64, total as u64))
    }
}

/// Formats a number of bytes.
#[wasm_bindgen(js_name = formatSize)]
#[must_use]
pub fn format_size(bytes: f64) -> String {
    units::progress::size(bytes as u64)
}
