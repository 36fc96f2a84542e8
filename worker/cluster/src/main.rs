//! The wasm module. Its exports and its source of randomness are here, so that they do not reach a
//! program that links the library.

#[cfg(target_arch = "wasm32")]
mod exports;

fn main() {}
