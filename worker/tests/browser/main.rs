//! The tests in a browser's Worker. They are one module, so that the core is linked once.
#![cfg(target_arch = "wasm32")]

mod opfs;
mod scripts;
#[path = "../../../crates/member/mvcc/tests/suite/runner/mod.rs"]
mod store_runner;

wasm_bindgen_test::wasm_bindgen_test_configure!(run_in_dedicated_worker);
