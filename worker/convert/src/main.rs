//! The wasm module with the exports of the library.

use kvorum_convert as _;

fn main() {}
