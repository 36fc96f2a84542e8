//! Authentication and permissions.
//!
//! ```text
//!  name, password ──► passwords: bcrypt, in the host ──► Authenticate in the log ──► tokens
//!
//!  request, token ──► tokens: the user ──► access: allowed ──► proposed, with its user
//!                                            │ refused        └─► access, when it is applied
//!                                            ▼
//!                    checked again once this member has caught up with the leader
//! ```
//!
//! Users and roles are replicated. A login is a log entry: each member that applies it accepts the
//! token, until the token has been idle for its TTL. Signed tokens contain their user, so members
//! store nothing for them.

mod access;
mod grants;
mod passwords;
#[cfg(test)]
mod tests;
mod tokens;
mod users;

pub(crate) use access::{Access, AuthInfo, LeaseKeys};
pub use passwords::Hashing;
pub(crate) use passwords::{PASSWORD_BYTES, has_password, parse_hash};
pub use tokens::SignedTokens;
pub(crate) use tokens::{Tokens, token_prefix};
pub(crate) use users::Users;
