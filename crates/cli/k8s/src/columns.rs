//! The columns of `kubectl get` for the commonest kinds.

use serde_json::Value;

use crate::keys::Resource;
use crate::object::Object;

/// A heading, and the function that fills its cell.
pub type Column = (&'static str, fn(&Object) -> String);

const READY: Column = ("READY", |one| {
    format!("{}/{}", number(one, "/status/readyReplicas"), number(one, "/spec/replicas"))
});
const DATA: Column = ("DATA", |one| {
    let entries = ["data", "binaryData"].map(|name| one.json[name].as_object());
    entries.iter().flatten().map(|map| map.len()).sum::<usize>().to_string()
});
const PHASE: Column = ("STATUS", |one| status(one, one.text("/status/phase")));

/// The columns between an object's name and its revision.
#[must_use]
pub fn columns(resource: &Resource) -> &'static [Column] {
    match &*resource.path {
        "pods" => &[
            ("READY", |pod| {
                let ready = containers(pod).filter(|container| container["ready"] == true).count();
                format!("{ready}/{}", pod.items("/spec/containers").len() + sidecars(pod).count())
            }),
            ("STATUS", pod_status),
            ("RESTARTS", |pod| {
                let all = match initializing(pod) {
                    Some(_) => pod.items("/status/initContainerStatuses").iter().collect(),
                    None => Vec::from_iter(containers(pod)),
                };
                let counts = all.into_iter().filter_map(|one| one["restartCount"].as_u64());
                counts.fold(0, u64::saturating_add).to_string()
            }),
            ("NODE", |pod| pod.text("/spec/nodeName").into()),
        ],
        "deployments" => &[
            READY,
            ("UP-TO-DATE", |one| number(one, "/status/updatedReplicas")),
            ("AVAILABLE", |one| number(one, "/status/availableReplicas")),
        ],
        "replicasets" | "statefulsets" | "controllers" => &[READY],
        "services/specs" => &[
            ("TYPE", |one| one.text("/spec/type").into()),
            ("CLUSTER-IP", |one| one.text("/spec/clusterIP").into()),
        ],
        "secrets" => &[("TYPE", |one| one.text("/type").into()), DATA],
        "configmaps" => &[DATA],
        "namespaces" | "persistentvolumes" => &[PHASE],
        "persistentvolumeclaims" => &[PHASE, ("VOLUME", |one| one.text("/spec/volumeName").into())],
        "minions" => &[("STATUS", node_status)],
        "cronjobs" => &[("SCHEDULE", |one| one.text("/spec/schedule").into())],
        "events" => &[
            ("TYPE", |one| one.text("/type").into()),
            ("REASON", |one| one.text("/reason").into()),
        ],
        _ => &[],
    }
}

fn number(object: &Object, pointer: &str) -> String {
    object.json.pointer(pointer).and_then(Value::as_i64).unwrap_or(0).to_string()
}

fn status(object: &Object, status: &str) -> String {
    if object.is_terminating() { "Terminating" } else { status }.into()
}

/// The names of the init containers that run beside the others.
fn sidecars(pod: &Object) -> impl Iterator<Item = &Value> {
    let all = pod.items("/spec/initContainers").iter();
    all.filter(|one| one["restartPolicy"] == "Always").map(|one| &one["name"])
}

fn is_sidecar(pod: &Object, status: &Value) -> bool {
    sidecars(pod).any(|name| *name == status["name"])
}

/// The statuses of the containers that run for the pod's whole life.
fn containers(pod: &Object) -> impl Iterator<Item = &Value> {
    let init = pod.items("/status/initContainerStatuses").iter();
    pod.items("/status/containerStatuses").iter().chain(init.filter(|one| is_sidecar(pod, one)))
}

/// Why a container does not run.
fn reason(container: &Value) -> Option<String> {
    let (waiting, ended) = (&container["state"]["waiting"], &container["state"]["terminated"]);
    match (waiting["reason"].as_str().or(ended["reason"].as_str()), ended["signal"].as_i64()) {
        (Some(reason), _) => Some(reason.into()),
        (_, Some(signal)) => Some(format!("Signal:{signal}")),
        _ => ended["exitCode"].as_i64().map(|code| format!("ExitCode:{code}")),
    }
}

/// The status of a pod that waits for an init container.
fn initializing(pod: &Object) -> Option<String> {
    let is_done = |one: &Value| {
        one["state"]["terminated"]["exitCode"] == 0
            || is_sidecar(pod, one) && one["started"] == true
    };
    let mut all = pod.items("/status/initContainerStatuses").iter().enumerate();
    let (done, first) =
        all.find(|(_, one)| !is_done(one)).filter(|_| !holds(pod, "Initialized"))?;
    let progress = || format!("{done}/{}", pod.items("/spec/initContainers").len());
    let reason = reason(first).filter(|reason| reason != "PodInitializing");
    Some(format!("Init:{}", reason.unwrap_or_else(progress)))
}

fn holds(object: &Object, condition: &str) -> bool {
    let mut conditions = object.items("/status/conditions").iter();
    conditions.any(|one| one["type"] == condition && one["status"] == "True")
}

/// As in Kubernetes' `printPod`: why the first container does not run that does not, or else the
/// pod's reason or phase.
fn pod_status(pod: &Object) -> String {
    let all = pod.items("/status/containerStatuses");
    let own = pod.json["status"]["reason"].as_str().unwrap_or(pod.text("/status/phase"));
    let text = initializing(pod).or_else(|| all.iter().find_map(reason)).unwrap_or(own.into());
    let has_running = all.iter().any(|one| one["ready"] == true);
    match &*text {
        _ if pod.has_finished() => text,
        "Completed" if has_running && holds(pod, "Ready") => status(pod, "Running"),
        "Completed" if has_running => status(pod, "NotReady"),
        text => status(pod, text),
    }
}

fn node_status(node: &Object) -> String {
    let ready = node.items("/status/conditions").iter().find(|one| one["type"] == "Ready");
    let status =
        ready.map_or("Unknown", |one| if one["status"] == "True" { "Ready" } else { "NotReady" });
    let is_cordoned = node.json["spec"]["unschedulable"] == true;
    format!("{status}{}", if is_cordoned { ",SchedulingDisabled" } else { "" })
}
