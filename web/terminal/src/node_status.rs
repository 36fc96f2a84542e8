//! `crictl`, `journalctl` and `systemctl status`, with which people look for a fault of the control
//! plane. Each answer follows from the node's manifests and from the state of the members.

use serde_yaml_ng::Value;

use crate::control_plane::{API_SERVER_MANIFEST, MANIFEST, flag};
use crate::files::Files;
use crate::{origins, static_pods};

/// The address at which etcd serves its clients.
const ETCD_URL: &str = "https://127.0.0.1:2379";
/// The number of characters of a container's id that `crictl ps` shows.
const ID_CHARS: usize = 13;
const CRICTL_USAGE: &str = "crictl: only `crictl ps [-a]` and `crictl logs ID` work here.\nHint: \
    to restart a static pod, move its manifest out of /etc/kubernetes/manifests and back.";

/// The state of etcd's members.
#[derive(Debug)]
pub(crate) struct Members {
    pub(crate) has_leader: bool,
    /// The names of the voters that do not run.
    pub(crate) stopped: Vec<String>,
}

/// What the kubelet makes of a manifest.
#[derive(Debug, PartialEq, Eq)]
pub(crate) enum State {
    /// The kubelet has no pod: the manifest is away, or is not YAML.
    Absent(String),
    Exited(String),
    Running,
}

/// A static pod, with its only container.
pub(crate) struct Pod {
    /// The name of the container.
    pub(crate) name: &'static str,
    pub(crate) manifest: &'static str,
    pub(crate) state: State,
    /// The id of the container, which changes with the manifest.
    id: String,
    spec: Value,
}

impl Pod {
    /// The name of the pod, as kubectl shows it.
    pub(crate) fn full_name(&self) -> String {
        format!("{}-controlplane", self.name)
    }

    pub(crate) fn exists(&self) -> bool {
        !matches!(self.state, State::Absent(_))
    }
}

/// The pods of etcd and of the API server.
pub(crate) fn pods(files: &Files) -> [Pod; 2] {
    let pod = |name, manifest, judged: Result<(), String>| {
        let text = files.get(manifest);
        let spec = text.as_ref().and_then(|text| text_file::yaml::parse::<Value>(text).ok());
        let state = match judged {
            Ok(()) => State::Running,
            Err(why) if spec.is_none() => State::Absent(why),
            Err(why) => State::Exited(why),
        };
        let id = origins::fingerprint(&text.unwrap_or_default())[..ID_CHARS].into();
        Pod { name, manifest, state, id, spec: spec.unwrap_or_default() }
    };
    [
        pod("etcd", MANIFEST, static_pods::etcd_directory(files).map(drop)),
        pod("kube-apiserver", API_SERVER_MANIFEST, static_pods::api_server(files).map(drop)),
    ]
}

/// Answers a line that asks for the state of the node; `None` for any other line.
pub(crate) fn run(
    files: &Files,
    members: &Members,
    words: &[String],
) -> Option<Result<String, String>> {
    let words = Vec::from_iter(words.iter().map(String::as_str));
    let names = |unit: &str| words.iter().any(|it| it.trim_end_matches(".service").ends_with(unit));
    let other_unit = ["etcd", "kube-apiserver"].into_iter().find(|unit| names(unit));
    let is_status = words.contains(&"status") || words.contains(&"is-active");
    // As in `-u NAME`, `-xeu NAME` and `--unit=NAME`.
    let is_unit_flag = |word: &&str| match word.strip_prefix("--") {
        Some(long) => long.starts_with("unit"),
        None => word.starts_with('-') && word.contains('u'),
    };
    Some(match *words {
        ["crictl", ref rest @ ..] => crictl(files, members, rest),
        ["journalctl", ..] | ["systemctl" | "service", ..]
            if let Some(unit) = other_unit.filter(|_| is_status || words[0] == "journalctl") =>
        {
            Err(format!(
                "Unit {unit}.service could not be found.\nHint: {unit} is a static pod. `crictl ps \
                 -a` shows its container, and `crictl logs ID` its log."
            ))
        }
        ["journalctl", ..] if words.iter().any(is_unit_flag) && !names("kubelet") => {
            Err("The only unit here is the kubelet: `journalctl -u kubelet`.".into())
        }
        ["journalctl", ..] => Ok(journal(files)),
        ["systemctl" | "service", ..] if is_status && !names("kubelet") => {
            Err("The only unit here is the kubelet: `systemctl status kubelet`.".into())
        }
        ["systemctl", "is-active", ..] => Ok("active\n".into()),
        ["systemctl" | "service", ..] if is_status => Ok(format!(
            "● kubelet.service - kubelet: The Kubernetes Node Agent\n     Active: active \
             (running)\n\n{}",
            journal(files)
        )),
        _ => return None,
    })
}

/// What the kubelet has to say about each pod.
fn journal(files: &Files) -> String {
    let line = |pod: &Pod| {
        let name = format!("pod=\"kube-system/{}\"", pod.full_name());
        match &pod.state {
            State::Running => format!("kubelet: \"Pod is running\" {name}\n"),
            State::Absent(why) => format!("kubelet: \"Pod is not started\" {name}: {why}\n"),
            State::Exited(_) => format!(
                "kubelet: \"Error syncing pod, skipping\" {name} err=\"CrashLoopBackOff: back-off \
                 restarting failed container={}\" id={}\n",
                pod.name, pod.id
            ),
        }
    };
    pods(files).iter().map(line).collect()
}

fn crictl(files: &Files, members: &Members, words: &[&str]) -> Result<String, String> {
    let pods = pods(files);
    let command = words.iter().position(|word| ["ps", "logs"].contains(word));
    match &words[command.ok_or(CRICTL_USAGE)?..] {
        ["ps", flags @ ..] => containers(&pods, flags),
        [_, rest @ ..] => {
            let is_named = |pod: &&Pod| {
                // The number after `--tail` is no id.
                let ids = (0..rest.len()).filter(|at| *at == 0 || rest[at - 1] != "--tail");
                let mut ids = ids.map(|at| rest[at]).filter(|word| !word.is_empty());
                pod.exists() && ids.any(|word| pod.id.starts_with(word) || word == pod.name)
            };
            let missing =
                "crictl: there is no such container.\nHint: `crictl ps -a` shows the ids.";
            Ok(log(files, members, pods.iter().find(is_named).ok_or(missing)?))
        }
        [] => Err(CRICTL_USAGE.into()),
    }
}

fn containers(pods: &[Pod], flags: &[&str]) -> Result<String, String> {
    let (mut shows_all, mut is_quiet, mut name) = (false, false, "");
    let mut flags = flags.iter().flat_map(|flag| flag.split('='));
    while let Some(flag) = flags.next() {
        match flag {
            "-a" | "--all" => shows_all = true,
            "-q" | "--quiet" => is_quiet = true,
            "-aq" | "-qa" => (shows_all, is_quiet) = (true, true),
            "--name" => name = flags.next().ok_or("crictl: --name needs a value")?,
            _ => return Err(format!("crictl: {flag} is not known here, only -a, -q and --name")),
        }
    }
    let row = |id: &str, state: &str, name: &str, pod: &str| match is_quiet {
        true => format!("{id}\n"),
        false => format!("{id:15}{state:9}{name:16}{pod}\n"),
    };
    let mut table = if is_quiet { String::new() } else { row("CONTAINER", "STATE", "NAME", "POD") };
    for pod in pods.iter().filter(|pod| pod.name.contains(name)) {
        match pod.state {
            State::Running => table += &row(&pod.id, "Running", pod.name, &pod.full_name()),
            State::Exited(_) if shows_all => {
                table += &row(&pod.id, "Exited", pod.name, &pod.full_name());
            }
            _ => {}
        }
    }
    Ok(table)
}

/// The last lines of a container's log.
pub(crate) fn log(files: &Files, members: &Members, pod: &Pod) -> String {
    let servers = flag(&pod.spec, "--etcd-servers").filter(|_| pod.manifest != MANIFEST);
    let is_right = |url: &str| url.replace("//localhost:", "//127.0.0.1:") == ETCD_URL;
    match (&pod.state, servers) {
        (State::Exited(_), Some(servers)) if !servers.split(',').any(is_right) => format!(
            "W grpc: addrConn.createTransport failed to connect to {servers}\nF Error creating \
             leases: error creating storage factory: context deadline exceeded\n"
        ),
        (State::Exited(why) | State::Absent(why), _) => format!("F {why}\n"),
        (State::Running, Some(servers)) => {
            let timeout = "E apiserver received an error: etcdserver: request timed out\n";
            let fault = if members.has_leader { "" } else { timeout };
            format!("I Using etcd at {servers}\nI Serving securely on 127.0.0.1:6443\n{fault}")
        }
        (State::Running, None) => {
            let directory = static_pods::etcd_directory(files).unwrap_or_default();
            let mut lines = format!("info  the node's {directory} is the data directory\n");
            lines += &format!("info  serving client traffic securely at {ETCD_URL}\n");
            for name in &members.stopped {
                lines += &format!("warn  failed to reach member {name}: connection refused\n");
            }
            let election = "warn  no leader: an election needs a majority of the members\n";
            lines + if members.has_leader { "info  the cluster has a leader\n" } else { election }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{control_plane, file_changes};

    const HEALTHY: Members = Members { has_leader: true, stopped: Vec::new() };

    fn node(edit: Option<(&str, &str)>) -> Files {
        let mut files = Files::default();
        control_plane::install(&mut files);
        if let Some((script, path)) = edit {
            file_changes::substitute(&mut files, &["-i", script, path].map(Into::into)).unwrap();
        }
        files
    }

    fn ask(files: &Files, members: &Members, line: &str) -> Result<String, String> {
        run(files, members, &shlex::split(line).unwrap()).unwrap()
    }

    #[test]
    fn an_api_server_with_the_wrong_etcd_has_exited_and_its_log_names_the_address() {
        let files = node(Some(("s/:2379/:2380/", API_SERVER_MANIFEST)));
        let ask = |line: &str| ask(&files, &HEALTHY, line).unwrap();
        assert!(ask("crictl ps").contains("Running  etcd") && !ask("crictl ps").contains("kube"));
        assert!(ask("crictl ps -a").contains("Exited   kube-apiserver"));
        let id = ask("crictl ps -aq --name=kube-apiserver");
        let log = ask(&format!("crictl logs --tail 5 {}", &id[..5]));
        assert!(log.contains("connect to https://127.0.0.1:2380"), "{log}");
        for line in ["journalctl -u kubelet --no-pager", "systemctl status kubelet.service"] {
            assert!(ask(line).contains("failed container=kube-apiserver"), "{line}");
        }
    }

    #[test]
    fn a_manifest_that_is_not_yaml_has_no_container() {
        let files = node(Some(("s/kind: Pod/kind: {Pod/", MANIFEST)));
        assert!(!ask(&files, &HEALTHY, "crictl ps -a").unwrap().contains("etcd"));
        assert!(ask(&files, &HEALTHY, "crictl logs etcd").is_err());
        assert!(ask(&files, &HEALTHY, "journalctl -xeu kubelet").unwrap().contains("cannot read"));
    }

    #[test]
    fn logs_follow_the_members() {
        let (files, lost) = (node(None), Members { has_leader: false, stopped: vec!["2".into()] });
        for (line, fault) in [
            ("crictl logs etcd", "failed to reach member 2"),
            ("crictl logs etcd", "no leader"),
            ("crictl logs kube-apiserver", "request timed out"),
        ] {
            assert!(ask(&files, &lost, line).unwrap().contains(fault), "{fault}");
            assert!(!ask(&files, &HEALTHY, line).unwrap().contains(fault), "{fault}");
        }
    }

    #[test]
    fn other_units_and_commands_are_refused() {
        let files = node(None);
        for line in [
            "systemctl status etcd",
            "systemctl status docker",
            "journalctl -u etcd.service",
            "journalctl -xeu containerd",
            "crictl rm etcd",
            "crictl ps -o json",
            "crictl logs",
        ] {
            assert!(ask(&files, &HEALTHY, line).is_err(), "{line}");
        }
        assert_eq!(run(&files, &HEALTHY, &["systemctl".into(), "restart".into()]), None);
    }
}
