//! The ports of a server. All are bound before the member starts, so that a port in use changes
//! nothing in the data directory, and they are served once it runs.

use std::sync::Arc;

use anyhow::Result;
use axum::routing::{any, get};
use axum::{Router, middleware};
use serde_json::json;
use tonic_health::ServingStatus;
use tonic_health::server::{HealthReporter, health_reporter};

use super::flags::{ServerArgs, Settings};
use super::host::{NodeHandle, Peers};
use super::{peers, scrape};
use crate::metrics::Metrics;
use crate::services::port::{self, Port};
use crate::services::relay::{RelayRoute, accept_socket};
use crate::services::site::{self, Site};
use crate::services::{self, Services};
use crate::transport::bind::{Listener, bind};
use crate::transport::descriptors::Share;
use crate::transport::origin::{self, Addresses};
use crate::transport::settings::Transport;
use crate::transport::stop::Stop;
use crate::transport::tls::Tls;
use crate::transport::url::ListenUrl;

/// The bound ports for clients and for metrics.
pub(super) struct ClientPorts {
    /// All URLs by which clients may reach these ports.
    pub(super) urls: Vec<ListenUrl>,
    grpc: Vec<Listener>,
    http: Vec<Listener>,
    metrics: Vec<Listener>,
    tls: Option<Arc<Tls>>,
}

/// The bound port for peers.
pub(super) struct PeerPort {
    listeners: Vec<Listener>,
    pub(super) tls: Option<Arc<Tls>>,
}

/// What the ports for clients serve.
pub(super) struct Routes {
    pub(super) services: Services,
    pub(super) addresses: Addresses,
    pub(super) site: Site,
    pub(super) build: String,
    pub(super) relay: RelayRoute,
    pub(super) metrics: Metrics,
}

/// Binds all ports, and fills those that the system has chosen into the settings.
pub(super) async fn bind_all(
    args: &ServerArgs,
    settings: &mut Settings,
) -> Result<(ClientPorts, PeerPort)> {
    let (tls, data_dir) = (&args.tls, &settings.data_dir);
    let Settings { listen_client, listen_http, listen_metrics, listen_peer, .. } = &*settings;
    let client_urls = [listen_client, listen_http, listen_metrics].map(Vec::as_slice).concat();
    let client_tls = tls.for_clients(data_dir, &client_urls)?;
    let peer_tls = tls.for_peers(data_dir, listen_peer)?;
    let (urls, grpc) = bind("--listen-client-urls", listen_client).await?;
    let (http_urls, http) = bind("--listen-client-http-urls", listen_http).await?;
    let (metrics_urls, metrics) = bind("--listen-metrics-urls", listen_metrics).await?;
    let (peer_urls, listeners) = bind("--listen-peer-urls", listen_peer).await?;
    settings.fill_in_ports(&urls, &peer_urls);
    let urls = [urls, http_urls, metrics_urls, settings.advertise_client.clone()].concat();
    let clients = ClientPorts { urls, grpc, http, metrics, tls: client_tls };
    Ok((clients, PeerPort { listeners, tls: peer_tls }))
}

impl ClientPorts {
    /// Accepts clients until `stop`. Returns the reporter of gRPC's health service.
    pub(super) async fn serve(
        self,
        routes: Routes,
        transport: Transport,
        node: &NodeHandle,
        stop: Stop,
    ) -> HealthReporter {
        let Routes { services, addresses, site, build, relay, metrics } = routes;
        let pages = site::router(&site, &[]).layer(middleware::from_fn(services::unknown));
        let kv = services.kv(addresses.clone());
        let (health, health_service) = health_reporter();
        health.set_service_status("", ServingStatus::NotServing).await;
        let probes = scrape::router(metrics.clone(), node.task.clone());
        let guard = middleware::from_fn_with_state(addresses, origin::check);
        let metrics_router = probes.clone().merge(services.probes()).layer(guard.clone());
        let mut router = Router::new()
            .route("/relay", any(accept_socket).with_state(relay))
            .merge(probes)
            .merge(services.router(health_service));
        if site != Site::None {
            let file = site::build_file(&build, &json!({ "members": false }));
            router = router.route("/build.json", get(async || file));
        }
        let router = router.fallback_service(pages).layer(guard);
        let clients = Share::of_clients();
        let port = |router, kv, connections| Port {
            kind: "client",
            tls: self.tls.clone(),
            transport,
            connections,
            metrics: Some(metrics.clone()),
            kv,
            router,
        };
        let client_router = match self.http.is_empty() {
            true => router.clone(),
            false => router.clone().layer(middleware::from_fn(services::grpc_only)),
        };
        let ports = [
            (self.grpc, port(client_router, Some(kv), clients.clone())),
            (self.http, port(router, None, clients)),
            (self.metrics, port(metrics_router, None, Share::of_metrics())),
        ];
        for (listeners, port) in ports {
            for listener in listeners {
                tokio::spawn(port::accept(listener, port.clone(), stop.clone()));
            }
        }
        health
    }
}

impl PeerPort {
    /// Accepts peers, and dials them and the relays.
    pub(super) fn serve(
        self,
        settings: &Settings,
        relay: RelayRoute,
        node: &NodeHandle,
        stop: &Stop,
    ) {
        let Self { listeners, tls } = self;
        let router = peers::router(node.clone(), relay, stop.clone());
        let port = Port {
            kind: "peer",
            tls: tls.clone(),
            transport: Transport::Strict,
            connections: Share::of_peers(),
            metrics: None,
            kv: None,
            router,
        };
        for listener in listeners {
            tokio::spawn(port::accept(listener, port.clone(), stop.clone()));
        }
        let (me, peers) = initial_peers(settings);
        tokio::spawn(peers::dial_members(me, peers, tls.clone(), node.clone(), stop.clone()));
        let is_forced = settings.owner.is_forced
            || settings.owner.has_formed && settings.membership.force_new_cluster;
        for url in settings.relays.clone() {
            let (tls, node, stop) = (tls.clone(), node.clone(), stop.clone());
            tokio::spawn(peers::dial_relay(url, is_forced, tls, node, stop));
        }
    }
}

/// This member, and the peers that it dials until its node names others.
pub(super) fn initial_peers(settings: &Settings) -> (peers::LocalMember, Peers) {
    let mut known = settings.urls();
    // A member that has formed dials those that its directory names. The flags may be old, and name
    // members of another history.
    known.retain(|name, _| *name != settings.name && !settings.owner.has_formed);
    let peers = Peers {
        urls: known.into_iter().map(|(name, urls)| (name, urls.peer)).collect(),
        has_relayed: settings.is_mixed(),
        connects_to_relays: settings.is_mixed(),
    };
    let me = peers::LocalMember { name: settings.name.clone(), joins: settings.membership.joins };
    (me, peers)
}
