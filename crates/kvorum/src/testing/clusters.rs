//! A cluster for each test, by HTTP.
//!
//! ```text
//! POST   URL      the settings in JSON   ──►   the cluster in JSON
//! DELETE URL/ID                          ──►   its timeline and suspicions, as text
//! ```
//!
//! The flags of a member can name files, so the URL has a secret that other users cannot guess.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use anyhow::{Context, Result, anyhow, ensure};
use api::Bytes;
use axum::Router;
use axum::extract::{Path, State};
use axum::response::{IntoResponse, Response};
use axum::routing::{delete, post};
use faults::User;
use http::StatusCode;
use http::header::CONTENT_TYPE;
use serde::Deserialize;
use serde_json::{Value, json};
use tokio::sync::{OwnedSemaphorePermit, Semaphore};

use super::plan::Plans;
use super::{Cluster, ClusterBuilder, Summary, route};
use crate::transport::stop::Stopper;

/// The clusters that run at the same time.
const CLUSTERS: usize = 256;
const NAME_BYTES: usize = 1000;

/// The clusters of one run of `kvorum test`, apart from the shared one.
pub(crate) struct Clusters {
    pub(crate) url: String,
    shared: Arc<Shared>,
    _stopper: Stopper,
}

struct Shared {
    /// The settings of the command line, which a request can change.
    defaults: ClusterBuilder,
    plans: Option<Arc<Plans>>,
    room: Arc<Semaphore>,
    list: Mutex<List>,
}

#[derive(Default)]
struct List {
    last_id: u64,
    /// How often each name was asked for.
    uses: BTreeMap<String, u64>,
    running: BTreeMap<u64, (String, Cluster, OwnedSemaphorePermit)>,
    /// Without their timelines, which their tests have got.
    ended: Vec<(String, Summary)>,
}

#[derive(Default, Deserialize)]
#[serde(default, deny_unknown_fields)]
struct Wanted {
    name: String,
    members: Option<usize>,
    port: Option<u16>,
    flags: BTreeMap<String, Value>,
    tls: bool,
    client_certificates: bool,
    users: Vec<User>,
    quick_failover: bool,
    failover_timeout: Option<String>,
}

impl Clusters {
    pub(crate) async fn listen(
        defaults: ClusterBuilder,
        plans: Option<Arc<Plans>>,
    ) -> Result<Self> {
        let random = || getrandom::u64().map_err(|error| anyhow!("no random numbers: {error}"));
        let path = format!("/clusters-{:016x}{:016x}", random()?, random()?);
        let (room, list) = (Arc::new(Semaphore::new(CLUSTERS)), Mutex::default());
        let shared = Arc::new(Shared { defaults, plans, room, list });
        let router = |url: &str| {
            let url = url.to_owned();
            let usage = "POST the settings of a cluster to KVORUM_CLUSTERS, or DELETE its url\n";
            Router::new()
                .route(&path, post(async move |state, body| create(state, &url, body).await))
                .route(&format!("{path}/{{id}}"), delete(end))
                .with_state(shared.clone())
                .fallback(async move || (StatusCode::NOT_FOUND, usage))
        };
        let (url, _stopper) = route::serve(&path, router).await?;
        Ok(Self { url, shared, _stopper })
    }

    /// Stops the clusters that still run. Returns what has happened in each, with its name.
    pub(crate) async fn shutdown(self) -> Vec<(String, Summary)> {
        let List { running, mut ended, .. } = std::mem::take(&mut *self.shared.list());
        for (name, cluster, _) in running.into_values() {
            ended.push((name, cluster.summary()));
            // The timeline has the failures of members.
            let _ = cluster.shutdown().await;
        }
        ended
    }
}

impl Shared {
    fn list(&self) -> MutexGuard<'_, List> {
        self.list.lock().unwrap_or_else(PoisonError::into_inner)
    }

    async fn start(&self, body: &[u8], url: &str, permit: OwnedSemaphorePermit) -> Result<Value> {
        let wanted: Wanted = match body.trim_ascii() {
            [] => Wanted::default(),
            json => serde_json::from_slice(json).context("wrong settings")?,
        };
        let (id, name) = self.list().add(&wanted.name)?;
        let plan = self.plans.as_ref().map(|plans| plans.of(&name));
        let cluster = wanted.configure(self.defaults.clone())?.chaos(plan).start().await?;
        let file = |name| cluster.tls_dir().map(|dir| dir.join(name).display().to_string());
        let answer = json!({
            "url": format!("{url}/{id}"),
            "endpoints": cluster.endpoints(),
            "faults": cluster.faults_url(),
            "ca_file": file("ca.crt"),
            "cert_file": file("client.crt"),
            "key_file": file("client.key"),
        });
        self.list().running.insert(id, (name, cluster, permit));
        Ok(answer)
    }
}

impl List {
    /// The id of a new cluster, and a name that no other one has.
    fn add(&mut self, name: &str) -> Result<(u64, String)> {
        let is_line = name.len() <= NAME_BYTES && !name.contains(char::is_control);
        ensure!(is_line, "the name of a cluster is one line of up to {NAME_BYTES} bytes");
        let name = if name.is_empty() { "cluster" } else { name };
        let mut unique = name.to_owned();
        while self.uses.contains_key(&unique) {
            let uses = self.uses.entry(name.into()).or_default();
            *uses += 1;
            unique = format!("{name} ({uses})");
        }
        self.uses.insert(unique.clone(), 1);
        self.last_id += 1;
        Ok((self.last_id, unique))
    }
}

impl Wanted {
    fn configure(self, mut builder: ClusterBuilder) -> Result<ClusterBuilder> {
        if let Some(members) = self.members {
            builder = builder.members(members);
        }
        if let Some(port) = self.port {
            builder = builder.port(port);
        }
        for (name, value) in self.flags {
            builder = builder.flag(&name, value.as_str().map_or(value.to_string(), Into::into));
        }
        for User { name, password, prefix } in self.users {
            builder = builder.user(&name, &password, &prefix);
        }
        if let Some(text) = self.failover_timeout {
            ensure!(!self.quick_failover, "give quick_failover or failover_timeout, not both");
            let timeout = units::duration::parse_duration(&text);
            builder = builder
                .failover_timeout(timeout.map_err(|why| anyhow!("failover_timeout: {why}"))?);
        }
        if self.quick_failover {
            builder = builder.quick_failover();
        }
        Ok(match (self.client_certificates, self.tls) {
            (true, _) => builder.client_certificates(),
            (false, true) => builder.tls(),
            (false, false) => builder,
        })
    }
}

async fn create(State(shared): State<Arc<Shared>>, url: &str, body: Bytes) -> Response {
    let Ok(permit) = shared.room.clone().try_acquire_owned() else {
        let text =
            format!("{CLUSTERS} clusters run, which is the limit; end those of ended tests\n");
        return (StatusCode::TOO_MANY_REQUESTS, text).into_response();
    };
    match shared.start(&body, url, permit).await {
        Ok(answer) => ([(CONTENT_TYPE, "application/json")], format!("{answer}\n")).into_response(),
        Err(error) => (StatusCode::BAD_REQUEST, format!("{error:#}\n")).into_response(),
    }
}

async fn end(State(shared): State<Arc<Shared>>, Path(id): Path<u64>) -> (StatusCode, String) {
    let Some((name, cluster, _permit)) = shared.list().running.remove(&id) else {
        return (StatusCode::NOT_FOUND, "this cluster has ended already\n".into());
    };
    let summary = Summary { timeline: String::new(), ..cluster.summary() };
    let text = cluster.started.faults.rules.lock().report();
    shared.list().ended.push((name, summary));
    match cluster.shutdown().await {
        Ok(()) => (StatusCode::OK, text),
        Err(error) => (StatusCode::INTERNAL_SERVER_ERROR, format!("{text}{error}\n")),
    }
}
