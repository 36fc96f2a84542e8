//! The HTTP proxies that `HTTPS_PROXY` and its like name, for the requests to a bucket.

use std::io;
use std::net::IpAddr;

use anyhow::{Context, Result, ensure};
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use http::Uri;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};

use crate::transport::tls::Stream;

/// The limit on the head of a proxy's answer to `CONNECT`.
const HEAD_BYTES: usize = 16 * 1024;

#[derive(Clone, Default)]
pub(super) struct Proxies {
    /// The proxy for each scheme, or why it cannot be used.
    http: Option<Result<Proxy, String>>,
    https: Option<Result<Proxy, String>>,
    /// Hosts, domains and networks that are reached directly.
    exceptions: Vec<String>,
}

#[derive(Clone)]
pub(super) struct Proxy {
    /// The proxy's scheme, host and port.
    pub(super) url: String,
    /// The value of the header `Proxy-Authorization`.
    pub(super) authorization: Option<String>,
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
        let proxy = |lower, upper| {
            let (name, url) = first(&["AWS_PROXY_URL", lower, upper, "all_proxy", "ALL_PROXY"])?;
            Some(Proxy::parse(&url).map_err(|error| format!("{name} is not read: {error}")))
        };
        let listed = first(&["AWS_PROXY_EXCLUDES", "no_proxy", "NO_PROXY"]).unwrap_or_default().1;
        let local = local.filter_map(|url| Some(url.parse::<Uri>().ok()?.authority()?.to_string()));
        let exceptions = listed.split([',', ' ']).chain(["169.254.0.0/16"]).map(str::to_owned);
        Self {
            http: proxy("http_proxy", "HTTP_PROXY"),
            https: proxy("https_proxy", "HTTPS_PROXY"),
            exceptions: exceptions.chain(local).map(|text| text.to_ascii_lowercase()).collect(),
        }
    }

    /// The proxy through which a URL is reached, if any.
    pub(super) fn to(&self, url: &Uri) -> Result<Option<Proxy>, String> {
        let authority = url.authority().map(ToString::to_string).unwrap_or_default();
        let host = url.host().unwrap_or_default().trim_matches(['[', ']']).to_ascii_lowercase();
        let is_exception = |exception: &String| {
            let domain = exception.trim_start_matches(['*', '.', '[']).trim_end_matches(']');
            let is_within = |rest: &str| rest.is_empty() || rest.ends_with('.');
            exception == "*"
                || exception.eq_ignore_ascii_case(&authority)
                || !domain.is_empty() && host.strip_suffix(domain).is_some_and(is_within)
                || is_in_network(&host, exception) == Some(true)
        };
        let proxy = if url.scheme_str() == Some("http") { &self.http } else { &self.https };
        proxy.clone().filter(|_| !self.exceptions.iter().any(is_exception)).transpose()
    }
}

impl Proxy {
    /// Parses `[http[s]://][USER:PASSWORD@]HOST[:PORT]`. Errors do not repeat the password.
    fn parse(text: &str) -> Result<Self> {
        let (scheme, rest) = text.split_once("://").unwrap_or(("http", text));
        ensure!(
            matches!(scheme, "http" | "https"),
            "a proxy is http:// or https://, not {scheme}://"
        );
        let (login, host) = rest.rsplit_once('@').map_or((None, rest), |(a, b)| (Some(a), b));
        let url = format!("{scheme}://{}", host.trim_end_matches('/'));
        url.parse::<Uri>().context("it is not a URL")?;
        let basic = |login| format!("Basic {}", STANDARD.encode(percent_decoded(login)));
        Ok(Self { url, authorization: login.map(basic) })
    }

    /// Asks the proxy at the other end of `stream` for a tunnel to `HOST:PORT`.
    pub(super) async fn tunnel(&self, stream: &mut Box<dyn Stream>, to: &str) -> io::Result<()> {
        let login =
            self.authorization.iter().map(|value| format!("Proxy-Authorization: {value}\r\n"));
        let login: String = login.collect();
        let request = format!("CONNECT {to} HTTP/1.1\r\nHost: {to}\r\n{login}\r\n");
        stream.write_all(request.as_bytes()).await?;
        stream.flush().await?;
        // Read single bytes, because the rest belongs to the tunnel.
        let mut head = Vec::new();
        while !head.ends_with(b"\r\n\r\n") && head.len() < HEAD_BYTES {
            head.push(stream.read_u8().await?);
        }
        let head = String::from_utf8_lossy(&head);
        let status =
            head.lines().next().and_then(|line| line.split_once(' ')).unwrap_or_default().1;
        match status.starts_with('2') {
            true => Ok(()),
            false => Err(io::Error::other(format!("it answers {status:.100}"))),
        }
    }
}

/// Whether an address is in a network such as `10.0.0.0/8`; `None` if either is something else.
fn is_in_network(host: &str, network: &str) -> Option<bool> {
    let (first, length) = network.split_once('/')?;
    let differing = match (host.parse().ok()?, first.parse().ok()?) {
        (IpAddr::V4(a), IpAddr::V4(b)) => (a.to_bits() ^ b.to_bits()).leading_zeros(),
        (IpAddr::V6(a), IpAddr::V6(b)) => (a.to_bits() ^ b.to_bits()).leading_zeros(),
        _ => return None,
    };
    Some(differing >= length.parse::<u32>().ok()?)
}

fn percent_decoded(text: &str) -> Vec<u8> {
    let mut parts = text.split('%');
    let mut bytes = Vec::from(parts.next().unwrap_or_default());
    for part in parts {
        match part.get(..2).and_then(|digits| u8::from_str_radix(digits, 16).ok()) {
            Some(byte) => bytes.extend([byte].into_iter().chain(part[2..].bytes())),
            None => bytes.extend([b'%'].into_iter().chain(part.bytes())),
        }
    }
    bytes
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn exceptions_and_sources_of_credentials_are_reached_directly() {
        let variable = |name: &str| match name {
            "HTTPS_PROXY" => Some("a:p%40ss@proxy:3128/".into()),
            "ALL_PROXY" => Some("socks5://proxy".into()),
            "no_proxy" => Some(".Inner.example, 10.0.0.0/8,minio:9000,".into()),
            _ => None,
        };
        let proxies = Proxies::new(variable, ["http://127.0.0.1:7/role".into()].into_iter());
        let to = |url: &str| proxies.to(&url.parse().expect("a URL"));
        for url in ["https://s3.example", "https://winner.example", "https://11.0.0.1"] {
            let proxy = to(url).expect("a usable proxy").expect(url);
            assert_eq!(proxy.url, "http://proxy:3128");
            assert_eq!(proxy.authorization, Some(format!("Basic {}", STANDARD.encode("a:p@ss"))));
        }
        for host in ["a.inner.example", "10.1.2.3", "minio:9000", "127.0.0.1:7", "169.254.0.1"] {
            assert!(matches!(to(&format!("http://{host}")), Ok(None)), "{host}");
        }
        assert!(to("http://minio").is_err_and(|error| error.starts_with("ALL_PROXY is not read")));
    }
}
