//! The operator's login while the followed cluster is down.
//!
//! That cluster checks all logins. Without it, nobody could see the replica's status, save its data
//! or make it a cluster. So the replica then accepts the name and password of its own user. The
//! token allows only requests about the replica itself, and only until the cluster is back.

use std::sync::OnceLock;

use api::auth::{AuthenticateRequest, AuthenticateResponse};
use api::session::Response;
use api::{Error, Result};

use super::replica::Replica;
use crate::runtime::random;

/// A random token, made at the first login.
pub(super) type OperatorToken = OnceLock<String>;

impl Replica {
    /// Answers a login of the replica's own user once the followed cluster is down. Never answers
    /// any other login.
    pub(super) async fn log_in_operator(&self, login: &AuthenticateRequest) -> Result<Response> {
        let is_own = self.source.login.as_ref().is_some_and(|own| {
            own.name == login.name && is_same_secret(&own.password, &login.password)
        });
        if !is_own {
            return std::future::pending().await;
        }
        self.until_source_is_down().await;
        let bytes = random().map_err(|error| Error::Unavailable(format!("kvorum: {error}")))?;
        let token =
            self.operator_token.get_or_init(|| format!("{:032x}", u128::from_le_bytes(bytes)));
        Ok(AuthenticateResponse { token: token.clone(), ..<_>::default() }.into())
    }

    pub(super) fn is_operator(&self, token: &str) -> bool {
        let is_known = self.operator_token.get().is_some_and(|own| is_same_secret(own, token));
        is_known && self.is_source_down()
    }

    pub(super) fn only_for_operator(&self) -> Error {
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
