//! The [table of repeated writes](callers::repeats), for the hosts that answer HTTP in JavaScript.
//! An answer is passed to them as its code, a space, and its text.

use std::num::NonZeroU32;

use callers::repeats::{self, Answer, Fingerprint, Table};
use wasm_bindgen::prelude::*;

/// See [`Fingerprint::of`].
#[wasm_bindgen(js_name = fingerprintOf)]
#[must_use]
pub fn fingerprint_of(context: &str, json: &str) -> Option<Vec<u8>> {
    Fingerprint::of([context.as_bytes()], json.as_bytes()).map(|fingerprint| fingerprint.0.into())
}

/// See [`repeats::refusal`]. The process 0 runs all writes.
#[wasm_bindgen(js_name = refusalOf)]
#[must_use]
pub fn refusal_of(process: u32, json: &str) -> Option<String> {
    repeats::refusal(NonZeroU32::new(process)?, json.as_bytes()).map(|answer| answer.text)
}

/// See [`Table`].
#[wasm_bindgen]
pub struct RecentWrites(Table);

#[wasm_bindgen]
impl RecentWrites {
    /// An empty table.
    #[wasm_bindgen(constructor)]
    #[must_use]
    pub fn new(has_low_memory: bool) -> Self {
        Self(Table::new(if has_low_memory { Table::LOW_MEMORY_WRITES } else { Table::WRITES }))
    }

    /// See [`Table::answer`].
    pub fn answer(&mut self, now: f64, write: &[u8]) -> Option<String> {
        let Answer { code, text } = self.0.answer(fingerprint(write), now as u64)?;
        Some(format!("{code} {text}"))
    }

    /// See [`Table::record`]. A write without an answer has no text.
    pub fn record(&mut self, now: f64, write: &[u8], code: i32, text: Option<String>) {
        let answer = text.map(|text| Answer { code, text });
        self.0.record(fingerprint(write), answer.as_ref(), now as u64);
    }
}

fn fingerprint(bytes: &[u8]) -> Fingerprint {
    Fingerprint(bytes.try_into().expect("the host passes on what `fingerprint_of` has returned"))
}
