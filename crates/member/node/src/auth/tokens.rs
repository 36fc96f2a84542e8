//! Tokens of users who have logged in.

use std::collections::BTreeMap;

use api::Result;
use api::noise::Entropy;

use super::AuthInfo;
use crate::clock::Time;

/// Creates and verifies tokens that contain their user, such as JWTs. The host implements this,
/// because they expire by the wall clock, which a node cannot read.
pub trait SignedTokens: Send + Sync {
    /// Signs a token for a user who has logged in at this auth revision.
    ///
    /// # Errors
    /// Fails if this member can only verify tokens.
    fn sign(&self, user: &str, revision: u64) -> Result<String>;

    /// Verifies a token, and returns its user and auth revision; `None` if invalid or expired.
    fn read(&self, token: &str) -> Option<(String, u64)>;
}

/// The random prefix of a token: 16 letters, as in etcd.
pub(crate) fn token_prefix(entropy: &Entropy) -> String {
    let letter = |pair: &[u8; 2]| {
        let number = u16::from_le_bytes(*pair) % 52;
        char::from(if number < 26 { b'a' } else { b'A' - 26 } + number as u8)
    };
    entropy.bytes().as_chunks().0.iter().map(letter).collect()
}

/// etcd's "simple" tokens: random strings that each member maps to their users. Also knows which
/// signed token has made the latest changes of users and roles.
#[derive(Default)]
pub(crate) struct Tokens {
    by_token: BTreeMap<String, Token>,
    /// The number of tokens at which the expired ones are next removed.
    sweeps_at: usize,
    /// Logins up to this log index create no token, because they predate the restart.
    ignored_up_to: u64,
    /// The login that has made all changes of users and roles since it began, and the auth revision
    /// after them.
    sole_author: Option<(AuthInfo, u64)>,
}

struct Token {
    user: String,
    /// The time at which the token expires, unless it is used before.
    expires_at: Time,
}

impl Tokens {
    /// Ignores the logins up to this log index, which are replayed after a restart.
    pub(crate) fn ignore_up_to(&mut self, last_index: u64) {
        self.ignored_up_to = last_index;
    }

    /// Adds the token of the login at log index `index`. It expires after `ttl_ms` without use.
    pub(crate) fn add(
        &mut self,
        index: u64,
        token: String,
        user: &str,
        (now, ttl_ms): (Time, u64),
    ) {
        // A sweep visits all tokens, so it waits until their number has doubled.
        if self.by_token.len() >= self.sweeps_at {
            self.by_token.retain(|_, token| token.expires_at > now);
            self.sweeps_at = 2 * self.by_token.len();
        }
        if index > self.ignored_up_to {
            self.by_token.insert(token, Token { user: user.to_owned(), expires_at: now + ttl_ms });
        }
    }

    /// Looks up the user of a token, and extends the token's life to `ttl_ms` from now.
    pub(crate) fn user(&mut self, token: &str, now: Time, ttl_ms: u64) -> Option<&str> {
        let token = self.by_token.get_mut(token).filter(|token| token.expires_at > now)?;
        token.expires_at = now + ttl_ms;
        Some(&token.user)
    }

    /// Whether a signed token with this user and auth revision is still good at auth revision
    /// `current`. Every change of users or roles ends it, unless the token itself has made the
    /// change: a script can set up users and roles with one login.
    pub(crate) fn is_current(&self, auth: &AuthInfo, current: u64) -> bool {
        auth.revision == current
            || self.sole_author.as_ref().is_some_and(|(by, after)| by == auth && *after == current)
    }

    /// Records a change of users or roles, which has raised the auth revision from `before` to
    /// `after`. `author` is `None` if the change ends its author's own login.
    pub(crate) fn record_change(&mut self, author: Option<&AuthInfo>, before: u64, after: u64) {
        let author = author.filter(|author| self.is_current(author, before));
        self.sole_author = author.map(|author| (author.clone(), after));
    }

    /// Removes the tokens of a user, who has to log in again.
    pub(crate) fn forget(&mut self, user: &str) {
        self.by_token.retain(|_, token| token.user != user);
    }

    pub(crate) fn clear(&mut self) {
        self.by_token.clear();
        self.sole_author = None;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_token_is_valid_while_it_is_used() {
        let mut tokens = Tokens::default();
        tokens.add(1, "t".into(), "ann", (Time::at(0), 10));
        assert_eq!(tokens.user("t", Time::at(9), 10), Some("ann"));
        assert_eq!(tokens.user("t", Time::at(18), 10), Some("ann"));
        assert_eq!(tokens.user("t", Time::at(28), 10), None);
        tokens.add(2, "u".into(), "bob", (Time::at(28), 10));
        assert_eq!(tokens.by_token.len(), 1, "the invalid token is removed");
        tokens.forget("bob");
        assert_eq!(tokens.user("u", Time::at(28), 10), None);
    }

    #[test]
    fn expired_tokens_are_removed_in_few_sweeps() {
        const LIVE: u64 = 1000;
        let mut tokens = Tokens::default();
        let mut visited = 0;
        for index in 1..=10 * LIVE {
            let before = (tokens.by_token.len(), tokens.sweeps_at);
            tokens.add(index, index.to_string(), "ann", (Time::at(index), LIVE));
            let has_swept = tokens.by_token.len() <= before.0 || tokens.sweeps_at != before.1;
            visited += if has_swept { before.0 as u64 } else { 0 };
            assert!(tokens.by_token.len() as u64 <= 2 * LIVE);
        }
        assert!(visited <= 30 * LIVE, "{visited}");
    }

    #[test]
    fn a_login_of_an_earlier_boot_gives_no_token() {
        let mut tokens = Tokens::default();
        tokens.ignore_up_to(7);
        tokens.add(7, "t".into(), "ann", (Time::at(0), 10));
        tokens.add(8, "u".into(), "ann", (Time::at(0), 10));
        assert_eq!(tokens.user("t", Time::at(1), 10), None);
        assert_eq!(tokens.user("u", Time::at(1), 10), Some("ann"));
    }

    #[test]
    fn only_its_own_changes_leave_a_signed_token_current() {
        let login = |user: &str, revision| AuthInfo { user: user.into(), revision, member: false };
        let root = login("root", 5);
        let other = login("admin", 5);
        let mut tokens = Tokens::default();
        assert_eq!(
            [4, 5, 6].map(|current| tokens.is_current(&root, current)),
            [false, true, false]
        );
        tokens.record_change(Some(&root), 5, 6);
        tokens.record_change(Some(&root), 6, 7);
        assert!(tokens.is_current(&root, 7) && !tokens.is_current(&root, 8));
        assert!(!tokens.is_current(&other, 7) && !tokens.is_current(&login("root", 4), 7));
        tokens.record_change(Some(&other), 7, 8);
        tokens.record_change(Some(&root), 8, 9);
        assert!(!tokens.is_current(&root, 9) && !tokens.is_current(&other, 9));
    }

    #[test]
    fn tokens_consist_of_letters_and_differ() {
        let entropy = Entropy::seeded(7);
        let one = token_prefix(&entropy);
        let other = token_prefix(&entropy);
        assert!(one.len() == 16 && one.bytes().all(|byte| byte.is_ascii_alphabetic()), "{one}");
        assert_ne!(one, other);
        assert_ne!(token_prefix(&Entropy::seeded(8)), one);
    }
}
