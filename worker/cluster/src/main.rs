//! The wasm module with the exports of the library.

use kvorum_cluster as _;

fn main() {}
