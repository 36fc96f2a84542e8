//! Looks up how a cluster lists a member that was added to it, before that member's first start.
//!
//! The leader admits a newcomer whose peer URLs are exactly those of `member add`, while etcd
//! resolves their host names. So the newcomer takes over the cluster's spelling. It also takes
//! another name among its peers if they still know a renamed member by its own.

use std::time::Duration;

use axum::body::{Body, to_bytes};
use futures_util::StreamExt as _;
use futures_util::stream::FuturesUnordered;
use http::Request;
use http::header::HOST;
use hyper_util::rt::TokioIo;
use tokio::task::spawn_blocking;
use tokio::time::timeout;

use super::flags::{Settings, has_url};
use super::peer_http::{MemberJson, PEER_NAMES};
use crate::grpc_client::http1;
use crate::transport::tls::{self, Tls};
use crate::transport::url::ListenUrl;

/// How long the lookup may take. Without an answer the member joins with its settings as they are.
const TIMEOUT: Duration = Duration::from_secs(3);
const MAX_BODY_BYTES: usize = 1024 * 1024;

/// This member's entry in the list of a peer.
struct Listed {
    id: u64,
    peer_urls: Vec<ListenUrl>,
    /// Whether the peers use this member's name for a member that clients know by another.
    is_name_taken: bool,
}

pub(super) async fn adopt_listing(settings: &mut Settings, tls: Option<&Tls>) {
    let is_added = settings.membership.joins && settings.membership.invitation.is_none();
    let (name, own) = (&settings.name, settings.initial.get(&settings.name));
    let Some(own) = own.filter(|own| is_added && !own.is_empty() && !settings.owner.has_formed)
    else {
        return;
    };
    let others = settings.initial.iter().filter(|(other, _)| *other != name);
    let lookups = others.flat_map(|(_, urls)| urls).map(|url| look_up(url, tls, name, own));
    let found = {
        let mut found = lookups.collect::<FuturesUnordered<_>>().filter_map(std::future::ready);
        timeout(TIMEOUT, found.next()).await
    };
    let Ok(Some(Listed { id, peer_urls, is_name_taken })) = found else { return };
    settings.initial.remove(&settings.name);
    if is_name_taken {
        settings.shown_name = std::mem::replace(&mut settings.name, format!("{id:x}"));
        let (name, id) = (&settings.shown_name, &settings.name);
        tracing::info!("another member has had the name {name:?}, so the peers call this one {id}");
    }
    settings.initial.insert(settings.name.clone(), peer_urls);
}

/// Asks the peer at `url` for the member with the peer URLs `own`.
async fn look_up(
    url: &ListenUrl,
    tls: Option<&Tls>,
    name: &str,
    own: &[ListenUrl],
) -> Option<Listed> {
    let stream = TokioIo::new(tls::connect(url, tls, true).await.ok()?);
    let request = Request::get("/members").header(HOST, "localhost").body(Body::empty()).ok()?;
    let (head, body) = http1::send_over(stream, request).await.ok()?.into_parts();
    let members: Vec<MemberJson> =
        serde_json::from_slice(&to_bytes(body, MAX_BODY_BYTES).await.ok()?).ok()?;
    let mut names = head.headers.get_all(PEER_NAMES).iter();
    let is_name_taken = names.any(|known| known.as_bytes() == name.as_bytes())
        && members.iter().all(|member| member.name != name);
    let own = own.to_vec();
    let is_own = move |member: &MemberJson| {
        let urls = member.peer_urls.iter().map(|url| url.parse().ok());
        let peer_urls = urls.collect::<Option<Vec<ListenUrl>>>()?;
        let is_same = peer_urls.iter().all(|url| has_url(&own, url))
            && own.iter().all(|url| has_url(&peer_urls, url));
        is_same.then_some(Listed { id: member.id, peer_urls, is_name_taken })
    };
    spawn_blocking(move || members.iter().find_map(is_own)).await.ok()?
}
