//! The HTTP proxies that `HTTPS_PROXY` and its like name, for the requests to a bucket.

use http::Uri;
use hyper_util::client::proxy::matcher::{Intercept, Matcher};

/// The link-local addresses, at which a machine gets its credentials.
const LINK_LOCAL: &str = "169.254.0.0/16";

pub(super) struct Proxies {
    /// The rules for each scheme, or why its proxy cannot be used.
    http: Option<Result<Matcher, String>>,
    https: Option<Result<Matcher, String>>,
    /// The exceptions as they are written. `Matcher` knows none of the form `HOST:PORT`.
    exceptions: Vec<String>,
}

impl Proxies {
    /// Reads the variables. The `local` URLs give credentials to this machine, so that a proxy must
    /// not see them; neither must it see those at link-local addresses.
    pub(super) fn new(
        variable: impl Fn(&str) -> Option<String>,
        local: impl Iterator<Item = String>,
    ) -> Self {
        let first =
            |names: &[&'static str]| names.iter().find_map(|&name| Some((name, variable(name)?)));
        let listed = first(&["AWS_PROXY_EXCLUDES", "no_proxy", "NO_PROXY"]).unwrap_or_default().1;
        let listed = listed.split([',', ' ']).chain([LINK_LOCAL]).map(|entry| match entry {
            // For `Matcher`, a star stands only for names, and only alone.
            "*" => "*,0.0.0.0/0,::/0".to_owned(),
            entry => entry.trim_start_matches('*').to_owned(),
        });
        let local = local.filter_map(|url| Some(url.parse::<Uri>().ok()?.authority()?.to_string()));
        let exceptions: Vec<String> = listed.chain(local).collect();
        let rules = |lower, upper| {
            let (name, url) = first(&["AWS_PROXY_URL", lower, upper, "all_proxy", "ALL_PROXY"])?;
            Some(matcher(name, &url, exceptions.join(",")))
        };
        let (http, https) =
            (rules("http_proxy", "HTTP_PROXY"), rules("https_proxy", "HTTPS_PROXY"));
        Self { http, https, exceptions }
    }

    /// The proxy through which a URL is reached, if any.
    pub(super) fn to(&self, url: &Uri) -> Result<Option<Intercept>, String> {
        let is_exception = |entry: &String| url.authority().is_some_and(|own| own == entry);
        let rules = if url.scheme_str() == Some("http") { &self.http } else { &self.https };
        let Some(rules) = rules.as_ref().filter(|_| !self.exceptions.iter().any(is_exception))
        else {
            return Ok(None);
        };
        let proxy = rules.as_ref()?.intercept(url);
        match proxy.as_ref().and_then(|proxy| proxy.uri().scheme_str()) {
            None | Some("http" | "https") => Ok(proxy),
            Some(scheme) => Err(format!(
                "a proxy is http:// or https://, not {scheme}://; set HTTPS_PROXY or NO_PROXY"
            )),
        }
    }
}

/// The rules for the proxy that the variable `name` has. Errors do not repeat its password.
fn matcher(name: &str, url: &str, exceptions: String) -> Result<Matcher, String> {
    let builder = || Matcher::builder().all(url.trim_end_matches('/'));
    // `Matcher` ignores a URL that it cannot parse, and takes a part of a password with `@` or `/`
    // for the host.
    match builder().build_lossy().intercept(&Uri::from_static("http://any")) {
        Some(proxy)
            if url.matches('@').count()
                == usize::from(proxy.basic_auth().is_some() || proxy.raw_auth().is_some()) =>
        {
            Ok(builder().no(exceptions).build_lossy())
        }
        _ => Err(format!(
            "{name} is not read: write it as http://USER:PASSWORD@HOST:PORT, or with https://. \
             The login is optional, and percent-encoded"
        )),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn to(url: &str, variables: &[(&str, &str)]) -> Result<Option<Intercept>, String> {
        let variable = |name: &str| Some(variables.iter().find(|pair| pair.0 == name)?.1.into());
        let local = ["http://127.0.0.1:7/role".into()].into_iter();
        Proxies::new(variable, local).to(&url.parse().expect("a URL"))
    }

    #[test]
    fn exceptions_and_sources_of_credentials_are_reached_directly() {
        let variables = [
            ("HTTPS_PROXY", "a:p%40ss@proxy:3128/"),
            ("ALL_PROXY", "socks5://proxy"),
            ("no_proxy", ".Inner.example, 10.0.0.0/8,minio:9000 *.star,"),
        ];
        for host in ["s3.example", "winner.example", "11.0.0.1", "minio:9001"] {
            let proxy = to(&format!("https://{host}"), &variables).expect(host).expect(host);
            assert_eq!(proxy.uri(), "http://proxy:3128/");
            assert_eq!(proxy.basic_auth().expect("a login"), "Basic YTpwQHNz");
        }
        let listed = ["a.inner.example", "10.1.2.3", "minio:9000", "a.star"];
        for host in listed.into_iter().chain(["127.0.0.1:7", "169.254.0.1"]) {
            assert!(matches!(to(&format!("http://{host}"), &variables), Ok(None)), "{host}");
        }
        assert!(to("http://minio", &variables).is_err_and(|why| why.contains("not socks5://")));
        for url in ["http://minio", "http://127.0.0.1", "http://[::1]"] {
            assert!(matches!(to(url, &[("ALL_PROXY", "proxy"), ("NO_PROXY", "*")]), Ok(None)));
        }
    }

    #[test]
    fn an_unreadable_proxy_is_not_bypassed() {
        for proxy in ["ftp://proxy", "a proxy", "http://a:se@cret@proxy", "http://a:1/cret@proxy"] {
            let why = to("https://s3.example", &[("HTTPS_PROXY", proxy)]).expect_err(proxy);
            assert!(why.starts_with("HTTPS_PROXY is not read") && !why.contains("cret"), "{why}");
        }
    }
}
