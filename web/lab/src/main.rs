//! The entry point of the Lab, which is a page of its own.

fn main() {
    #[cfg(target_arch = "wasm32")]
    kvorum_lab::start();
}
