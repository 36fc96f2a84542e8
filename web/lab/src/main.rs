//! The entry point of the Lab, which is a page of its own.

fn main() {
    #[cfg(target_arch = "wasm32")]
    kvorum_lab::start();
}

/// The system's randomness, which only raft asks for. The node replaces the timeouts that raft
/// draws by its own, which come from the simulation's seed.
#[cfg(target_arch = "wasm32")]
fn no_randomness(bytes: &mut [u8]) -> Result<(), getrandom::Error> {
    bytes.fill(0);
    Ok(())
}

#[cfg(target_arch = "wasm32")]
getrandom::register_custom_getrandom!(no_randomness);
