//! Writes and watches through the real kube-apiserver. Large ConfigMaps fill the database, because
//! Pods alone would take an hour. The writers then update Pods.

use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::sync::Arc;
use std::time::{Duration, Instant};

use anyhow::{Context, Result, anyhow, bail, ensure};
use api::Bytes;
use async_trait::async_trait;
use futures_util::StreamExt as _;
use http::{Method, StatusCode};
use http_body_util::BodyExt as _;
use hyper::body::Incoming;
use serde_json::{Value, json};
use tokio::task::JoinSet;
use tokio::time::{sleep, timeout};

use crate::commands::bench::control_plane::https::{Client, SERVER_NAME, body_of};
use crate::commands::bench::control_plane::load::{Event, Events, Update, WRITERS, Writer, shares};
use crate::commands::bench::control_plane::objects::{Object, POD, Template, random_digits};
use crate::commands::bench::control_plane::{Access, Filled, VERSIONS};
use crate::commands::bench::server::{KillOnDrop, Scratch, Server, free_port};

/// The bytes of all versions of all ConfigMaps, at scale 1.
const HISTORY_BYTES: f64 = 2048.0 * 1024.0 * 1024.0;
const CONFIG_MAP_BYTES: usize = 128 * 1024;
/// The number of Pods, and of the writes that are measured without maintenance, at scale 1.
const PODS: f64 = 2000.0;
const STEADY_WRITES: f64 = 5000.0;
const NAMESPACE: &str = "/api/v1/namespaces/shop";
const PREFIXES: [&str; 2] = ["/registry/pods/shop/", "/registry/configmaps/shop/"];
const START_TIMEOUT: Duration = Duration::from_secs(300);
const POLL_INTERVAL: Duration = Duration::from_millis(200);
const FLAGS: [&str; 7] = [
    "--bind-address=127.0.0.1",
    "--advertise-address=127.0.0.1",
    "--endpoint-reconciler-type=none",
    "--service-cluster-ip-range=10.0.0.0/24",
    "--service-account-issuer=https://localhost",
    // No controller manager runs, which would create the account of the Pods.
    "--disable-admission-plugins=ServiceAccount",
    // The benchmark decides when to compact.
    "--etcd-compaction-interval=0",
];

/// A kube-apiserver. Dropping this kills it.
pub(super) struct ApiServer {
    program: PathBuf,
    scale: f64,
    port: u16,
    client: Client,
    /// Declared before `scratch`, so that the process ends before its files are removed.
    child: Option<KillOnDrop>,
    scratch: Scratch,
}

impl ApiServer {
    /// Starts one on this database, and waits until it is ready.
    pub(super) async fn start(program: &Path, scale: f64, database: &Server) -> Result<Self> {
        let (scratch, port) = (Scratch::new()?, free_port()?);
        let random = || getrandom::u64().map_err(|error| anyhow!("no random numbers: {error}"));
        let token = format!("{:016x}{:016x}", random()?, random()?);
        let identity = rcgen::generate_simple_self_signed([SERVER_NAME.to_owned()])?;
        fs::write(scratch.path("tokens"), format!("{token},admin,1,system:masters\n"))?;
        fs::write(scratch.path("certificate"), identity.cert.pem())?;
        fs::write(scratch.path("key"), identity.signing_key.serialize_pem())?;
        let client = Client::new(port, token, identity.cert.der().clone())?;
        let program = program.to_owned();
        let mut server = Self { program, scale, port, client, child: None, scratch };
        server.reconnect(database).await?;
        Ok(server)
    }
}

#[async_trait]
impl Access for ApiServer {
    async fn fill(&mut self) -> Result<Filled> {
        let namespace = body(&json!({"metadata": {"name": "shop"}}));
        self.client.call(Method::POST, "/api/v1/namespaces", namespace).await?;
        let mut pod: Value = serde_json::from_str(POD)?;
        // The API server records the managers of the fields itself.
        pod["metadata"]["managedFields"].take();
        let pod = Arc::new(Template::pod(pod.to_string().into()));

        let pods = ((PODS * self.scale) as u32).max(WRITERS as u32);
        let pods = (0..pods).map(|number| Object::new(&pod.stem, number)).collect();
        let map_bytes = CONFIG_MAP_BYTES as u64 * VERSIONS;
        let maps = (HISTORY_BYTES * self.scale / map_bytes as f64).ceil() as u32;
        let stem = format!("{}bundle-", PREFIXES[1]);
        let maps = (0..maps).map(|number| Object::new(stem.as_bytes(), number)).collect();

        let resting = create_all(&self.client, maps, None).await?;
        let updated = create_all(&self.client, pods, Some(pod)).await?;
        // An API server would take up to a minute to notice that its database is back.
        self.child = None;
        Ok(Filled { history_bytes: resting.len() as u64 * map_bytes, updated, resting })
    }

    async fn reconnect(&mut self, database: &Server) -> Result<()> {
        let mut command = Command::new(&self.program);
        command.args(FLAGS).arg(format!("--secure-port={}", self.port));
        command.arg(format!("--etcd-servers={}", database.url));
        for (flag, file) in [
            ("--token-auth-file", "tokens"),
            ("--tls-cert-file", "certificate"),
            ("--tls-private-key-file", "key"),
            ("--service-account-key-file", "certificate"),
            ("--service-account-signing-key-file", "key"),
        ] {
            command.arg(flag).arg(self.scratch.path(file));
        }
        let child = self.child.insert(KillOnDrop(self.scratch.spawn(&mut command)?));
        let started = Instant::now();
        // A list from the cache is refused until that has read all objects of its resource.
        let cached = |resource| format!("{NAMESPACE}/{resource}?resourceVersion=0");
        for path in ["/readyz".to_owned(), cached("pods"), cached("configmaps")] {
            loop {
                let answer = timeout(START_TIMEOUT, self.client.list(&path)).await;
                let Err(error) = answer.context("the API server does not answer")? else { break };
                if let Some(status) = child.0.try_wait()? {
                    bail!("the API server has ended ({status}):\n{}", self.scratch.output());
                }
                ensure!(started.elapsed() < START_TIMEOUT, "the API server is not ready: {error}");
                sleep(POLL_INTERVAL).await;
            }
        }
        Ok(())
    }

    fn prefixes(&self) -> Vec<Bytes> {
        PREFIXES.map(Bytes::from).into()
    }

    fn steady_writes(&self) -> u64 {
        (STEADY_WRITES * self.scale).ceil() as u64
    }

    fn writer(&self) -> Box<dyn Writer> {
        Box::new(self.client.another())
    }

    async fn watch(&self) -> Result<Events> {
        let mut client = self.client.another();
        let revision = revision_in(&client.list(&format!("{NAMESPACE}/pods?limit=1")).await?)?;
        let body = open_watch(&client, revision).await?;
        let watch = PodWatch { client, body, rest: Vec::new(), revision };
        Ok(futures_util::stream::try_unfold(watch, PodWatch::next).boxed())
    }
}

/// A watch of the Pods. The API server ends a watch that falls behind, so this resumes it, as the
/// clients of Kubernetes do.
struct PodWatch {
    client: Client,
    body: Incoming,
    /// The beginning of a line whose end has not arrived yet.
    rest: Vec<u8>,
    /// The revision of the last event.
    revision: i64,
}

impl PodWatch {
    async fn next(mut self) -> Result<Option<(Vec<Event>, Self)>> {
        let Some(frame) = self.body.frame().await else {
            eprintln!("the API server has ended the watch; it resumes after {}", self.revision);
            self.rest.clear();
            self.body = open_watch(&self.client, self.revision).await?;
            return Ok(Some((Vec::new(), self)));
        };
        self.rest.extend_from_slice(&frame?.into_data().unwrap_or_default());
        let whole = self.rest.iter().rposition(|byte| *byte == b'\n').map_or(0, |end| end + 1);
        let lines = self.rest[..whole].split_inclusive(|byte| *byte == b'\n');
        let events: Vec<Event> = lines.map(event_of).collect::<Result<_>>()?;
        self.rest.drain(..whole);
        self.revision = events.last().map_or(self.revision, |event| event.revision);
        Ok(Some((events, self)))
    }
}

async fn open_watch(client: &Client, after: i64) -> Result<Incoming> {
    let path = format!("{NAMESPACE}/pods?watch=1&resourceVersion={after}");
    let response = client.another().send(Method::GET, &path, Bytes::new()).await?;
    ensure!(response.status().is_success(), "{path}: {}", response.status());
    Ok(response.into_body())
}

#[async_trait]
impl Writer for Client {
    async fn update(&mut self, object: &Object) -> Result<Update> {
        let (path, revision) = (path_of(object), object.revision.to_string());
        let annotations = json!({"example.com/version": object.version.to_string()});
        let patch = json!({"metadata": {"resourceVersion": revision, "annotations": annotations}});
        let answer = self.send(Method::PATCH, &path, body(&patch)).await?;
        if answer.status() == StatusCode::CONFLICT {
            // The connection is free for the next request only once this answer is read.
            answer.into_body().collect().await?;
            let current = self.call(Method::GET, &path, Bytes::new()).await?;
            return Ok(Update::Conflict(revision_in(&current)?));
        }
        Ok(Update::Written(revision_in(&body_of(&path, answer).await?)?))
    }
}

/// Creates copies of `pod`, or ConfigMaps if there is none.
async fn create_all(
    client: &Client,
    objects: Vec<Object>,
    pod: Option<Arc<Template>>,
) -> Result<Vec<Object>> {
    let (mut creators, mut created) = (JoinSet::new(), Vec::new());
    for mut share in shares(objects) {
        let (mut client, pod) = (client.another(), pod.clone());
        creators.spawn(async move {
            for object in &mut share {
                match &pod {
                    Some(pod) => create_pod(&mut client, object, pod).await?,
                    None => create_config_map(&mut client, object).await?,
                }
            }
            anyhow::Ok(share)
        });
    }
    while let Some(share) = creators.join_next().await {
        created.extend(share??);
    }
    created.sort_unstable_by_key(|object| object.number);
    Ok(created)
}

/// Creates a Pod as its controller does, and reports its status as a kubelet does.
async fn create_pod(client: &mut Client, object: &mut Object, template: &Template) -> Result<()> {
    let pod = template.value(object);
    let status = json!({"status": serde_json::from_slice::<Value>(&pod)?["status"]});
    let path = format!("{NAMESPACE}/pods?fieldManager=kube-controller-manager");
    client.call(Method::POST, &path, pod).await?;
    let path = format!("{}/status?fieldManager=kubelet", path_of(object));
    object.acknowledge(revision_in(&client.call(Method::PATCH, &path, body(&status)).await?)?);
    Ok(())
}

/// Creates a ConfigMap with all its versions.
async fn create_config_map(client: &mut Client, object: &mut Object) -> Result<()> {
    let words = (0..CONFIG_MAP_BYTES).step_by(8);
    let text: String = words.map(|offset| random_digits((object.number, offset, 0))).collect();
    let name = format!("bundle-{}", object.suffix());
    let map = body(&json!({"metadata": {"name": name}, "data": {"bundle": text}}));
    let created = client.call(Method::POST, &format!("{NAMESPACE}/configmaps"), map).await?;
    object.acknowledge(revision_in(&created)?);
    while object.version < VERSIONS {
        match client.update(object).await? {
            Update::Written(revision) => object.acknowledge(revision),
            Update::Conflict(revision) => bail!("{name} has the unknown revision {revision}"),
        }
    }
    Ok(())
}

/// The path of the object with the key `/registry/RESOURCE/shop/NAME`.
fn path_of(object: &Object) -> String {
    let key = String::from_utf8_lossy(&object.key);
    format!("{NAMESPACE}/{}", key.trim_start_matches("/registry/").replacen("/shop/", "/", 1))
}

fn body(json: &Value) -> Bytes {
    json.to_string().into()
}

fn event_of(line: &[u8]) -> Result<Event> {
    let event: Value = serde_json::from_slice(line)?;
    ensure!(event["type"] == "MODIFIED", "it has sent {event}");
    Ok(Event { watch_id: 0, revision: revision_of(&event["object"])? })
}

fn revision_in(answer: &[u8]) -> Result<i64> {
    revision_of(&serde_json::from_slice(answer)?)
}

fn revision_of(object: &Value) -> Result<i64> {
    let version = object["metadata"]["resourceVersion"].as_str();
    Ok(version.with_context(|| format!("there is no resourceVersion in {object}"))?.parse()?)
}
