//! Plays the kubelet of the control plane node: it starts etcd and the model's API server anew when
//! a command has changed their manifests, and answers for their static pods.

use crate::control_plane::{self, API_SERVER_MANIFEST, MANIFEST};
use crate::files::{self, Files};
use crate::io::Io;
use crate::static_pods::api_server;

/// How the API server is restarted, which people try in other ways first.
pub(crate) const API_SERVER_HINT: &str = "Hint: the API server is a static pod. To restart it, \
    move kube-apiserver.yaml out of /etc/kubernetes/manifests and back.";

/// The static pods, and their manifests.
const PODS: [(&str, &str); 2] =
    [("etcd-controlplane", MANIFEST), ("kube-apiserver-controlplane", API_SERVER_MANIFEST)];

/// The manifests that the kubelet sees.
#[derive(PartialEq, Eq)]
pub(crate) struct Manifests {
    etcd: Option<api::Bytes>,
    has_api_server: bool,
}

impl Manifests {
    pub(crate) fn of(files: &Files) -> Self {
        Self { etcd: files.get(MANIFEST), has_api_server: api_server(files).is_ok() }
    }
}

/// Reacts to the changes since `before`. After a restart of the kubelet, it looks at etcd's data
/// even if the manifest is the same.
pub(crate) fn react(before: &Manifests, has_restarted: bool, io: &Io) {
    let now = files::with(|files| Manifests::of(files));
    let starts_api_server = now.has_api_server && !before.has_api_server;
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
pub(crate) fn answer(files: &Files, words: &[String]) -> Option<Result<String, String>> {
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
    if !words.iter().any(|word| word.ends_with("kube-system")) {
        return None;
    } else if lists_pods(&words) {
        return Some(Ok(static_pods(files)));
    }
    let names = |pod: &str| {
        words.iter().any(|word| word.starts_with(pod) || word.contains(&format!("/{pod}")))
    };
    let (path, hint) = match (names("etcd"), names("kube-apiserver")) {
        (true, _) => {
            (MANIFEST, "Hint: etcdctl and etcdutl are on this node, so no exec is needed.")
        }
        (_, true) => (API_SERVER_MANIFEST, API_SERVER_HINT),
        _ => return None,
    };
    let manifest = files.get(path)?;
    Some(match words.contains(&"describe") || words.contains(&"get") {
        true => Ok(format!("# The static pod {path}\n{}", String::from_utf8_lossy(&manifest))),
        false => Err(format!("error: this pod follows only its manifest, {path}\n{hint}")),
    })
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

fn static_pods(files: &Files) -> String {
    let pods = PODS.iter().filter(|(_, manifest)| files.get(manifest).is_some());
    let rows = Vec::from_iter(pods.map(|(name, _)| format!("{name:30}1/1     Running\n")));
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
        let ask = |files: &Files, line| answer(files, &shlex::split(line).unwrap());
        let pod = ask(&files, "kubectl describe pod etcd-controlplane -n kube-system");
        assert!(pod.unwrap().unwrap().contains("--cert-file="));
        for line in ["kubectl get pods -n kube-system", "kubectl -n kube-system get po -o wide"] {
            let table = ask(&files, line).unwrap().unwrap();
            assert!(PODS.iter().all(|(name, _)| table.contains(name)), "{line}");
        }
        let deleted = ask(&files, "kubectl delete pod kube-apiserver-controlplane -n kube-system");
        assert!(deleted.unwrap().unwrap_err().ends_with(API_SERVER_HINT));
        assert_eq!(ask(&files, "kubectl get leases -n kube-system"), None);
        assert_eq!(ask(&files, "kubectl get pods"), None);
        files.remove(API_SERVER_MANIFEST);
        let switched = ask(&files, "kubectl config use-context a");
        assert_eq!(switched, Some(Ok("Switched to context \"a\".\n".into())));
        assert!(ask(&files, "kubectl get pods").unwrap().unwrap_err().contains("was refused"));
        assert_eq!(ask(&files, "curl 10.244.1.2"), None);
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
