//! Tokens of users who have logged in.

use std::collections::BTreeMap;

use api::cluster::Invitation;
use api::{Bytes, Result};
use sha2::{Digest, Sha256};

use super::passwords::SALT_BYTES;

/// Creates and verifies tokens that contain their user, such as JWTs. They expire at a date, which
/// a node does not know, so the host implements this.
pub trait SignedTokens: Send + Sync {
    /// Makes a token for this user, who has logged in at this revision of users and roles.
    ///
    /// # Errors
    /// If this member can only read tokens.
    fn sign(&self, user: &str, revision: u64) -> Result<String>;

    /// Reads the user and the revision from a token; `None` if it is invalid or has expired.
    fn read(&self, token: &str) -> Option<(String, u64)>;
}

/// The source of secret random values: tokens, keys, and the salt of passwords.
#[derive(Clone)]
pub(crate) struct Secret {
    seed: u128,
    count: u64,
}

impl Secret {
    /// Begins with a random number that the host keeps secret.
    pub(crate) fn new(seed: u128) -> Self {
        Self { seed, count: 0 }
    }

    fn next(&mut self) -> [u8; 32] {
        self.count += 1;
        let mut hash = Sha256::new();
        hash.update(self.seed.to_le_bytes());
        hash.update(self.count.to_le_bytes());
        hash.finalize().into()
    }

    pub(super) fn salt(&mut self) -> [u8; SALT_BYTES] {
        let mut salt = [0; SALT_BYTES];
        salt.copy_from_slice(&self.next()[..SALT_BYTES]);
        salt
    }

    /// A new key for an invitation.
    pub(crate) fn invitation(&mut self) -> Bytes {
        Bytes::copy_from_slice(&self.next()[..Invitation::KEY_BYTES])
    }

    /// The random letters with which a token begins, as many as in etcd.
    pub(crate) fn letters(&mut self) -> String {
        let pairs = self.next();
        let letter = |pair: &[u8; 2]| {
            let number = u16::from_le_bytes(*pair) % 52;
            char::from(if number < 26 { b'a' } else { b'A' - 26 } + number as u8)
        };
        pairs.as_chunks().0.iter().map(letter).collect()
    }
}

/// The simple tokens that this member knows, with their users.
#[derive(Default)]
pub(crate) struct Tokens {
    known: BTreeMap<String, Token>,
    /// The last entry of the log whose login creates no token, because it belongs to an earlier
    /// run.
    void: u64,
}

struct Token {
    user: String,
    /// The time at which the token expires, unless it is used before.
    until: u64,
}

impl Tokens {
    /// Ignores the logins up to this entry of the log, which are applied again after a restart.
    pub(crate) fn void(&mut self, last: u64) {
        self.void = last;
    }

    /// Adds the token of a user who has logged in by this entry of the log.
    pub(crate) fn add(&mut self, index: u64, token: String, user: &str, (now, millis): (u64, u64)) {
        self.known.retain(|_, token| token.until > now);
        if index > self.void {
            self.known.insert(token, Token { user: user.to_owned(), until: now + millis });
        }
    }

    /// The user of a token, which stays valid for another `millis` milliseconds.
    pub(crate) fn user(&mut self, token: &str, now: u64, millis: u64) -> Option<&str> {
        let token = self.known.get_mut(token).filter(|token| token.until > now)?;
        token.until = now + millis;
        Some(&token.user)
    }

    /// Removes the tokens of a user, who has to log in again.
    pub(crate) fn forget(&mut self, user: &str) {
        self.known.retain(|_, token| token.user != user);
    }

    /// Removes all tokens.
    pub(crate) fn clear(&mut self) {
        self.known.clear();
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_token_is_valid_while_it_is_used() {
        let mut tokens = Tokens::default();
        tokens.add(1, "t".into(), "ann", (0, 10));
        assert_eq!(tokens.user("t", 9, 10), Some("ann"));
        assert_eq!(tokens.user("t", 18, 10), Some("ann"));
        assert_eq!(tokens.user("t", 28, 10), None);
        tokens.add(2, "u".into(), "bob", (28, 10));
        assert_eq!(tokens.known.len(), 1, "the invalid token is removed");
        tokens.forget("bob");
        assert_eq!(tokens.user("u", 28, 10), None);
    }

    #[test]
    fn a_login_of_an_earlier_run_gives_no_token() {
        let mut tokens = Tokens::default();
        tokens.void(7);
        tokens.add(7, "t".into(), "ann", (0, 10));
        tokens.add(8, "u".into(), "ann", (0, 10));
        assert_eq!(tokens.user("t", 1, 10), None);
        assert_eq!(tokens.user("u", 1, 10), Some("ann"));
    }

    #[test]
    fn tokens_consist_of_letters_and_differ() {
        let mut secret = Secret::new(7);
        let (one, other) = (secret.letters(), secret.letters());
        assert!(one.len() == 16 && one.bytes().all(|byte| byte.is_ascii_alphabetic()), "{one}");
        assert_ne!(one, other);
        assert_ne!(Secret::new(8).letters(), one);
    }
}
