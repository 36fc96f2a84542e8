//! The wasm module with the exports of the library.

use kvorum_worker as _;

fn main() {}
