//! `kvorum hub`: serves the relay, the page and etcd's API on one port. A console is a client at
//! the relay, such as the page; a link is a connection to the relay's task.
//!
//! ```text
//!                     ┌── Host and Origin ──┐
//!  browser ── GET ───►│ site                │
//!  member  ── WS  ───►│ socket ──► link ────┼──► Relay
//!  console ── WS  ───►│ socket ──► link ────┤
//!  etcdctl ── gRPC ──►│ services ► console ─┘
//!                     └─────────────────────┘
//! ```

mod bindings;
mod open;

use std::sync::Arc;

use anyhow::Result;
use axum::routing::{any, get};
use axum::{Router, middleware};
use relay::{AccessPolicy, Config};
use serde_json::json;
use tonic_health::server::health_reporter;

use self::bindings::Bindings;
pub(crate) use self::open::open;
use crate::commands::args::HubArgs;
use crate::server::security;
use crate::services::port::Port;
use crate::services::relay::{RelayHandle, RelayRoute, Sockets, accept_socket};
use crate::services::site::Site;
use crate::services::{self, Backend, Consoles, Services};
use crate::services::{port, site};
use crate::transport::bind::bind;
use crate::transport::descriptors::Share;
use crate::transport::origin::{self, Addresses};
use crate::transport::settings::{Transport, TransportArgs};
use crate::transport::stop;

/// Serves until a signal ends the hub. Calls `ready` with the page's address once the hub listens.
pub(crate) async fn run(args: HubArgs, ready: impl FnOnce(&str)) -> Result<()> {
    let site = Site::or_embedded(args.site.as_ref());
    let build = site.build()?;
    let tls = security::hub_tls(
        &args.cert_file,
        &args.key_file,
        None,
        <_>::default(),
        &args.listen_client_urls,
    )?;
    // Bind first, so that no data directory is created if a port is in use.
    let (urls, listeners) = bind("--listen-client-urls", &args.listen_client_urls).await?;
    let mut bindings = Bindings::open(&args.data_dir)?;
    let urls = [args.advertise_client_urls, urls].concat();
    let addresses = Addresses::new(urls).with_cors_origins(args.cors);
    let page = addresses.page();
    let names = bindings.names().clone();
    let public = args.public;
    let file = site::build_file(&build, &json!({ "hub": true, "public": public }));
    let entropy = Some(crate::server::entropy());
    let config = Config { build, page: page.clone(), bindings: names, public, only: None, entropy };
    let save = Box::new(move |name: &str, cluster| bindings.save(name, cluster));
    let relay = RelayHandle::start(config, Some(save));

    let (stopper, stop) = stop::stop("the hub is stopping");
    let sockets = if public { Sockets::for_public_hub() } else { Sockets::default() };
    let policy = Arc::new(|| AccessPolicy::All);
    let route = RelayRoute { relay: relay.clone(), policy, stop: stop.clone(), sockets };
    let services = Services::new(Backend::Relay(Consoles::new(relay, stop.clone())), &page);
    let kv = (!public).then(|| services.kv(addresses.clone()));
    let pages = site::router(&site, &args.frame_ancestors);
    let router = Router::new()
        .route("/relay", any(accept_socket).with_state(route))
        .route("/build.json", get(async || file));
    let router = match public {
        false => router
            .merge(services.router(health_reporter().1))
            .fallback_service(pages.layer(middleware::from_fn(services::unknown))),
        true => {
            router.fallback_service(pages.layer(middleware::from_fn(services::unsupported_by_hub)))
        }
    };
    let router = router.layer(middleware::from_fn_with_state(addresses, origin::check));
    let transport =
        if public { Transport::Strict } else { Transport::Clients(TransportArgs::default()) };
    let connections = Share::of_clients();
    let port = Port { kind: "client", tls, transport, connections, metrics: None, kv, router };
    let signal = stop::wait_for_signal();
    for listener in listeners {
        tokio::spawn(port::accept(listener, port.clone(), stop.clone()));
    }
    // Drop the local `Stop` handles, or `stopper` would wait for them at shutdown.
    drop((port, stop));
    ready(&page);

    signal.await?;
    stopper.stop().await;
    Ok(())
}
