//! The operator's login while the followed cluster is down.
//!
//! That cluster checks all logins. Without it, nobody could see the replica's status, save its data
//! or make it a cluster. So the replica then accepts the name and password of its own user. The
//! token allows only requests about the replica itself, and only until the cluster is back.

use std::sync::{Arc, OnceLock};

use api::auth::{AuthenticateRequest, AuthenticateResponse};
use api::session::Response;
use api::{Error, Result};

use super::source::Source;
use super::status::Status;
use crate::runtime::random;

/// The login of the replica's own user.
pub(super) struct Operator {
    source: Arc<Source>,
    status: Arc<Status>,
    /// A random token, made at the first login.
    token: OnceLock<String>,
}

impl Operator {
    pub(super) fn new(source: Arc<Source>, status: Arc<Status>) -> Self {
        Self { source, status, token: OnceLock::new() }
    }

    /// Answers a login of the replica's own user once the followed cluster is down. Never answers
    /// any other login.
    pub(super) async fn log_in(&self, login: &AuthenticateRequest) -> Result<Response> {
        let is_own = self.source.login.as_ref().is_some_and(|own| {
            own.name == login.name && is_same_secret(&own.password, &login.password)
        });
        if !is_own {
            return std::future::pending().await;
        }
        self.status.until_source_is_down().await;
        let bytes = random().map_err(|error| Error::Unavailable(format!("kvorum: {error}")))?;
        let token = self.token.get_or_init(|| format!("{:032x}", u128::from_le_bytes(bytes)));
        Ok(AuthenticateResponse { token: token.clone(), ..<_>::default() }.into())
    }

    pub(super) fn accepts(&self, token: &str) -> bool {
        let is_known = self.token.get().is_some_and(|own| is_same_secret(own, token));
        is_known && self.status.is_source_down()
    }

    /// The error for all other users.
    pub(super) fn refusal(&self) -> Error {
        Error::Unavailable(format!(
            "{}. Until it does, only the user of KVORUM_FOLLOW_USER can manage this replica",
            self.source.no_answer().text()
        ))
    }
}

/// Compares two secrets in a time that does not depend on where they differ.
fn is_same_secret(one: &str, other: &str) -> bool {
    let difference = one.bytes().zip(other.bytes()).fold(0, |all, (a, b)| all | (a ^ b));
    one.len() == other.len() && std::hint::black_box(difference) == 0
}
