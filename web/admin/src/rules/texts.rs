//! Permissions, and the start of a new member, in words.

use api::auth::Permission;
use api::cluster::{Member, RELAY_URL_SUFFIX};
use api::prefix_end;
use kvorum_web::keys::rules::link;
use kvorum_web::page::rules::section::keys_address;
use kvorum_web::shared::rules::bytes::with_signs;

/// The keys of a permission in words, and the address at which they are shown.
pub(crate) fn describe(Permission { key, range_end, .. }: &Permission) -> (String, Option<String>) {
    let [name, end] = [key, range_end].map(|key| with_signs(key));
    match (&**key, &**range_end) {
        ([] | [0], [0]) => ("all keys".into(), Some(keys_address(b"", b""))),
        (_, []) => (format!("the key {name}"), Some(link::to(key, None))),
        _ if *range_end == prefix_end(key) => {
            (format!("the prefix {name}"), Some(keys_address(key, b"")))
        }
        (_, [0]) => (format!("all keys from {name} on"), None),
        _ => (format!("the keys from {name} to before {end}"), None),
    }
}

/// Says how to start a server that was added.
pub(crate) fn start_hint(name: &str, url: &str, members: &[Member]) -> String {
    let mut cluster = format!("{name}={url}");
    for member in members.iter().filter(|member| !member.name.is_empty()) {
        for url in member.peer_urls.iter().filter(|url| !url.ends_with(RELAY_URL_SUFFIX)) {
            cluster += &format!(",{}={url}", member.name);
        }
    }
    let (files, flags) = match cluster.contains("=https://") {
        true => (
            " a certificate for its peer URL,",
            " --peer-cert-file CERT --peer-key-file KEY --peer-trusted-ca-file CA",
        ),
        false => ("", ""),
    };
    format!(
        "{name} is added. Start it with an empty directory,{files} its own --listen-… URLs, and:\n\
         kvorum server --name {name} --initial-advertise-peer-urls {url} --initial-cluster-state \
         existing --initial-cluster {cluster}{flags}"
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_peer_with_https_is_started_with_certificates() {
        let hint = |url| start_hint("d", url, &[]);
        assert!(hint("https://d:2380").ends_with("--peer-trusted-ca-file CA"));
        assert!(hint("http://d:2380").ends_with("--initial-cluster d=http://d:2380"));
    }

    #[test]
    fn ranges_are_named_as_people_grant_them() {
        for (key, range_end, text) in [
            ("\0", "\0", "all keys"),
            ("a/", "a0", "the prefix a/"),
            ("a", "", "the key a"),
            ("a", "\0", "all keys from a on"),
            ("a", "c", "the keys from a to before c"),
        ] {
            let (key, range_end) = (key.into(), range_end.into());
            assert_eq!(describe(&Permission { perm_type: 0, key, range_end }).0, text);
        }
    }
}
