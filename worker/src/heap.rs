//! Measures the heap, and grows it. The memory of an instance never shrinks, so its size does not
//! tell how much of it is free again.

use std::alloc::System;

use cap::Cap;
use wasm_bindgen::prelude::*;

/// The heap is kept larger than what is allocated, by this fraction at least.
const HEADROOM_DIVISOR: usize = 16;

#[global_allocator]
static ALLOCATOR: Cap<System> = Cap::new(System, usize::MAX);

/// The bytes that all members in this instance have allocated.
#[wasm_bindgen(js_name = heapBytes)]
#[must_use]
pub fn heap_bytes() -> usize {
    ALLOCATOR.allocated()
}

/// Grows the memory in one large step if it is nearly used up. The allocator would grow it by
/// 64 KiB at a time, and V8 collects all garbage of the host whenever a large memory grows.
pub(crate) fn keep_headroom() {
    let mut headroom = Vec::<u8>::new();
    // Without the headroom, the member is only slower.
    let _ = headroom.try_reserve_exact(heap_bytes() / HEADROOM_DIVISOR);
    std::hint::black_box(headroom);
}
