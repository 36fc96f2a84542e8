//! etcd's health checks and `/version`: `/health`, `/livez` and `/readyz`.
//!
//! None of these writes data, because any web site can make a browser request them.

use api::maintenance::{AlarmType, StatusRequest};
use api::session::{Request, Response};
use axum::Router;
use axum::extract::{Path, RawQuery, State};
use axum::response::{IntoResponse, Response as HttpResponse};
use axum::routing::{MethodRouter, get};
use http::header::{CONTENT_TYPE, X_CONTENT_TYPE_OPTIONS};
use http::{HeaderMap, StatusCode};
use recipes::health::{has_pair, read, status};
use serde_json::{Value, json};
use tonic::Extensions;
use tonic::metadata::MetadataMap;

use super::Services;
use super::caller::Caller;

/// All checks. The member is live if the first one passes, and ready if all do.
const CHECKS: [Check; 4] =
    [Check::SerializableRead, Check::DataCorruption, Check::LinearizableRead, Check::NonLearner];

#[derive(Clone, Copy)]
enum Check {
    SerializableRead,
    DataCorruption,
    LinearizableRead,
    NonLearner,
}

pub(super) fn router(services: Services) -> Router {
    let (live, ready) = (&CHECKS[..1], &CHECKS[..]);
    Router::new()
        .route("/health", get(health))
        .route("/version", get(version))
        .route("/debug/vars", get(vars))
        .route("/livez", get(move |services, query, headers| probe(live, services, query, headers)))
        .route(
            "/livez/{check}",
            get(move |name, services, query, headers| {
                by_name(live, name, services, query, headers)
            }),
        )
        .route(
            "/readyz",
            get(move |services, query, headers| probe(ready, services, query, headers)),
        )
        .route(
            "/readyz/{check}",
            get(move |name, services, query, headers| {
                by_name(ready, name, services, query, headers)
            }),
        )
        .with_state(services)
}

impl Services {
    /// The check of `/health`, for another path.
    pub(crate) fn health(&self) -> MethodRouter {
        get(health).with_state(self.clone())
    }
}

async fn by_name(
    checks: &'static [Check],
    Path(name): Path<String>,
    services: State<Services>,
    query: RawQuery,
    headers: HeaderMap,
) -> HttpResponse {
    match checks.iter().position(|check| check.name() == name) {
        Some(index) => probe(&checks[index..=index], services, query, headers).await,
        None => (StatusCode::NOT_FOUND, "404 page not found\n").into_response(),
    }
}

/// Answers a request for several checks, except for those in `?exclude=`. If all pass, they are
/// listed only with `?verbose`.
async fn probe(
    checks: &'static [Check],
    State(services): State<Services>,
    RawQuery(query): RawQuery,
    headers: HeaderMap,
) -> HttpResponse {
    let (member, query) = (services.http_caller(headers), query.unwrap_or_default());
    let (mut has_failed, mut report) = (false, String::new());
    for check in checks {
        let name = check.name();
        if has_pair(&query, "exclude", name) {
            continue;
        }
        let checked = match &member {
            Ok(member) => check.run(member).await,
            Err(status) => Err(status.message().into()),
        };
        match checked {
            Ok(()) => report += &format!("[+]{name} ok\n"),
            Err(why) => {
                has_failed = true;
                report += &format!("[-]{name} failed: {why}\n");
            }
        }
    }
    let verbose = query.split('&').any(|pair| pair.split('=').next() == Some("verbose"));
    let (status, text) = match has_failed {
        true => (StatusCode::SERVICE_UNAVAILABLE, report + "\n"),
        false if verbose => (StatusCode::OK, report + "ok\n"),
        false => (StatusCode::OK, "ok\n".into()),
    };
    (status, [(X_CONTENT_TYPE_OPTIONS, "nosniff")], text).into_response()
}

impl Check {
    fn name(self) -> &'static str {
        match self {
            Self::SerializableRead => "serializable_read",
            Self::DataCorruption => "data_corruption",
            Self::LinearizableRead => "linearizable_read",
            Self::NonLearner => "non_learner",
        }
    }

    /// Runs the check. An error has etcd's text.
    async fn run(self, member: &Caller) -> Result<(), String> {
        match self {
            Self::SerializableRead => read(member, true).await,
            Self::LinearizableRead => read(member, false).await,
            Self::DataCorruption => {
                let status = status(member).await?;
                let raised = status.has_alarm(AlarmType::Corrupt);
                if raised { Err("alarm activated: CORRUPT".into()) } else { Ok(()) }
            }
            Self::NonLearner => {
                let status = status(member).await?;
                if status.is_learner { Err("not supported for learner".into()) } else { Ok(()) }
            }
        }
    }
}

async fn health(
    State(services): State<Services>,
    RawQuery(query): RawQuery,
    headers: HeaderMap,
) -> HttpResponse {
    let checked = match services.http_caller(headers) {
        Ok(member) => recipes::health::health(&member, &query.unwrap_or_default()).await,
        Err(status) => Err(format!("RANGE ERROR:{}", status.message())),
    };
    match checked {
        Ok(()) => answer(StatusCode::OK, &json!({ "health": "true", "reason": "" })),
        Err(reason) => {
            answer(StatusCode::SERVICE_UNAVAILABLE, &json!({ "health": "false", "reason": reason }))
        }
    }
}

pub(crate) async fn version() -> HttpResponse {
    ([(CONTENT_TYPE, "application/json")], recipes::health::version()).into_response()
}

/// The part of etcd's `/debug/vars` that is not about Go's runtime. It is null if the caller may
/// not read the member's status, or if no member answers.
async fn vars(State(services): State<Services>, headers: HeaderMap) -> HttpResponse {
    let metadata = MetadataMap::from_headers(headers);
    let request = Request::Status(StatusRequest {});
    let raft = match services.call(&metadata, &Extensions::new(), request).await {
        Ok(Response::Status(status)) => {
            let (id, leader) = (status.header.member_id, status.leader);
            json!({
                "id": format!("{id:x}"),
                "term": status.raft_term,
                "commit": status.raft_index,
                "applied": status.raft_applied_index,
                "lead": format!("{leader:x}"),
                "raftState": if id == leader { "StateLeader" } else { "StateFollower" },
            })
        }
        _ => Value::Null,
    };
    answer(StatusCode::OK, &json!({ "raft.status": raft }))
}

fn answer(status: StatusCode, body: &Value) -> HttpResponse {
    (status, [(CONTENT_TYPE, "application/json")], body.to_string()).into_response()
}
