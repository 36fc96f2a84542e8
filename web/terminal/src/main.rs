//! The wasm module with the exports of the library.

use kvorum_terminal as _;

fn main() {}
