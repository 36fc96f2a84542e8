//! The state of a control plane, for `web/assets/kubernetes-drawing.js` and for lessons.

use std::collections::BTreeMap;

use serde_json::{Value, json};

use crate::Parts;
use crate::api_server::{Cache, State};
use crate::kind::Stored;
use crate::nodes::{NODES, PODS_PER_NODE, is_running};

pub(crate) fn of(parts: &Parts) -> Value {
    let (pods, cache) = (parts.nodes.pods.borrow(), parts.api.cache());
    let pods_on = |node: &str| {
        let own = pods.iter().filter(|pod| pod.text("/spec/nodeName") == node);
        Vec::from_iter(own.map(|pod| pod_view(parts, pod)))
    };
    let events =
        cache.iter().flat_map(|cache| &cache.events).map(|(revision, is_deletion, key)| {
            let kind = if *is_deletion { "DELETE" } else { "PUT" };
            let by = parts.api.writers.borrow().of(*revision, key);
            json!({"revision": revision, "type": kind, "key": key, "by": by})
        });
    let failure = match parts.api.state() {
        State::Failed(why) => Some(why.to_string()),
        _ => None,
    };
    json!({
        "apiServer": api_state(parts),
        "failure": failure,
        "revision": cache.as_ref().map(|cache| cache.revision),
        "contradiction": cache.as_deref().and_then(contradiction),
        "events": Vec::from_iter(events),
        "manager": parts.manager.state(&parts.runtime),
        "scheduler": parts.scheduler.state(&parts.runtime),
        "nodes": NODES.map(|name| json!({"name": name, "pods": pods_on(name)})),
        "unscheduled": pods_on("").len(),
        "isFull": NODES.iter().all(|node| pods_on(node).len() >= PODS_PER_NODE),
        "answered": parts.nodes.answered.get(),
        "facts": Vec::from_iter(facts(parts)),
    })
}

/// How the cache differs from etcd after a restore that it has not noticed.
fn contradiction(cache: &Cache) -> Option<String> {
    Some(match cache.rewound_etcd? {
        etcd if etcd < cache.revision => format!("cache {} ≠ etcd {etcd}", cache.revision),
        _ => "cache ≠ etcd: it missed the restore".into(),
    })
}

fn api_state(parts: &Parts) -> &'static str {
    match parts.api.state() {
        State::Starting | State::Relisting => "starting",
        State::Ready => "ready",
        State::Failed(_) => "failed",
    }
}

fn pod_view(parts: &Parts, pod: &Stored) -> Value {
    let state = match is_running(pod) {
        true => "running",
        false if pod.object.is_terminating() => "terminating",
        false => "pending",
    };
    let answers = *parts.nodes.last_answerer.borrow() == pod.uid();
    json!({"name": pod.name.name, "state": state, "answers": answers})
}

/// The facts that `web/lessons/README.md` lists.
fn facts(parts: &Parts) -> BTreeMap<String, String> {
    let mut facts = parts.observations.borrow().facts();
    let mut set = |name: &str, value: String| facts.insert(name.into(), value);
    set("API server", api_state(parts).into());
    set("API server restarts", parts.api.starts.get().to_string());
    set("API server lists", parts.api.lists.get().to_string());
    let is_stale = parts.api.cache().as_deref().and_then(contradiction).is_some();
    set("cache", if is_stale { "stale" } else { "right" }.into());
    set("controller manager", parts.manager.state(&parts.runtime).into());
    let mut running = BTreeMap::<_, Vec<_>>::new();
    let pods = parts.nodes.pods.borrow();
    for pod in pods.iter().filter(|pod| is_running(pod)) {
        running.entry(pod.text("/metadata/labels/app")).or_default().push(pod);
    }
    for (app, pods) in running {
        set(&format!("pods of {app}"), pods.len().to_string());
        let names = Vec::from_iter(pods.iter().map(|pod| &*pod.name.name));
        set(&format!("names of {app}"), names.join(", "));
        set(&format!("pod of {app}"), pods[0].name.name.clone());
        set(&format!("address of {app}"), pods[0].text("/status/podIP").into());
    }
    facts
}
