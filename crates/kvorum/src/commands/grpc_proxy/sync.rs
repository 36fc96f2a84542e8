//! `--endpoints-auto-sync-interval`: lets the proxy follow changes of the cluster's members.

use std::time::Duration;

use api::cluster::{Member, MemberListRequest};
use ctl::{Cluster as _, Target, methods};
use tokio::time::{sleep, timeout};

use crate::grpc_client::address::uses_tls;
use crate::grpc_client::members::Members;
use crate::log::USER_LOG;

/// How long to wait for the list of members, as in etcd's client.
const LIST_TIMEOUT: Duration = Duration::from_secs(5);

/// Adds the client URLs of the voting members to the endpoints of `target`, again and again.
pub(super) async fn sync_endpoints(members: Members, target: Target, interval: Duration) {
    let mut last = Ok(target.endpoints.clone());
    loop {
        sleep(interval).await;
        let synced = list(&members).await.map(|list| endpoints(&target, list));
        if synced == last {
            continue;
        }
        let applied = synced.clone().and_then(|endpoints| {
            let text = endpoints.iter().map(|url| ctl::without_login(url)).collect::<Vec<_>>();
            members.set_endpoints(&Target { endpoints, ..target.clone() }).map(|()| text.join(", "))
        });
        match applied {
            Ok(endpoints) => tracing::info!(target: USER_LOG, "the endpoints are {endpoints}"),
            Err(why) => tracing::warn!("the endpoints stay as they are: {why}"),
        }
        last = synced;
    }
}

async fn list(members: &Members) -> Result<Vec<Member>, String> {
    let request = MemberListRequest { linearizable: true };
    match timeout(LIST_TIMEOUT, members.call::<methods::MemberList>(request)).await {
        Ok(Ok(list)) => Ok(list.members),
        Ok(Err(error)) => Err(format!("the members cannot be listed: {error}")),
        Err(_) => Err("no member has listed the members in time".into()),
    }
}

/// The configured endpoints, and then the URLs of the voting members. The configured ones stay,
/// because members may advertise URLs that the proxy cannot reach. If one of them has TLS, no URL
/// without TLS is added.
fn endpoints(target: &Target, members: Vec<Member>) -> Vec<String> {
    let has_tls = |url: &String| ["https", "unixs"].contains(&&*ctl::endpoint_scheme(url));
    let needs_tls = uses_tls(target) || target.endpoints.iter().any(has_tls);
    let bare = |url: &str| url.trim_start_matches("http://").trim_end_matches('/').to_owned();
    let voters = members.into_iter().filter(|member| !member.is_learner);
    let mut endpoints = target.endpoints.clone();
    for url in voters.flat_map(|member| member.client_urls) {
        let is_known = endpoints.iter().any(|known| bare(known) == bare(&url));
        if !is_known && (has_tls(&url) || !needs_tls) {
            endpoints.push(url);
        }
    }
    endpoints
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_new_voters_are_added_and_tls_is_not_given_up() {
        let member = |url: &str, is_learner| Member {
            client_urls: vec![url.into()],
            is_learner,
            ..Member::default()
        };
        let members = vec![
            member("http://a:1", false),
            member("http://b:1", false),
            member("https://c:1", false),
            member("https://d:1", true),
        ];
        let synced = |configured: &str, tls| {
            let target = Target { endpoints: vec![configured.into()], tls, ..Target::default() };
            endpoints(&target, members.clone())
        };
        assert_eq!(synced("a:1", false), ["a:1", "http://b:1", "https://c:1"]);
        assert_eq!(synced("HTTPS://x:1", false), ["HTTPS://x:1", "https://c:1"]);
        assert_eq!(synced("x:1", true), ["x:1", "https://c:1"]);
    }
}
