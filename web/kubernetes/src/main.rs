//! The wasm module with the exports of the library.

use kvorum_control_plane as _;

fn main() {}
