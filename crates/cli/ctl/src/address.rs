//! The forms of an endpoint.

/// Splits an endpoint as etcd's client does: into its scheme in lower case, which may be empty, and
/// `HOST:PORT` or the file of a socket. No host means this machine. It drops a URL's path, so call
/// [`check_endpoint`] before connecting.
#[must_use]
pub fn split_endpoint(endpoint: &str) -> (String, String) {
    let endpoint = endpoint.trim();
    let socket = endpoint.split_once(':').filter(|(scheme, _)| ["unix", "unixs"].contains(scheme));
    if let Some((scheme, path)) = socket {
        return (
            scheme.into(),
            path.strip_prefix("//").unwrap_or(path).trim_end_matches('/').into(),
        );
    }
    let (scheme, rest) = endpoint.split_once("://").unwrap_or(("", endpoint));
    let address = rest.split(['/', '?', '#']).next().unwrap_or_default();
    let host = if address.starts_with(':') { "localhost" } else { "" };
    (scheme.to_ascii_lowercase(), format!("{host}{address}"))
}

/// Checks that [`split_endpoint`] drops nothing of an endpoint.
///
/// # Errors
/// Fails for a URL with a path or a query, which may name another store than the root of its host.
pub fn check_endpoint(endpoint: &str) -> Result<(), String> {
    let endpoint = crate::without_login(endpoint.trim());
    let (scheme, address) = split_endpoint(&endpoint);
    let rest = endpoint.split_once("://").map_or(&*endpoint, |(_, rest)| rest);
    if scheme.starts_with("unix") || !rest.trim_end_matches('/').contains(['/', '?', '#']) {
        return Ok(());
    }
    Err(format!(
        "the endpoint of {address} has a path or a query, but requests would go to the root of \
         that host: remove it if the root is meant, or give this store a host name of its own"
    ))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn no_part_of_an_endpoint_is_ignored() {
        for whole in ["a:1", "http://a:1/", "http://ann:p/w@a:1", "unix:///run/a", "unixs:run/a"] {
            assert_eq!(check_endpoint(whole), Ok(()), "{whole}");
        }
        for more in
            ["a:1/b", "https://a/b/", "http://a?secret", "http://a/#b", "http://u:secret@a/b"]
        {
            let refusal = check_endpoint(more).expect_err(more);
            assert!(!refusal.contains("secret"), "{refusal}");
        }
    }

    #[test]
    fn endpoints_have_the_forms_that_etcdctl_takes() {
        for (endpoint, scheme, address) in [
            (":2379", "", "localhost:2379"),
            (" a:1", "", "a:1"),
            ("http://:1", "http", "localhost:1"),
            ("HTTPS://a:1/health?b#c", "https", "a:1"),
            ("http://[::1]:1?b", "http", "[::1]:1"),
            ("unix:///run/a.sock", "unix", "/run/a.sock"),
            ("unix:/run/a.sock", "unix", "/run/a.sock"),
            ("unixs:a.sock", "unixs", "a.sock"),
            ("unixs://localhost:1", "unixs", "localhost:1"),
        ] {
            assert_eq!(split_endpoint(endpoint), (scheme.into(), address.into()));
        }
    }
}
