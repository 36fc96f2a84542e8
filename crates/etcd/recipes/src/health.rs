//! Health checks of a member, for etcd's `/health`, `/livez` and `/readyz`, and the answer of
//! `/version`.

use api::kv::RangeRequest;
use api::maintenance::{AlarmType, StatusRequest, StatusResponse};
use api::session::{Credentials, Request, Response};
use api::{ETCD_CLUSTER_VERSION, ETCD_VERSION, Error};

use crate::{Member, mismatch};

const UNSEEN_ALARMS: &str = "kvorum: the member shows its alarms only after a login, because it \
    runs etcd or an earlier release. Send a token, or check the member itself";

/// A member whose health can be checked.
pub trait Probed: Member {
    /// A handle to this member, for calls with other credentials.
    #[must_use]
    fn with_credentials(&self, credentials: Credentials) -> Self;
}

/// The JSON response of `/version`: the etcd versions whose API Kvorum implements. The fields are
/// in etcd's order, because some scripts match the text instead of parsing it.
#[must_use]
pub fn version() -> String {
    let cluster = ETCD_CLUSTER_VERSION;
    format!(
        "{{\"etcdserver\":\"{ETCD_VERSION}\",\"etcdcluster\":\"{cluster}\",\
         \"storage\":\"{cluster}\"}}"
    )
}

/// Checks whether a member is healthy, for `/health`.
///
/// A member is healthy if it has no alarm, knows a leader and answers a linearizable read. With
/// `serializable=true` in the query, a serializable read is enough and no leader is needed, so a
/// liveness probe does not restart a member because others are down. `exclude=NOSPACE` ignores that
/// alarm.
///
/// # Errors
/// Fails with etcd's text for the problem if the member is unhealthy.
pub async fn health(member: &impl Probed, query: &str) -> Result<(), String> {
    let is_serializable = has_pair(query, "serializable", "true");
    let failed = |error| format!("RANGE ERROR:{error}");
    // Take the alarms from the status. Listing them would need a raft proposal, as in etcd.
    let status = status(member).await.map_err(failed)?;
    for alarm in [AlarmType::NoSpace, AlarmType::Corrupt] {
        let name = alarm.name();
        if !has_pair(query, "exclude", name) && status.has_alarm(alarm) {
            return Err(format!("ALARM {name}"));
        }
    }
    if !is_serializable && status.leader == 0 {
        return Err("RAFT NO LEADER".into());
    }
    read(member, is_serializable).await.map_err(failed)
}

/// The member's status, as far as health checks need it.
///
/// # Errors
/// Fails if the member does not return its status.
pub async fn status(member: &impl Probed) -> Result<StatusResponse, String> {
    match probe(member, || Request::Status(StatusRequest {})).await {
        Ok(Response::Status(status)) => Ok(status),
        Ok(_) => Err(mismatch().text().into()),
        Err(error) if is_auth_error(&error) => Err(UNSEEN_ALARMS.into()),
        Err(error) => Err(error.text().into()),
    }
}

/// Reads the key that etcd's health check reads.
///
/// # Errors
/// Fails if the read fails for a reason other than authentication.
pub async fn read(member: &impl Probed, serializable: bool) -> Result<(), String> {
    let range = || RangeRequest { key: "health".into(), limit: 1, serializable, ..<_>::default() };
    let read = || Request::Range(range());
    // A member refuses the caller only after a majority has confirmed that its users are current.
    match if serializable { probe(member, read).await } else { member.call(read()).await } {
        Err(error) if !is_auth_error(&error) => Err(error.text().into()),
        _ => Ok(()),
    }
}

/// Calls as a health check, or else as the caller: etcd and earlier releases know no such token.
async fn probe(member: &impl Probed, request: impl Fn() -> Request) -> api::Result<Response> {
    match member.with_credentials(Credentials::probe()).call(request()).await {
        Err(Error::InvalidAuthToken) => member.call(request()).await,
        result => result,
    }
}

/// Whether the query of a URL contains this pair.
#[must_use]
pub fn has_pair(query: &str, name: &str, value: &str) -> bool {
    query.split('&').any(|pair| pair.split_once('=') == Some((name, value)))
}

/// Whether a call was refused for a missing login or permission, which is no sign of ill health.
fn is_auth_error(error: &Error) -> bool {
    matches!(error, Error::UserEmpty | Error::PermissionDenied)
}
