//! Brotli for the tools. Its encoder is generic, so it gets the optimisation of the crate that
//! calls it. This crate is optimised, and `tools` is not.

use std::io;

use brotli::enc::BrotliEncoderParams;

/// Compresses bytes with a quality from 0 to 11.
///
/// # Errors
/// Fails if the encoder does.
#[inline(never)]
pub fn brotli(mut bytes: &[u8], quality: i32) -> io::Result<Vec<u8>> {
    let params = BrotliEncoderParams { quality, size_hint: bytes.len(), ..Default::default() };
    let mut packed = Vec::new();
    brotli::BrotliCompress(&mut bytes, &mut packed, &params)?;
    Ok(packed)
}
