//! Replaces the value of `:authority` in a block of header fields (RFC 7541).
//!
//! The new value has as many characters as the old one. An entry of the dynamic table thus keeps
//! its size, and the tables of the client and of the server stay in step.

use httlib_huffman::{DecoderSpeed, decode, encode};
use http::uri::Authority;

/// The index of `:authority` in the static table.
const AUTHORITY_INDEX: usize = 1;
/// The flag of a string in Huffman code.
const HUFFMAN: u8 = 0x80;

/// The block with a valid `:authority`; `None` if it has no invalid one, or cannot be read.
pub(super) fn replace_authority(block: &[u8]) -> Option<Vec<u8>> {
    let mut rest = block;
    loop {
        let (prefix_bits, is_literal) = match *rest.first()? {
            0x80.. => (7, false),
            0x40.. => (6, true),
            // An update of the table's size.
            0x20.. => (5, false),
            _ => (4, true),
        };
        let index = read_integer(&mut rest, prefix_bits)?;
        if !is_literal {
            continue;
        }
        let is_authority = match index {
            0 => read_string(&mut rest)? == b":authority",
            index => index == AUTHORITY_INDEX,
        };
        let before = &block[..block.len() - rest.len()];
        let value = read_string(&mut rest)?;
        if is_authority {
            let is_invalid = !value.is_empty() && Authority::try_from(&*value).is_err();
            return is_invalid.then(|| [before, &host_name(value.len()), rest].concat());
        }
    }
}

/// Reads an integer that begins in the low bits of the first byte.
fn read_integer(rest: &mut &[u8], prefix_bits: u32) -> Option<usize> {
    let max = (1 << prefix_bits) - 1;
    let mut value = usize::from(*rest.split_off_first()?) & max;
    if value < max {
        return Some(value);
    }
    for shift in [0, 7, 14, 21] {
        let byte = *rest.split_off_first()?;
        value += usize::from(byte & 0x7f) << shift;
        if byte < 0x80 {
            return Some(value);
        }
    }
    None
}

fn read_string(rest: &mut &[u8]) -> Option<Vec<u8>> {
    let is_huffman = rest.first()? & HUFFMAN != 0;
    let length = read_integer(rest, 7)?;
    let bytes = rest.split_off(..length)?;
    if !is_huffman {
        return Some(bytes.to_vec());
    }
    let mut text = Vec::new();
    decode(bytes, &mut text, DecoderSpeed::FourBits).ok().map(|()| text)
}

/// An encoded name of this length. No letter has a shorter code than `a`, so no frame grows.
fn host_name(length: usize) -> Vec<u8> {
    let mut code = Vec::new();
    encode(&vec![b'a'; length], &mut code).expect("each byte has a code");
    let mut string = vec![HUFFMAN | code.len().min(0x7f) as u8];
    if let Some(mut left) = code.len().checked_sub(0x7f) {
        while left >= 0x80 {
            string.push(0x80 | left as u8);
            left >>= 7;
        }
        string.push(left as u8);
    }
    [string, code].concat()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_name_has_the_length_that_is_asked_for() {
        for length in (1..450).chain([30_000]) {
            let name = host_name(length);
            let mut rest = &name[..];
            assert_eq!((read_string(&mut rest), rest), (Some(vec![b'a'; length]), &[][..]));
        }
    }

    #[test]
    fn the_field_is_found_in_each_of_its_forms() {
        let mut code = Vec::new();
        encode(b"#initially=[a:1]", &mut code).expect("encode");
        let values = [[&[16], &b"#initially=[a:1]"[..]], [&[HUFFMAN | code.len() as u8], &code]];
        let names: [&[u8]; 4] = [b"\x41", b"\x01", b"\x11", b"\x40\x0a:authority"];
        for (name, value) in names.iter().flat_map(|name| values.map(|value| (name, value))) {
            // A size update, `:method: POST` and a path come first.
            let block =
                |value: &[u8]| [b"\x3f\xe1\x1f\x83\x44\x02/a", *name, value, b"\x86"].concat();
            let block_of_client = block(&value.concat());
            assert_eq!(replace_authority(&block_of_client), Some(block(&host_name(16))));
            let cut = &block_of_client[..block_of_client.len() - 2];
            assert_eq!(replace_authority(cut), None);
        }
    }

    #[test]
    fn no_code_makes_the_decoder_panic() {
        for code in 0..=u16::MAX {
            let [high, low] = code.to_be_bytes();
            for block in [&[0x41, 0x82, high, low][..], &[0x41, 0x85, 0xff, 0xff, 0xff, high, low]]
            {
                let replaced = replace_authority(block);
                assert!(replaced.is_none_or(|replaced| replaced.len() <= block.len()));
            }
        }
    }
}
