//! The requests whose passwords the host is [hashing](crate::auth::Hashing).

use api::noise::Entropy;
use api::session::Request;
use api::{Error, Result, limits};
use litemap::LiteMap;

use crate::auth::{AuthInfo, Hashing, PASSWORD_BYTES, parse_hash};
use crate::clients::caller::Caller;

/// A request whose password is to be replaced by its hash.
pub(crate) struct PasswordRequest {
    pub(crate) caller: Caller,
    pub(crate) request: Request,
    pub(crate) auth: AuthInfo,
}

/// The requests of this member's clients whose passwords are being hashed.
#[derive(Default)]
pub(crate) struct Passwords {
    last_id: u64,
    waiting: LiteMap<u64, PasswordRequest>,
}

impl Passwords {
    pub(crate) fn is_empty(&self) -> bool {
        self.waiting.is_empty()
    }

    /// Drops the changes of the callers for which `is_gone` holds. Logins stay, so that a stranger
    /// cannot exceed the limit on hashings by cancelling them.
    pub(crate) fn abandon(&mut self, is_gone: impl Fn(Caller) -> bool) {
        self.waiting.retain(|_, waiting| {
            !is_gone(waiting.caller) || matches!(waiting.request, Request::Authenticate(_))
        });
    }

    /// Begins to hash the password of a request. For a login it uses the cost and the salt of the
    /// stored hash.
    pub(crate) fn begin(
        &mut self,
        waiting: PasswordRequest,
        entropy: &Entropy,
        cost: u32,
    ) -> Result<Hashing> {
        if self.waiting.len() >= limits::PASSWORDS_IN_FLIGHT {
            return Err(Error::TooManyRequests);
        }
        let (password, stored) = match &waiting.request {
            Request::Authenticate(login) => (&login.password, Some(&login.hashed_password)),
            Request::UserAdd(add) => (&add.password, None),
            Request::UserChangePassword(change) => (&change.password, None),
            _ => return Err(Error::Invalid("kvorum: a request without a password".into())),
        };
        if password.len() > PASSWORD_BYTES && stored.is_none() {
            return Err(Error::PasswordTooLong);
        }
        let (cost, salt) = match stored {
            // A login fails if the user's password was removed: there is no hash to parse.
            Some(stored) => parse_hash(stored).ok_or(Error::AuthFailed)?,
            None => (cost, entropy.bytes().as_chunks().0[0]),
        };
        self.last_id += 1;
        let hashing = Hashing::new(self.last_id, password, salt, cost);
        self.waiting.insert(self.last_id, waiting);
        Ok(hashing)
    }

    /// Finishes a hashing. Returns its request, with an error if the password of a login is wrong.
    pub(crate) fn end(&mut self, hashing: &Hashing) -> Option<(PasswordRequest, Result<()>)> {
        let mut waiting = self.waiting.remove(&hashing.id)?;
        let hash = hashing.encode();
        let mut result = Ok(());
        match &mut waiting.request {
            Request::Authenticate(login) => {
                login.password.clear();
                if salt_and_hash(&hash) != salt_and_hash(&login.hashed_password) {
                    result = Err(Error::AuthFailed);
                }
            }
            Request::UserAdd(add) => {
                add.password.clear();
                add.hashed_password = hash;
            }
            Request::UserChangePassword(change) => {
                change.password.clear();
                change.hashed_password = hash;
            }
            _ => {}
        }
        Some((waiting, result))
    }
}

/// Strips the version and the cost from a hash, because programs differ in the version prefix.
fn salt_and_hash(hash: &str) -> Option<&str> {
    hash.rsplit('$').next()
}
