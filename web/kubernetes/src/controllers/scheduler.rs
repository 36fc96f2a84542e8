//! The scheduler. It writes into each new pod the name of the node with the fewest pods.

use serde_json::json;

use super::Write;
use crate::api_server::Cache;
use crate::kind::Kind;
use crate::nodes::{NODES, PODS_PER_NODE};
use crate::runtime::Runtime;

pub(super) fn plan(cache: &Cache, runtime: &Runtime) -> Vec<Write> {
    let pods_on = |node| cache.all(Kind::Pod).filter(move |pod| pod.text("/spec/nodeName") == node);
    let nodes = NODES.into_iter().filter(|node| cache.has(&Kind::Node.name("", node)));
    let mut loads: Vec<(usize, &str)> = nodes.map(|node| (pods_on(node).count(), node)).collect();
    let bind = pods_on("").map_while(|pod| {
        let (load, node) = loads.iter_mut().min().filter(|(load, _)| *load < PODS_PER_NODE)?;
        *load += 1;
        let mut json = pod.json().clone();
        json["spec"]["nodeName"] = (*node).into();
        json["status"]["conditions"] = json!([
            {"lastTransitionTime": runtime.timestamp(), "status": "True", "type": "PodScheduled"},
        ]);
        Some(Write::Update(pod.clone(), json))
    });
    bind.collect()
}
