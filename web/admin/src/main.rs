//! The wasm module with the exports of the library.

use kvorum_console as _;

fn main() {}
