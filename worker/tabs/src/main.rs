//! The wasm module with the exports of the library.

use kvorum_tabs as _;

fn main() {}
