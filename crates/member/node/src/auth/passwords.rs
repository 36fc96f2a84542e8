//! Hashes passwords with bcrypt, as etcd does. This takes about a tenth of a second, so the host
//! does it in steps, without blocking the node.
//!
//! ```text
//!  UserAdd, UserChangePassword, Authenticate ──► Output::Hash(Hashing) ──► step, step, … ──┐
//!        the hash goes to the log, the password does not ◄── Input::Hashed ◄───────────────┘
//! ```

use std::fmt;
use std::ops::RangeInclusive;

use api::session::Request;
use base64::Engine;
use base64::alphabet::BCRYPT;
use base64::engine::general_purpose::{GeneralPurpose, NO_PAD};
use blowfish::Blowfish;

const BASE64: GeneralPurpose = GeneralPurpose::new(&BCRYPT, NO_PAD);

/// The costs that bcrypt allows. Each increment doubles the hashing time.
pub(crate) const COSTS: RangeInclusive<u32> = 4..=31;

/// The number of bytes of a password that bcrypt uses.
pub(crate) const PASSWORD_BYTES: usize = 72;
const SALT_BYTES: usize = 16;
/// The number of bytes in a bcrypt hash: the last of 24 is left out.
const HASH_BYTES: usize = 23;
/// The fixed plaintext that bcrypt encrypts.
const PLAINTEXT: &[u8; 24] = b"OrpheanBeholderScryDoubt";
/// The number of times that bcrypt encrypts the plaintext.
const ENCRYPTIONS: usize = 64;

/// A password hash that is being computed.
#[derive(Clone)]
pub struct Hashing {
    pub(crate) id: u64,
    cipher: Box<Blowfish>,
    /// The password and a zero byte.
    key: Vec<u8>,
    salt: [u8; SALT_BYTES],
    cost: u32,
    rounds_left: u64,
}

impl Hashing {
    pub(crate) fn new(id: u64, password: &str, salt: [u8; SALT_BYTES], cost: u32) -> Self {
        let mut key = password.as_bytes().to_vec();
        key.push(0);
        key.truncate(PASSWORD_BYTES);
        let mut cipher = Box::new(Blowfish::bc_init_state());
        cipher.salted_expand_key(&salt, &key);
        Self { id, cipher, key, salt, cost, rounds_left: 1 << cost }
    }

    /// Hashes a password in one blocking call.
    pub(crate) fn hash_blocking(password: &str, salt: [u8; SALT_BYTES], cost: u32) -> String {
        let mut hashing = Self::new(0, password, salt, cost);
        while !hashing.step(u64::MAX) {}
        hashing.encode()
    }

    /// Runs up to `rounds` rounds. A round takes about 50 µs, and the default cost needs about a
    /// thousand. Returns true when finished; the host then passes the hashing back to the node.
    pub fn step(&mut self, rounds: u64) -> bool {
        let rounds = self.rounds_left.min(rounds.max(1));
        for _ in 0..rounds {
            self.cipher.bc_expand_key(&self.key);
            self.cipher.bc_expand_key(&self.salt);
        }
        self.rounds_left -= rounds;
        self.rounds_left == 0
    }

    /// The hash as it is stored: `$2a$COST$`, salt and hash.
    pub(crate) fn encode(&self) -> String {
        let words = PLAINTEXT.as_chunks::<4>().0.iter().map(|word| u32::from_be_bytes(*word));
        let mut words: Vec<u32> = words.collect();
        for pair in words.as_chunks_mut::<2>().0 {
            for _ in 0..ENCRYPTIONS {
                *pair = self.cipher.bc_encrypt(*pair);
            }
        }
        let hash: Vec<u8> = words.iter().flat_map(|word| word.to_be_bytes()).collect();
        let salt = BASE64.encode(self.salt);
        let hash = BASE64.encode(&hash[..HASH_BYTES]);
        format!("$2a${:02}${salt}{hash}", self.cost)
    }
}

/// Does not show the password.
impl fmt::Debug for Hashing {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Hashing({}, {} rounds left)", self.id, self.rounds_left)
    }
}

/// Parses the cost and the salt of a stored hash. Accepts any bcrypt version prefix, because
/// implementations differ (`$2a$`, `$2b$`, `$2y$`).
pub(crate) fn parse_hash(hash: &str) -> Option<(u32, [u8; SALT_BYTES])> {
    let mut parts = hash.strip_prefix("$2")?.splitn(3, '$');
    let (_, cost, rest) = (parts.next()?, parts.next()?, parts.next()?);
    let salt = BASE64.decode(rest.get(..22)?).ok()?;
    let cost = cost.parse().ok().filter(|cost| COSTS.contains(cost))?;
    Some((cost, salt.try_into().ok()?))
}

/// Whether a change contains a password that has to be hashed.
pub(crate) fn has_password(request: &Request) -> bool {
    match request {
        Request::UserAdd(add) => !add.options.is_some_and(|options| options.no_password),
        // An empty password is not hashed: it removes the user's password.
        Request::UserChangePassword(change) => !change.password.is_empty(),
        _ => false,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn hash(password: &str, template: &str) -> String {
        let (cost, salt) = parse_hash(template).expect("parse the hash");
        let mut hashing = Hashing::new(1, password, salt, cost);
        while !hashing.step(7) {}
        hashing.encode()
    }

    /// The expected hashes are published bcrypt test vectors.
    #[test]
    fn hashes_equal_published_ones() {
        for (password, stored) in [
            ("", "$2a$06$DCq7YPn5Rq63x1Lad4cll.TV4S6ytwfsfvkgY8jIucDrjc8deX1s."),
            ("a", "$2a$06$m0CrhHm10qJ3lXRY.5zDGO3rS2KdeeWLuGmsfGlMfOxih58VYVfxe"),
            ("abc", "$2a$06$If6bvum7DFjUnE9p2uDeDu0YHzrHM6tf.iqN8.yx.jNN1ILEf7h0i"),
            (
                "abcdefghijklmnopqrstuvwxyz",
                "$2a$06$.rCVZVOThsIa97pEDOxvGuRRgzG64bvtJ0938xuqzv18d3ZpQhstC",
            ),
        ] {
            assert_eq!(hash(password, stored), stored);
        }
    }

    #[test]
    fn invalid_hashes_are_refused() {
        for text in ["", "$2a$", "$2a$10$short", "$2a$32$DCq7YPn5Rq63x1Lad4cll.TV4S6ytwfsfv"] {
            assert_eq!(parse_hash(text), None, "{text}");
        }
    }
}
