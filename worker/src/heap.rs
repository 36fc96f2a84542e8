//! Measures the heap. The memory of an instance never shrinks, so its size does not tell how much
//! of it is free again.

use std::alloc::System;

use cap::Cap;
use wasm_bindgen::prelude::*;

#[global_allocator]
static ALLOCATOR: Cap<System> = Cap::new(System, usize::MAX);

/// The bytes that all members in this instance have allocated.
#[wasm_bindgen(js_name = heapBytes)]
#[must_use]
pub fn heap_bytes() -> usize {
    ALLOCATOR.allocated()
}
