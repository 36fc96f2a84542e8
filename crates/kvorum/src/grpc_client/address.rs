//! The address of a member, and how to connect to it.

use std::net::IpAddr;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use ctl::{Target, endpoint_scheme, split_endpoint};
use hyper_util::rt::TokioIo;
use rustls::ClientConfig;
use rustls::pki_types::ServerName;
use tokio::net::{TcpStream, UnixStream};
use tokio_rustls::TlsConnector;

use crate::transport::settings::configure_tcp;
use crate::transport::tls::{self, Stream};
use crate::transport::url::server_name;

#[derive(Clone)]
pub(crate) enum Address {
    Tcp { address: String, tls: Option<TlsConfig> },
    Unix { path: PathBuf, tls: Option<TlsConfig> },
}

/// The name that the server's certificate must have, and the client's TLS configuration.
type TlsConfig = (ServerName<'static>, Arc<ClientConfig>);

impl Address {
    /// Parses `HOST:PORT`, `http://…`, `https://…`, `unix://PATH` or `unixs://PATH`.
    pub(crate) fn parse(text: &str, target: &Target) -> Result<Self, String> {
        let prefers_tls = target.tls || uses_tls(target);
        let (scheme, address) = split_endpoint(text)?;
        let (use_tls, is_unix) = match &*scheme {
            "" => (prefers_tls, false),
            "http" => (uses_tls(target), false),
            "https" => (true, false),
            "unix" => (prefers_tls, true),
            "unixs" => (true, true),
            other => return Err(format!("{text}: unsupported scheme {other}://")),
        };
        let tls = match use_tls {
            false => None,
            true => {
                // The file of a socket may have any name, which only a verified certificate needs.
                let name = match ServerName::try_from(server_name(&address).to_owned()) {
                    Err(_) if target.skip_verify => IpAddr::from([127, 0, 0, 1]).into(),
                    name => name.map_err(|error| format!("{text}: {error}"))?,
                };
                check_files(target).map_err(|error| format!("{error:#}"))?;
                let identity = target.certificate.as_ref();
                let config = tls::api_client_config(
                    target.authority.as_deref().map(Path::new),
                    identity.map(|(certificate, key)| (Path::new(certificate), Path::new(key))),
                    target.skip_verify,
                );
                Some((name, Arc::new(config.map_err(|error| format!("{error:#}"))?)))
            }
        };
        Ok(match is_unix {
            true => Self::Unix { path: address.into(), tls },
            false => Self::Tcp { address, tls },
        })
    }

    /// The URL to put into requests. It is always `http://`, because [`connect`] alone handles TLS
    /// and Unix sockets.
    pub(crate) fn url(&self) -> String {
        match self {
            Self::Tcp { address, .. } => format!("http://{address}"),
            Self::Unix { .. } => "http://localhost".into(),
        }
    }
}

/// Fails with the name of the flag if one of the files for TLS cannot be read.
fn check_files(target: &Target) -> anyhow::Result<()> {
    let Some(prefix) = target.flag_prefix else { return Ok(()) };
    let authority = target.authority.iter().map(|path| ("cacert", path));
    let identity = target.certificate.iter().flat_map(|(cert, key)| [("cert", cert), ("key", key)]);
    authority
        .chain(identity)
        .try_for_each(|(flag, path)| tls::check_readable(&format!("{prefix}{flag}"), path.as_ref()))
}

/// Whether the first endpoint gets TLS. As in etcd's client, all others then get it, too.
pub(crate) fn uses_tls(target: &Target) -> bool {
    target.endpoints.first().is_some_and(|first| match &*endpoint_scheme(first) {
        "http" => false,
        "https" | "unixs" => true,
        _ => target.tls,
    })
}

/// Connects to a member, by TLS if the address asks for it.
pub(crate) async fn connect(
    address: Address,
) -> std::io::Result<TokioIo<Box<dyn Stream + 'static>>> {
    let (stream, tls): (Box<dyn Stream>, _) = match address {
        Address::Unix { path, tls } => (Box::new(UnixStream::connect(path).await?), tls),
        Address::Tcp { address, tls } => {
            let stream = TcpStream::connect(address).await?;
            configure_tcp(&stream);
            (Box::new(stream), tls)
        }
    };
    Ok(TokioIo::new(match tls {
        None => stream,
        Some((name, config)) => {
            let stream = TlsConnector::from(config).connect(name, stream).await;
            Box::new(stream.map_err(tls::explain)?)
        }
    }))
}
