//! The controller of ReplicaSets. It creates and deletes pods until their number is right.

use std::rc::Rc;

use serde_json::Value;

use super::{Write, active, dependent, owned};
use crate::api_server::Cache;
use crate::kind::{Kind, Stored};
use crate::nodes::is_running;

/// The most pods that are created for a ReplicaSet at once.
const BURST: i64 = 10;

pub(super) fn plan(cache: &Cache) -> Vec<Write> {
    active(cache, Kind::ReplicaSet).flat_map(|set| plan_one(cache, set)).collect()
}

fn plan_one(cache: &Cache, set: &Rc<Stored>) -> Vec<Write> {
    let (mut pods, wanted) = (owned(cache, Kind::Pod, set), set.number("/spec/replicas").max(0));
    let count = pods.len() as i64;
    let ready = pods.iter().filter(|pod| is_running(pod)).count() as i64;
    let counts = [
        ("availableReplicas", ready),
        ("fullyLabeledReplicas", count),
        ("readyReplicas", ready),
        ("replicas", count),
    ];
    let mut writes = Vec::from_iter(Write::status(set, &counts));
    writes.extend((0..BURST.min(wanted - count)).map(|_| Write::Create(pod(set))));
    // The pods that run are kept, and of those the oldest.
    pods.sort_by_key(|pod| (!is_running(pod), pod.text("/metadata/creationTimestamp")));
    let surplus = pods.into_iter().skip(usize::try_from(wanted).unwrap_or(usize::MAX));
    writes.extend(surplus.map(|pod| Write::Delete(pod.clone())));
    writes
}

fn pod(set: &Stored) -> Value {
    let template = &set.json()["spec"]["template"];
    let mut pod = dependent(set, &Kind::Pod.name(&set.name.namespace, ""), &template["metadata"]);
    pod["metadata"]["name"] = Value::Null;
    pod["metadata"]["generateName"] = format!("{}-", set.name.name).into();
    pod["spec"] = template["spec"].clone();
    pod
}
