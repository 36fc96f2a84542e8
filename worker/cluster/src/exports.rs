//! The functions that the wasm module exports. A *span* has the length of some bytes in its upper
//! half, and their address in the lower.

#![allow(unsafe_code, reason = "`no_mangle` counts as unsafe; there is no unsafe block")]

use std::cell::RefCell;

use kvorum_cluster::Cluster;

thread_local! {
    static CLUSTER: RefCell<Cluster> = RefCell::default();
    static INPUT: RefCell<Vec<u8>> = const { RefCell::new(Vec::new()) };
    static OUTPUT: RefCell<Vec<u8>> = const { RefCell::new(Vec::new()) };
    static PANIC: RefCell<String> = const { RefCell::new(String::new()) };
}

/// Returns the address at which the host writes this many bytes of records for the next step.
#[unsafe(no_mangle)]
extern "C" fn input(length: usize) -> *mut u8 {
    // A panic is a trap without a message.
    std::panic::set_hook(Box::new(|panic| PANIC.set(panic.to_string())));
    INPUT.set(vec![0; length]);
    INPUT.with_borrow_mut(Vec::as_mut_ptr)
}

/// Runs the cluster. Returns the span of its records, which is valid until the next step.
#[unsafe(no_mangle)]
extern "C" fn step(now: u64) -> u64 {
    OUTPUT.set(CLUSTER.with_borrow_mut(|cluster| cluster.step(now, &INPUT.take())));
    OUTPUT.with_borrow(|bytes| span(bytes))
}

/// Returns the span of the reason for a trap.
#[unsafe(no_mangle)]
extern "C" fn panic_message() -> u64 {
    PANIC.with_borrow(|text| span(text.as_bytes()))
}

fn span(bytes: &[u8]) -> u64 {
    (bytes.len() as u64) << 32 | bytes.as_ptr() as u64
}

/// The system's randomness, which only raft asks for. The node replaces the timeouts that raft
/// draws by its own, which come from the host's seed.
fn no_randomness(bytes: &mut [u8]) -> Result<(), getrandom::Error> {
    bytes.fill(0);
    Ok(())
}

getrandom::register_custom_getrandom!(no_randomness);
