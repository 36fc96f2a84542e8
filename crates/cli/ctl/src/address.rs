//! The forms of an endpoint.

/// Splits an endpoint as etcd's client does: into its scheme in lower case, which may be empty, and
/// `HOST:PORT` or the file of a socket. No host means this machine.
///
/// # Errors
/// Fails for a URL with a path or a query, which may name another store than the root of its host.
pub fn split_endpoint(endpoint: &str) -> Result<(String, String), String> {
    let endpoint = crate::without_login(endpoint.trim());
    let (scheme, rest) = split_scheme(&endpoint);
    if matches!(&*scheme, "unix" | "unixs") {
        return Ok((scheme, rest.into()));
    }
    let rest = rest.trim_end_matches('/');
    if let Some((address, _)) = rest.split_once(['/', '?', '#']) {
        return Err(format!(
            "the endpoint of {address} has a path or a query, but requests would go to the root of \
             that host: remove it if the root is meant, or give this store a host name of its own"
        ));
    }
    let host = if rest.starts_with(':') { "localhost" } else { "" };
    Ok((scheme, format!("{host}{rest}")))
}

/// The scheme of an endpoint in lower case, or an empty text if it has none.
#[must_use]
pub fn endpoint_scheme(endpoint: &str) -> String {
    split_scheme(endpoint.trim()).0
}

fn split_scheme(endpoint: &str) -> (String, &str) {
    let socket = endpoint.split_once(':').filter(|(scheme, _)| matches!(*scheme, "unix" | "unixs"));
    let (scheme, rest) = match socket {
        Some((scheme, file)) => (scheme, file.strip_prefix("//").unwrap_or(file)),
        None => endpoint.split_once("://").unwrap_or(("", endpoint)),
    };
    (scheme.to_ascii_lowercase(), rest)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn no_part_of_an_endpoint_is_ignored() {
        for more in [
            "a:1/b",
            "https://a/b/",
            "http://a?secret",
            "http://a/#b",
            "http://u:secret@a/b",
            "http://a:1/stores/ann@b",
            "http://u:secret/secret@a",
        ] {
            for endpoint in [more, &crate::without_login(more)] {
                let refusal = split_endpoint(endpoint).expect_err(endpoint);
                assert!(!refusal.contains("secret"), "{refusal}");
            }
        }
    }

    #[test]
    fn endpoints_have_the_forms_that_etcdctl_takes() {
        for (endpoint, scheme, address) in [
            (":2379", "", "localhost:2379"),
            (" a:1", "", "a:1"),
            ("http://:1", "http", "localhost:1"),
            ("HTTPS://a:1/", "https", "a:1"),
            ("http://ann:pw@[::1]:1", "http", "[::1]:1"),
            ("unix:///run/a.sock", "unix", "/run/a.sock"),
            ("unix:/run/a.sock", "unix", "/run/a.sock"),
            ("unixs:a.sock", "unixs", "a.sock"),
            ("unixs://localhost:1", "unixs", "localhost:1"),
        ] {
            assert_eq!(split_endpoint(endpoint), Ok((scheme.into(), address.into())));
            assert_eq!(endpoint_scheme(endpoint), scheme);
        }
    }
}
