//! The files of a control plane node as kubeadm lays them out, for practising the backup and the
//! restore of Kubernetes' etcd on a cluster in the browser. The certificates are only names: their
//! paths are checked, and nothing is encrypted.

use api::Bytes;
use ctl::Target;
use serde_yaml_ng::Value;

use crate::endpoints::is_loopback;
use crate::files::{Files, absolute};

pub(crate) const MANIFEST: &str = "/etc/kubernetes/manifests/etcd.yaml";
pub(crate) const API_SERVER_MANIFEST: &str = "/etc/kubernetes/manifests/kube-apiserver.yaml";
const PKI: &str = "/etc/kubernetes/pki";
/// The data directory with which the manifest begins.
const DATA_DIR: &str = "/var/lib/etcd";
/// The database within a data directory.
pub(crate) const DATABASE: &str = "member/snap/db";
/// A file that a data directory has once etcd has run on it.
const IN_USE: &str = "member/wal/0.tmp";
/// The file that names the restored directory from which etcd has started last.
const STARTED: &str = "/etc/kubernetes/.started";

/// A file that the node has as soon as it is set up.
const INSTALLED: &str = "/var/lib/kubelet/config.yaml";

/// The pairs of certificate and key that etcd's authority has signed, and the others.
const OF_ETCD: [&str; 5] =
    ["etcd/ca", "etcd/server", "etcd/peer", "etcd/healthcheck-client", "apiserver-etcd-client"];
const OF_KUBERNETES: [&str; 2] = ["ca", "apiserver"];

const FLAGS_HINT: &str = "Hint: --cacert, --cert and --key are --trusted-ca-file, --cert-file and \
    --key-file in /etc/kubernetes/manifests/etcd.yaml.";

/// Creates the node's files, unless they exist.
pub(crate) fn install(files: &mut Files) {
    // Manifests may have been moved away. A tab from an older build lacks that of the API server.
    if files.get(INSTALLED).is_some() {
        return;
    }
    files.write(INSTALLED, b"staticPodPath: /etc/kubernetes/manifests\n".into());
    files.write(API_SERVER_MANIFEST, include_str!("kube-apiserver.yaml").into());
    if files.get(MANIFEST).is_some() {
        return;
    }
    files.write(MANIFEST, include_str!("etcd.yaml").into());
    files.write(&format!("{DATA_DIR}/{DATABASE}"), Vec::new());
    for name in OF_ETCD.iter().chain(&OF_KUBERNETES) {
        files.write(&format!("{PKI}/{name}.crt"), format!("The certificate of {name}.\n").into());
        files.write(&format!("{PKI}/{name}.key"), format!("The private key of {name}.\n").into());
    }
}

/// Gives the node its first files again, and removes all restored directories beside its own.
pub(crate) fn reset(files: &mut Files) {
    files.remove("/etc/kubernetes");
    files.remove("/var/lib");
    install(files);
}

/// The path of etcd's manifest, which may have been moved out of the kubelet's sight.
pub(crate) fn manifest_path(files: &Files) -> String {
    let mut paths = files.iter().map(|(path, _)| path);
    let moved = paths.find(|path| files.get(MANIFEST).is_none() && path.ends_with("/etcd.yaml"));
    moved.map_or(MANIFEST, String::as_str).into()
}

/// Whether a path is one of the node's own files or directories, or contains one.
pub(crate) fn is_own(path: &str) -> bool {
    let path = absolute(path) + "/";
    let overlaps = |own: String| own.starts_with(&path) || path.starts_with(&own);
    ["/etc/kubernetes", DATA_DIR].iter().any(|own| overlaps(format!("{own}/")))
}

/// Whether a file is one of those that the node has from the beginning.
pub(crate) fn is_installed(files: &Files, path: &str) -> bool {
    let mut node = Files::default();
    install(&mut node);
    node.get(path).and(files.get(path)).is_some()
}

/// Refuses the settings with which etcdctl would not get through to this node's etcd, in etcdctl's
/// words. A command without any settings for TLS is accepted.
pub(crate) fn check_tls(files: &Files, target: &Target) -> Result<(), String> {
    let uses = |scheme| target.endpoints.iter().any(|endpoint| is_loopback(endpoint, scheme));
    if !target.tls && !uses("https://") {
        return Ok(());
    } else if uses("http://") {
        return Err(
            "context deadline exceeded\nHint: this etcd listens on https://, not http://.".into()
        );
    }
    tls_error(files, target).map_or(Ok(()), |error| Err(format!("{error}\n{FLAGS_HINT}")))
}

fn tls_error(files: &Files, target: &Target) -> Option<String> {
    let pair = target.certificate.iter().flat_map(|(certificate, key)| [certificate, key]);
    if let Some(path) = pair.chain(&target.authority).find(|path| files.get(path).is_none()) {
        return Some(format!("open {path}: no such file or directory"));
    }
    let name = |path: &String, suffix| {
        let path = absolute(path);
        Some(path.strip_prefix(PKI)?.strip_prefix('/')?.strip_suffix(suffix)?.to_owned())
    };
    let client = match target.certificate.as_ref().map(|(a, b)| (name(a, ".crt"), name(b, ".key")))
    {
        Some((None, _)) => {
            return Some("tls: failed to find certificate PEM data in certificate input".into());
        }
        Some((_, None)) => {
            return Some(
                "tls: found a certificate rather than a key in the PEM for the private key".into(),
            );
        }
        Some((certificate, key)) if certificate != key => {
            return Some("tls: private key does not match public key".into());
        }
        pair => pair.and_then(|(certificate, _)| certificate),
    };
    let authority = target.authority.as_ref().and_then(|path| name(path, ".crt"));
    let handshake = match authority.as_deref() {
        Some("etcd/ca" | "etcd/server") => None,
        _ if target.skip_verify => None,
        _ => {
            Some("tls: failed to verify certificate: x509: certificate signed by unknown authority")
        }
    };
    let is_trusted = client.is_some_and(|client| OF_ETCD.contains(&&*client));
    let why = handshake.or((!is_trusted).then_some("remote error: tls: certificate required"))?;
    Some(format!("context deadline exceeded ({why})"))
}

/// The restored database from which etcd would start with this manifest. The error says what a real
/// node would do instead.
pub(crate) fn database(files: &Files, manifest: &str) -> Result<Bytes, String> {
    let pod: Value = text_file::yaml::parse(manifest.as_bytes()).map_err(|error| {
        format!("The kubelet cannot read this manifest, and would stop etcd: {error}.")
    })?;
    let dir = host_directory(&pod)?;
    match files.get(&format!("{dir}/{DATABASE}")) {
        Some(_) if files.get(&format!("{dir}/{IN_USE}")).is_some() => Err(format!(
            "etcd has run on {dir} already, and would go on there with its later writes. To go \
             back to a backup, restore it into a new directory."
        )),
        Some(database) if !database.is_empty() => Ok(database),
        Some(_) => Err(format!(
            "etcd still gets the node's old directory, {dir}. Change the path of the volume \
             etcd-data, under hostPath, to the directory that you have restored."
        )),
        None if files.get(&dir).is_some() => Err(format!(
            "{dir} is a file, and etcd needs a directory: `etcdutl snapshot restore {dir} \
             --data-dir DIRECTORY` creates one."
        )),
        None => Err(format!(
            "There is no {dir}/{DATABASE}, so etcd would start with no keys at all. The path must \
             be exactly the --data-dir of your restore."
        )),
    }
}

pub(crate) fn note_started(files: &mut Files) {
    if let Some(dir) = named_directory(files) {
        files.write(&format!("{dir}/{IN_USE}"), Vec::new());
        files.write(STARTED, dir.into());
    }
}

/// The restored directory that the manifest names, if etcd has started from it last.
pub(crate) fn started_directory(files: &Files) -> Option<String> {
    let dir = named_directory(files)?;
    let has = |name| files.get(&format!("{dir}/{name}")).is_some();
    (files.get(STARTED)? == dir && has(IN_USE) && has(DATABASE)).then_some(dir)
}

/// The directory that the manifest names, if it has the data that the members serve.
pub(crate) fn served_directory(files: &Files) -> Option<String> {
    if files.get(STARTED).is_some() {
        return started_directory(files);
    }
    // Only the node's first directory has an empty database.
    let is_first = files.get(&format!("{DATA_DIR}/{DATABASE}"))?.is_empty();
    named_directory(files).filter(|dir| is_first && dir == DATA_DIR)
}

fn named_directory(files: &Files) -> Option<String> {
    host_directory(&text_file::yaml::parse(&files.get(MANIFEST)?).ok()?).ok()
}

/// Follows `--data-dir` through the container's mounts to a directory of the node.
pub(crate) fn host_directory(pod: &Value) -> Result<String, String> {
    let data_dir = flag(pod, "--data-dir").map(absolute);
    let data_dir = data_dir.ok_or("The command lacks --data-dir, so etcd would start empty.")?;
    host_path(pod, &data_dir).ok_or_else(|| {
        format!(
            "--data-dir is a path inside the container, and no volume is mounted at {data_dir}: \
             etcd would start with no keys at all. Leave --data-dir and mountPath as they were, \
             and change the path under hostPath."
        )
    })?
}

/// The node's path for a path inside the container; `None` if no volume is mounted there.
pub(crate) fn host_path(pod: &Value, inside: &str) -> Option<Result<String, String>> {
    let mounts = items(&pod["spec"]["containers"][0]["volumeMounts"]).filter_map(|mount| {
        let rest = inside.strip_prefix(&absolute(mount["mountPath"].as_str()?))?;
        (rest.is_empty() || rest.starts_with('/')).then_some((&mount["name"], rest))
    });
    let (name, rest) = mounts.min_by_key(|(_, rest)| rest.len())?;
    let volume = items(&pod["spec"]["volumes"]).find(|volume| volume["name"] == *name);
    Some(match volume.and_then(|volume| volume["hostPath"]["path"].as_str()) {
        Some(path) if path.starts_with('/') => Ok(absolute(path) + rest),
        Some(path) => Err(format!("A hostPath begins with a slash: write {}.", absolute(path))),
        None => Err(format!("The mount of {inside} has no volume with a hostPath of that name.")),
    })
}

/// The words of a pod's command.
pub(crate) fn command(pod: &Value) -> impl Iterator<Item = &str> {
    items(&pod["spec"]["containers"][0]["command"]).filter_map(Value::as_str)
}

/// The value of a flag in a pod's command. Of several, the last one counts.
pub(crate) fn flag<'a>(pod: &'a Value, name: &str) -> Option<&'a str> {
    command(pod).filter_map(|word| word.strip_prefix(name)?.strip_prefix('=')).last()
}

fn items(list: &Value) -> impl Iterator<Item = &Value> {
    list.as_sequence().into_iter().flatten()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn node() -> Files {
        let mut files = Files::default();
        install(&mut files);
        files.write("/opt/a.db", vec![1]);
        files.write("/var/lib/new/member/snap/db", vec![2]);
        files
    }

    /// The error for an authority, a certificate and a key below the directory of certificates.
    fn tls(names: [&str; 3]) -> String {
        let [authority, certificate, key] =
            names.map(|name| (!name.is_empty()).then(|| format!("{PKI}/{name}")));
        let endpoints = vec!["https://127.0.0.1:2379".into()];
        let certificate = certificate.zip(key);
        let target = Target { endpoints, authority, certificate, ..<_>::default() };
        check_tls(&node(), &target).err().unwrap_or_default()
    }

    #[test]
    fn only_the_right_certificates_get_through() {
        for client in OF_ETCD {
            assert_eq!(
                tls(["etcd/ca.crt", &format!("{client}.crt"), &format!("{client}.key")]),
                ""
            );
        }
        for (names, error) in [
            (["etcd/ca.crt", "server.crt", "etcd/server.key"], "pki/server.crt: no such file"),
            (["ca.crt", "etcd/server.crt", "etcd/server.key"], "unknown authority"),
            (["", "", ""], "unknown authority"),
            (["etcd/ca.crt", "", ""], "certificate required"),
            (["etcd/ca.crt", "apiserver.crt", "apiserver.key"], "certificate required"),
            (["etcd/ca.crt", "etcd/server.crt", "etcd/peer.key"], "does not match"),
            (["etcd/ca.crt", "etcd/server.key", "etcd/server.crt"], "failed to find certificate"),
        ] {
            assert!(tls(names).contains(error) && tls(names).ends_with(FLAGS_HINT), "{names:?}");
        }
        let plain = Target { endpoints: vec!["127.0.0.1:2379".into()], ..<_>::default() };
        assert_eq!(check_tls(&node(), &plain), Ok(()));
        let http = Target { endpoints: vec!["http://127.0.0.1:2379".into()], tls: true, ..plain };
        assert!(check_tls(&node(), &http).unwrap_err().contains("listens on https"));
    }

    #[test]
    fn etcd_starts_from_the_directory_that_is_mounted_at_its_data_dir() {
        let edited = |old: &str, new: &str| {
            let manifest =
                include_str!("etcd.yaml").replace(&format!("{old}\n"), &format!("{new}\n"));
            database(&node(), &manifest)
        };
        let path = |new: &str| edited(" path: /var/lib/etcd", &format!(" path: {new}"));
        assert_eq!(path("/var/lib/new/").unwrap(), vec![2]);
        assert_eq!(edited("/var/lib/etcd", "/var/lib/new").unwrap(), vec![2]);
        for (result, error) in [
            (path("/var/lib/etcd"), "old directory"),
            (path("/var/lib/new/member"), "no keys at all"),
            (path("/opt/a.db"), "is a file"),
            (path("new"), "write /root/new"),
            (path("[a"), "cannot read this manifest"),
            (edited("dir=/var/lib/etcd", "dir=/var/lib/new"), "inside the container"),
            (edited("dir=/var/lib/etcd", "dir=/var/lib/etcd-new"), "inside the container"),
        ] {
            assert!(result.clone().unwrap_err().contains(error), "{result:?}");
        }
    }
}
