//! The plain HTTP routes of the peer port. etcd serves them for its own members, and tools use them
//! to discover the client URLs.

use api::Error;
use api::cluster::{Member, MemberListRequest};
use api::session::{Request, Response};
use axum::Router;
use axum::extract::State;
use axum::response::{IntoResponse, Response as HttpResponse};
use axum::routing::get;
use http::header::CONTENT_TYPE;
use http::{HeaderName, StatusCode};
use serde::Serialize;

use crate::calls::task::{CallOptions, TaskHandle};
use crate::services;

/// The header in which etcd's answers name the cluster.
const CLUSTER_ID: HeaderName = HeaderName::from_static("x-etcd-cluster-id");

pub(crate) fn router(task: TaskHandle) -> Router {
    let members = get(members).with_state(task);
    Router::new().route("/version", get(services::version)).route("/members", members)
}

/// A member as etcd's `/members` encodes it. The JSON gateway uses a different format.
#[derive(Serialize)]
struct MemberJson {
    id: u64,
    #[serde(rename = "peerURLs")]
    peer_urls: Vec<String>,
    #[serde(rename = "isLearner", skip_serializing_if = "is_false")]
    is_learner: bool,
    #[serde(skip_serializing_if = "String::is_empty")]
    name: String,
    #[serde(rename = "clientURLs", skip_serializing_if = "Vec::is_empty")]
    client_urls: Vec<String>,
}

#[expect(clippy::trivially_copy_pass_by_ref, reason = "serde passes a reference")]
fn is_false(value: &bool) -> bool {
    !value
}

impl From<Member> for MemberJson {
    fn from(member: Member) -> Self {
        let Member { id, name, peer_urls, client_urls, is_learner, .. } = member;
        Self { id, peer_urls, is_learner, name, client_urls }
    }
}

/// Lists the members from the local state, without consulting the leader.
async fn members(State(task): State<TaskHandle>) -> HttpResponse {
    let request = Request::MemberList(MemberListRequest { linearizable: false });
    let list = match task.call(request, CallOptions::internal()).await {
        Ok(Response::MemberList(list)) => list,
        Ok(_) => return StatusCode::INTERNAL_SERVER_ERROR.into_response(),
        Err(error) => return unavailable(&error),
    };
    let cluster = format!("{:x}", list.header.cluster_id);
    let members: Vec<MemberJson> = list.members.into_iter().map(MemberJson::from).collect();
    match serde_json::to_string(&members) {
        Ok(json) => {
            let headers = [(CONTENT_TYPE, "application/json".into()), (CLUSTER_ID, cluster)];
            (headers, json + "\n").into_response()
        }
        Err(error) => (StatusCode::INTERNAL_SERVER_ERROR, error.to_string()).into_response(),
    }
}

fn unavailable(error: &Error) -> HttpResponse {
    (StatusCode::SERVICE_UNAVAILABLE, format!("{}\n", error.text())).into_response()
}
