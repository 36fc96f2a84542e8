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
use http::{HeaderName, HeaderValue, StatusCode};
use serde::{Deserialize, Serialize};

use super::host::NodeHandle;
use crate::calls::task::CallOptions;
use crate::services;

/// The header in which etcd's answers name the cluster.
const CLUSTER_ID: HeaderName = HeaderName::from_static("x-etcd-cluster-id");

/// The header with the names by which the members know each other, once for each. Clients may see
/// other names.
pub(super) const PEER_NAMES: HeaderName = HeaderName::from_static("x-kvorum-peer-name");

pub(crate) fn router(node: NodeHandle) -> Router {
    let members = get(members).with_state(node);
    Router::new().route("/version", get(services::version)).route("/members", members)
}

/// A member as etcd's `/members` encodes it. The JSON gateway uses a different format.
#[derive(Default, Serialize, Deserialize)]
#[serde(default)]
pub(super) struct MemberJson {
    pub(super) id: u64,
    #[serde(rename = "peerURLs")]
    pub(super) peer_urls: Vec<String>,
    #[serde(rename = "isLearner", skip_serializing_if = "is_false")]
    is_learner: bool,
    #[serde(skip_serializing_if = "String::is_empty")]
    pub(super) name: String,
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
async fn members(State(node): State<NodeHandle>) -> HttpResponse {
    let request = Request::MemberList(MemberListRequest { linearizable: false });
    let list = match node.task.call(request, CallOptions::internal()).await {
        Ok(Response::MemberList(list)) => list,
        Ok(_) => return StatusCode::INTERNAL_SERVER_ERROR.into_response(),
        Err(error) => return unavailable(&error),
    };
    let cluster = format!("{:x}", list.header.cluster_id);
    let members: Vec<MemberJson> = list.members.into_iter().map(MemberJson::from).collect();
    match serde_json::to_string(&members) {
        Ok(json) => {
            let headers = [(CONTENT_TYPE, "application/json".into()), (CLUSTER_ID, cluster)];
            let mut response = (headers, json + "\n").into_response();
            for report in node.report().borrow().iter() {
                let names = report.peers.iter().map(|peer| &peer.name).chain([&report.name]);
                for name in names.filter_map(|name| HeaderValue::from_bytes(name.as_bytes()).ok()) {
                    response.headers_mut().append(PEER_NAMES, name);
                }
            }
            response
        }
        Err(error) => (StatusCode::INTERNAL_SERVER_ERROR, error.to_string()).into_response(),
    }
}

fn unavailable(error: &Error) -> HttpResponse {
    (StatusCode::SERVICE_UNAVAILABLE, format!("{}\n", error.text())).into_response()
}
