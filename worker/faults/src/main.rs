//! The wasm module with the exports of the library.

use kvorum_faults as _;

fn main() {}
