//! Hands out ports that stay free while their server is down.
//!
//! They are below the ephemeral range, so the kernel gives them to no socket that binds port 0. A
//! test program claims a block of them by binding the UDP port with the block's first number, which
//! keeps other test programs out until it exits.

use std::net::{TcpListener, UdpSocket};
use std::ops::Range;
use std::sync::{Mutex, PoisonError};

const FIRST: u16 = 11_000;
const BLOCKS: u16 = 100;
const BLOCK_SIZE: u16 = 200;

struct Claimed {
    claims: Vec<UdpSocket>,
    unused: Range<u16>,
}

/// Picks an unused port that no other test gets.
pub(crate) fn free_port() -> u16 {
    static CLAIMED: Mutex<Claimed> = Mutex::new(Claimed { claims: Vec::new(), unused: 0..0 });
    let mut claimed = CLAIMED.lock().unwrap_or_else(PoisonError::into_inner);
    loop {
        if let Some(port) =
            claimed.unused.find(|&port| TcpListener::bind(("127.0.0.1", port)).is_ok())
        {
            return port;
        }
        let (claim, first) = claim_block();
        claimed.claims.push(claim);
        claimed.unused = first..first + BLOCK_SIZE;
    }
}

/// Returns the claim, and the first port of its block.
fn claim_block() -> (UdpSocket, u16) {
    // Successive runs begin at different blocks, in case one has left processes behind.
    let offset = (std::process::id() % u32::from(BLOCKS)) as u16;
    (0..BLOCKS)
        .map(|block| FIRST + (offset + block) % BLOCKS * BLOCK_SIZE)
        .find_map(|first| Some((UdpSocket::bind(("127.0.0.1", first)).ok()?, first)))
        .expect("a free block of ports")
}
