//! The URLs in flags.

use std::fmt;
use std::net::{IpAddr, ToSocketAddrs as _};
use std::str::FromStr;

use http::uri::Authority;

/// A URL to listen on or to connect to: `http://HOST:PORT`, `https://HOST:PORT`, `unix://FILE`, or
/// `unixs://FILE` with TLS.
#[derive(Clone, Debug, Eq)]
pub(crate) struct ListenUrl {
    /// A name or an IP address, without brackets; for a Unix socket, the path of its file.
    pub(crate) host: String,
    /// The port; 0 means any free port.
    pub(crate) port: u16,
    pub(crate) tls: bool,
    /// Whether this is a Unix socket, which has no port.
    pub(crate) is_unix: bool,
}

impl ListenUrl {
    /// A URL for clear text.
    pub(crate) fn plain(host: &str, port: u16) -> Self {
        Self { host: host.into(), port, tls: false, is_unix: false }
    }

    /// Parses `HOST:PORT` of a flag such as `--listen-addr`. As in Go, no host means all addresses.
    pub(crate) fn of_address(scheme: &str, address: &str) -> Result<Self, String> {
        let host = if address.starts_with(':') { "0.0.0.0" } else { "" };
        format!("{scheme}://{host}{address}").parse()
    }

    pub(crate) fn scheme(&self) -> &'static str {
        match self {
            Self { is_unix: true, tls: true, .. } => "unixs",
            Self { is_unix: true, .. } => "unix",
            Self { tls: true, .. } => "https",
            _ => "http",
        }
    }

    /// The name that the server's certificate must have. As in etcd, this is the file name for a
    /// Unix socket.
    pub(crate) fn server_name(&self) -> &str {
        match self.is_unix {
            true => server_name(&self.host),
            false => &self.host,
        }
    }

    /// Whether both URLs lead to the same socket. As in etcd, host names that differ are resolved,
    /// which blocks the thread.
    pub(crate) fn resolves_like(&self, other: &Self) -> bool {
        let addresses = |url: &Self| -> Vec<_> {
            let resolved = (&*url.host, url.port).to_socket_addrs().into_iter().flatten();
            resolved.map(|address| address.ip().to_canonical()).collect()
        };
        let is_alike = !self.is_unix && (self.port, self.scheme()) == (other.port, other.scheme());
        self == other
            || is_alike && {
                let theirs = addresses(other);
                addresses(self).iter().any(|address| theirs.contains(address))
            }
    }

    pub(crate) fn ip(&self) -> Option<IpAddr> {
        self.host.parse().ok().map(|ip: IpAddr| ip.to_canonical())
    }
}

/// All spellings of an IP address are equal.
impl PartialEq for ListenUrl {
    fn eq(&self, other: &Self) -> bool {
        (self.port, self.scheme()) == (other.port, other.scheme())
            && (self.host == other.host || self.ip().is_some_and(|ip| other.ip() == Some(ip)))
    }
}

/// The name that the certificate of a member must have. `address` is `HOST:PORT`, or the file of a
/// Unix socket: the name is `localhost` for `unixs://localhost:2379`.
pub(crate) fn server_name(address: &str) -> &str {
    let name = address.rsplit('/').next().unwrap_or_default();
    let host = name.rsplit_once(':').map_or(name, |(host, _)| host);
    host.trim_matches(['[', ']'])
}

impl fmt::Display for ListenUrl {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (Self { host, port, .. }, scheme) = (self, self.scheme());
        match host.contains(':') {
            _ if self.is_unix => write!(f, "{scheme}://{host}"),
            true => write!(f, "{scheme}://[{host}]:{port}"),
            false => write!(f, "{scheme}://{host}:{port}"),
        }
    }
}

impl FromStr for ListenUrl {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let (scheme, rest) =
            text.trim().split_once("://").ok_or("the URL must look like http://HOST:PORT")?;
        let scheme = scheme.to_ascii_lowercase();
        let tls = match scheme.as_str() {
            "unix" | "unixs" if !rest.is_empty() => {
                return Ok(Self { is_unix: true, tls: scheme == "unixs", ..Self::plain(rest, 0) });
            }
            "http" => false,
            "https" => true,
            _ => {
                let message = "the URL must look like http://HOST:PORT, https://HOST:PORT, \
                               unix://FILE or unixs://FILE";
                return Err(message.into());
            }
        };
        let rest = rest.strip_suffix('/').unwrap_or(rest);
        if rest.contains(['/', '?', '#']) {
            let message = "the URL has a path or a query, but only the root of a host can be used";
            return Err(message.into());
        }
        let authority: Authority = rest.parse().map_err(|e| format!("{e}"))?;
        let port = authority.port_u16().ok_or("it has no port")?;
        if authority.as_str().contains('@') {
            return Err("the URL must look like http://HOST:PORT".into());
        }
        let host = authority.host().trim_start_matches('[').trim_end_matches(']');
        Ok(Self { tls, ..Self::plain(&host.to_ascii_lowercase(), port) })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn listen_urls() {
        let url = |host: &str, port| Ok(ListenUrl::plain(host, port));
        assert_eq!("http://127.0.0.1:2379".parse(), url("127.0.0.1", 2379));
        assert_eq!("http://[::1]:80/".parse(), url("::1", 80));
        assert_eq!("http://[0:0:0:0:0:0:0:0001]:80".parse(), url("::1", 80));
        assert_eq!(ListenUrl::of_address("http", ":80"), url("0.0.0.0", 80));
        assert_eq!("http://My.Host:0".parse(), url("my.host", 0));
        assert_eq!("https://h:1".parse(), Ok(ListenUrl { tls: true, ..ListenUrl::plain("h", 1) }));
        assert_eq!(" HTTP://h:1 ".parse(), url("h", 1));
        for (file, tls, name) in [
            ("unix:///run/a.sock", false, "a.sock"),
            ("unix://localhost:20000", false, "localhost"),
            ("unixs:///run/a.sock", true, "a.sock"),
            ("unixs://localhost:20000", true, "localhost"),
        ] {
            let url: ListenUrl = file.parse().expect(file);
            assert_eq!((url.is_unix, url.to_string().as_str()), (true, file));
            assert_eq!((url.tls, url.server_name()), (tls, name));
        }
        for invalid in
            ["127.0.0.1:2379", "unix://", "ftp://h:1", "http://h", "http://", "http://u@h:1"]
        {
            assert!(invalid.parse::<ListenUrl>().is_err(), "{invalid}");
        }
        for more in ["http://h:1/staging", "http://h:1?a", "http://h:1/#a"] {
            assert!(more.parse::<ListenUrl>().expect_err(more).contains("has a path"));
        }
    }
}
