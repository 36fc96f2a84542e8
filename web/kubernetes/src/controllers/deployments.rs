//! The controller of Deployments. It keeps one ReplicaSet for each version of the pods' template,
//! and moves the replicas from the old ones to the newest as its pods become ready.

use std::rc::Rc;

use serde_json::{Value, json};

use super::{Write, active, dependent, owned};
use crate::api_server::Cache;
use crate::kind::{Kind, Stored};
use crate::runtime::{hash, name_of};

const HASH_LABEL: &str = "pod-template-hash";
const REPLICAS: [&str; 2] = ["spec", "replicas"];
/// The most letters of a Deployment's name that the names of its ReplicaSets begin with.
const NAME_LETTERS: usize = 242;

pub(super) fn plan(cache: &Cache) -> Vec<Write> {
    active(cache, Kind::Deployment).flat_map(|deployment| plan_one(cache, deployment)).collect()
}

fn plan_one(cache: &Cache, deployment: &Rc<Stored>) -> Vec<Write> {
    let hash = name_of(hash(&deployment.json()["spec"]["template"].to_string()), 10);
    let sets = owned(cache, Kind::ReplicaSet, deployment);
    let is_newest = |set: &Stored| set.json()["metadata"]["labels"][HASH_LABEL] == *hash;
    let Some(newest) = sets.iter().find(|set| is_newest(set)) else {
        return vec![Write::Create(replica_set(deployment, &hash))];
    };
    let wanted = deployment.number("/spec/replicas");
    let mut writes = Vec::from_iter(Write::set(newest, REPLICAS, wanted));
    let mut missing = wanted.saturating_sub(newest.number("/status/readyReplicas")).max(0);
    for old in sets.iter().filter(|set| !is_newest(set)) {
        let kept = old.number("/status/readyReplicas").clamp(0, missing);
        missing -= kept;
        writes.extend(Write::set(old, REPLICAS, kept.min(old.number("/spec/replicas"))));
    }
    let sum = |field| sets.iter().map(|set| set.number(field)).fold(0, i64::saturating_add);
    let ready = sum("/status/readyReplicas");
    let counts = [
        ("availableReplicas", ready),
        ("readyReplicas", ready),
        ("replicas", sum("/status/replicas")),
        ("unavailableReplicas", wanted.saturating_sub(ready).max(0)),
        ("updatedReplicas", newest.number("/status/replicas")),
    ];
    writes.extend(Write::status(deployment, &counts));
    writes
}

fn replica_set(deployment: &Stored, hash: &str) -> Value {
    let wanted = &deployment.json()["spec"];
    let mut spec = json!({
        "replicas": wanted["replicas"],
        "selector": wanted["selector"],
        "template": wanted["template"],
    });
    spec["selector"]["matchLabels"][HASH_LABEL] = hash.into();
    spec["template"]["metadata"]["labels"][HASH_LABEL] = hash.into();
    let prefix: String = deployment.name.name.chars().take(NAME_LETTERS).collect();
    let name = Kind::ReplicaSet.name(&deployment.name.namespace, &format!("{prefix}-{hash}"));
    let labels = json!({"labels": spec["template"]["metadata"]["labels"]});
    let mut set = dependent(deployment, &name, &labels);
    set["spec"] = spec;
    set
}
