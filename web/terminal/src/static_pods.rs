//! Judges whether a real kubelet would run etcd and the API server from the node's manifests. The
//! members in the browser go on whatever these say, so the checks of tasks ask here.

use serde_yaml_ng::Value;

use crate::control_plane::{self, API_SERVER_MANIFEST, MANIFEST, command, flag};
use crate::files::Files;

/// What [`report`] says if both pods work.
const RUNNING: &str = "running";

/// The directory on which etcd runs. The error says why it would not run, or serve other data.
pub(crate) fn etcd_directory(files: &Files) -> Result<String, String> {
    let pod = working_pod(files, MANIFEST, include_str!("etcd.yaml"))?;
    let named = control_plane::host_directory(&pod)?;
    control_plane::served_directory(files).ok_or_else(|| {
        format!("{MANIFEST} names {named}, which lacks the data from which etcd has started last.")
    })
}

/// The word `running`, or the first fault of the two pods.
pub(crate) fn report(files: &Files) -> String {
    etcd_directory(files).and_then(|_| api_server(files)).err().unwrap_or_else(|| RUNNING.into())
}

/// The pod of the API server. The error says why it would not run.
pub(crate) fn api_server(files: &Files) -> Result<Value, String> {
    working_pod(files, API_SERVER_MANIFEST, include_str!("kube-apiserver.yaml"))
}

/// Reads a manifest, which has to keep the settings of the `first` one, except for `--data-dir`.
fn working_pod(files: &Files, path: &str, first: &str) -> Result<Value, String> {
    let text = files.get(path).ok_or_else(|| format!("There is no {path}. Move it back."))?;
    let pod: Value = text_file::yaml::parse(&text)
        .map_err(|error| format!("The kubelet cannot read {path}: {error}."))?;
    let first: Value = serde_yaml_ng::from_str(first).expect("the first manifests are YAML");
    if essentials(&pod) != essentials(&first) {
        return Err(format!(
            "{path} has to keep its apiVersion, kind, hostNetwork, image and program."
        ));
    }
    for (name, value) in command(&first).filter_map(|word| word.split_once('=')) {
        // A list of URLs may have grown.
        let now = flag(&pod, name).map(|now| now.replace("//localhost:", "//127.0.0.1:"));
        let is_kept = now.is_some_and(|now| now.split(',').any(|one| one == value));
        if !is_kept && name != "--data-dir" {
            return Err(format!("{path} needs {name}={value}."));
        }
        let is_certificate = name.ends_with("file");
        let was_mounted = control_plane::host_path(&first, value).is_some();
        let on_node = match was_mounted {
            true => control_plane::host_path(&pod, value).and_then(Result::ok),
            false => Some(value.into()),
        };
        if is_certificate && on_node.and_then(|file| files.get(&file)).is_none() {
            return Err(format!("The pod of {path} finds no {value}: look at its volumes."));
        }
    }
    Ok(pod)
}

fn essentials(pod: &Value) -> [&Value; 5] {
    let (spec, container) = (&pod["spec"], &pod["spec"]["containers"][0]);
    let program = &container["command"][0];
    [&pod["apiVersion"], &pod["kind"], &spec["hostNetwork"], &container["image"], program]
}
