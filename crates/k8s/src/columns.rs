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
                format!("{ready}/{}", pod.items("/spec/containers").len())
            }),
            ("STATUS", pod_status),
            ("RESTARTS", |pod| {
                let counts = containers(pod).filter_map(|one| one["restartCount"].as_u64());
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

fn containers(pod: &Object) -> impl Iterator<Item = &Value> {
    pod.items("/status/containerStatuses").iter()
}

/// Why the first container does not run that does not, or else the pod's reason or phase.
fn pod_status(pod: &Object) -> String {
    let of_containers = containers(pod).find_map(|container| {
        ["waiting", "terminated"]
            .iter()
            .find_map(|state| container["state"][state]["reason"].as_str())
    });
    let own = pod.json["status"]["reason"].as_str();
    status(pod, own.or(of_containers).unwrap_or(pod.text("/status/phase")))
}

fn node_status(node: &Object) -> String {
    let ready = node.items("/status/conditions").iter().find(|one| one["type"] == "Ready");
    let status =
        ready.map_or("Unknown", |one| if one["status"] == "True" { "Ready" } else { "NotReady" });
    let is_cordoned = node.json["spec"]["unschedulable"] == true;
    format!("{status}{}", if is_cordoned { ",SchedulingDisabled" } else { "" })
}
