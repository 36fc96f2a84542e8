//! Plays the kubelet of the control plane node: it starts etcd and the model's API server anew when
//! a command has changed their manifests, and answers for their static pods.

use serde_yaml_ng::Value;

use crate::control_plane::{self, API_SERVER_MANIFEST, MANIFEST};
use crate::files::{self, Files};
use crate::io::Io;
use crate::node_status::{self, Members, Pod, State};
use crate::static_pods::{self, api_server};

/// How the API server is restarted, which people try in other ways first.
pub(crate) const API_SERVER_HINT: &str = "Hint: the API server is a static pod. To restart it, \
    move kube-apiserver.yaml out of /etc/kubernetes/manifests and back.";

/// The manifests that the kubelet sees.
pub(crate) struct Manifests {
    etcd: Option<api::Bytes>,
    /// The pod of the API server, if it works.
    api_server: Option<Value>,
}

impl Manifests {
    pub(crate) fn of(files: &Files) -> Self {
        Self { etcd: files.get(MANIFEST), api_server: api_server(files).ok() }
    }

    /// Whether the API server starts anew. The kubelet compares pods, so a comment is no change.
    pub(crate) fn starts_api_server(&self, before: &Self) -> bool {
        self.api_server.is_some() && self.api_server != before.api_server
    }
}

/// Reacts to the changes since `before`. After a restart of the kubelet, it looks at etcd's data
/// even if the manifest is the same.
pub(crate) fn react(before: &Manifests, has_restarted: bool, io: &Io) {
    let now = files::with(|files| Manifests::of(files));
    let starts_api_server = now.starts_api_server(before);
    let has_changed = now.etcd != before.etcd;
    let database = now.etcd.filter(|_| has_changed || has_restarted).map(|manifest| {
        files::with(|files| control_plane::database(files, &String::from_utf8_lossy(&manifest)))
    });
    match database {
        // The API server has to start after etcd, or it would fill its cache with the old data.
        Some(Ok(_)) => return io.announce("start-etcd", starts_api_server),
        Some(Err(why)) => io.print(&files::with(|files| why_no_start(files, has_changed, &why))),
        None => {}
    }
    if starts_api_server {
        io.announce("restart-api-server", false);
    }
}

/// The note for a look at the manifest that has started nothing.
fn why_no_start(files: &Files, has_changed: bool, why: &str) -> String {
    match control_plane::started_directory(files).filter(|_| !has_changed) {
        Some(dir) => format!(
            "Note: etcd has started from {dir} already, and the pods keep running.\n\
             {API_SERVER_HINT}\n"
        ),
        None => format!("Note: no restored data was started. {why}\n"),
    }
}

/// The answer to a kubectl command that the model does not get: about contexts, while the API
/// server's manifest is away or wrong, and about the static pods.
pub(crate) fn answer(
    files: &Files,
    members: &Members,
    words: &[String],
) -> Option<Result<String, String>> {
    let words = Vec::from_iter(words.iter().map(String::as_str));
    if *words.first()? != "kubectl" {
        return None;
    } else if let [_, "config", "use-context", name] = *words {
        return Some(Ok(format!("Switched to context {name:?}.\n")));
    } else if api_server(files).is_err() {
        return Some(Err(format!(
            "The connection to the server 127.0.0.1:6443 was refused - did you specify the right \
             host or port?\nHint: the API server runs only while {API_SERVER_MANIFEST} is there, \
             and leads it to etcd."
        )));
    }
    // Without a leader, the model lets the command time out.
    if !members.has_leader || !words.iter().any(|word| word.ends_with("kube-system")) {
        return None;
    } else if lists_pods(&words) {
        return Some(Ok(pod_table(files)));
    }
    let (pod, name) = node_status::pods(files).into_iter().find_map(|pod| {
        let mut names = words.iter().filter_map(|word| word.rsplit('/').next());
        names.find(|name| name.starts_with(pod.name)).map(|name| (pod, name))
    })?;
    let has = |verb| words.contains(&verb);
    Some(if !pod.exists() || name != pod.full_name() {
        Err(format!(
            "Error from server (NotFound): pods {name:?} not found\nHint: `kubectl get pods -n \
             kube-system` lists the static pods."
        ))
    } else if has("describe") || has("get") {
        let manifest = files.get(pod.manifest)?;
        Ok(format!("# The static pod {}\n{}", pod.manifest, String::from_utf8_lossy(&manifest)))
    } else if has("logs") {
        Ok(node_status::log(files, members, &pod))
    } else if has("delete") {
        Ok(format!("pod {name:?} deleted\n{}", after_deletion(files, &pod)))
    } else {
        let no_exec = "Hint: etcdctl and etcdutl are on this node, so no exec is needed.";
        let hint = if pod.manifest == MANIFEST { no_exec } else { API_SERVER_HINT };
        Err(format!("error: this pod follows only its manifest, {}\n{hint}", pod.manifest))
    })
}

/// The note for a static pod that kubectl has deleted. That removes only its mirror pod.
fn after_deletion(files: &Files, pod: &Pod) -> String {
    let state = match static_pods::etcd_directory(files) {
        _ if pod.manifest != MANIFEST => API_SERVER_HINT.into(),
        Ok(directory) => format!("etcd runs on {directory}."),
        Err(why) => why,
    };
    format!(
        "Note: that was only the mirror of a static pod. The kubelet has made it again, and \
         restarts the container only when the manifest changes.\n{state}\n"
    )
}

/// Whether a command in the namespace kube-system asks for the table of its pods.
fn lists_pods(words: &[&str]) -> bool {
    let is_flag = |word: &&str| {
        word.ends_with("kube-system")
            || ["-n", "--namespace", "-o", "wide", "-owide"].contains(word)
    };
    let rest = Vec::from_iter(words.iter().copied().filter(|word| !is_flag(word)));
    matches!(*rest, [_, "get", "pods" | "pod" | "po"])
}

fn pod_table(files: &Files) -> String {
    let row = |pod: Pod| match pod.state {
        State::Absent(_) => String::new(),
        State::Exited(_) => format!("{:30}0/1     CrashLoopBackOff\n", pod.full_name()),
        State::Running => format!("{:30}1/1     Running\n", pod.full_name()),
    };
    let rows = node_status::pods(files).map(row);
    format!(
        "{:30}READY   STATUS\n{}# These are the static pods. With -A, kubectl lists the others.\n",
        "NAME",
        rows.concat()
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn kubectl_needs_the_manifest_of_the_api_server() {
        let mut files = Files::default();
        control_plane::install(&mut files);
        let mut members = Members { has_leader: false, stopped: Vec::new() };
        let list = shlex::split("kubectl get pods -n kube-system").unwrap();
        assert_eq!(answer(&files, &members, &list), None);
        members.has_leader = true;
        let ask = |files: &Files, line| answer(files, &members, &shlex::split(line).unwrap());
        let pod = ask(&files, "kubectl describe pod etcd-controlplane -n kube-system");
        assert!(pod.unwrap().unwrap().contains("--cert-file="));
        for line in ["kubectl get pods -n kube-system", "kubectl -n kube-system get po -o wide"] {
            let table = ask(&files, line).unwrap().unwrap();
            assert!(table.matches("-controlplane").count() == 2, "{line}");
        }
        let deleted = ask(&files, "kubectl delete pod kube-apiserver-controlplane -n kube-system");
        assert!(deleted.unwrap().unwrap().contains(API_SERVER_HINT));
        let deleted = ask(&files, "kubectl -n kube-system delete pod etcd-controlplane");
        assert!(deleted.unwrap().unwrap().ends_with("etcd runs on /var/lib/etcd.\n"));
        let other = ask(&files, "kubectl -n kube-system delete pod/etcd-master");
        assert!(other.unwrap().unwrap_err().contains("\"etcd-master\" not found"));
        assert_eq!(ask(&files, "kubectl get leases -n kube-system"), None);
        assert_eq!(ask(&files, "kubectl get pods"), None);
        files.remove(API_SERVER_MANIFEST);
        let switched = ask(&files, "kubectl config use-context a");
        assert_eq!(switched, Some(Ok("Switched to context \"a\".\n".into())));
        assert!(ask(&files, "kubectl get pods").unwrap().unwrap_err().contains("was refused"));
        assert_eq!(ask(&files, "curl 10.244.1.2"), None);
    }

    #[test]
    fn the_api_server_restarts_only_for_another_pod() {
        let mut files = Files::default();
        control_plane::install(&mut files);
        let first = include_str!("kube-apiserver.yaml");
        for (text, starts) in [
            (format!("{first}# a comment\n"), false),
            (first.replace("metadata:\n", "metadata:\n  annotations: {a: b}\n"), true),
            (first.replace(":2379", ":2380"), false),
            (first.into(), true),
        ] {
            let before = Manifests::of(&files);
            files.write(API_SERVER_MANIFEST, text.clone().into());
            assert_eq!(Manifests::of(&files).starts_api_server(&before), starts, "{text}");
        }
    }

    #[test]
    fn a_restart_after_a_restore_does_not_deny_it() {
        let mut files = Files::default();
        control_plane::install(&mut files);
        assert!(why_no_start(&files, false, "").contains("no restored data"));
        control_plane::note_started(&mut files);
        assert!(why_no_start(&files, false, "").contains("has started from /var/lib/etcd already"));
        assert!(why_no_start(&files, true, "").contains("no restored data"));
    }
}
