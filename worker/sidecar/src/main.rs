//! The wasm module with the exports of the library.

use kvorum_sidecar as _;

fn main() {}
