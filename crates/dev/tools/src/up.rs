//! `cargo xtask up`: builds and serves the page.

use std::net::{Ipv4Addr, SocketAddr, TcpListener};
use std::os::unix::process::CommandExt as _;

use anyhow::{Context, Result, bail};
use clap::Args;

use crate::compile::Kind;
use crate::serve::responds_with;
use crate::{build, root, run};

/// Options of `cargo xtask up`.
#[derive(Args)]
pub(crate) struct Options {
    /// The port on 127.0.0.1 for the page, gRPC and the relay.
    #[arg(long, default_value_t = 2379, value_parser = clap::value_parser!(u16).range(1..))]
    port: u16,
    /// Do not open the page in a browser.
    #[arg(long)]
    no_open: bool,
}

/// Builds the site, and replaces this process by a hub that serves it.
pub(crate) fn up(options: &Options) -> Result<()> {
    let port = options.port;
    // Check the port first, because the build takes minutes.
    require_free(SocketAddr::from((Ipv4Addr::LOCALHOST, port)))?;
    let site = build::site(Kind::Quick)?;
    let mut command = run::command(run::workspace_bin("kvorum")?);
    command.args(["open", "--port", &port.to_string(), "--site"]).arg(site);
    command.arg("--data-dir").arg(root::path(".kvorum").join(format!("up-{port}")));
    if options.no_open {
        command.arg("--no-open");
    }
    Err(command.exec()).with_context(|| format!("cannot start `{}`", run::line(&command)))
}

/// Returns an error with advice if another program uses the port.
pub(crate) fn require_free(address: SocketAddr) -> Result<()> {
    let Err(error) = TcpListener::bind(address) else { return Ok(()) };
    let port = address.port();
    if responds_with(address, "/build.json", "\"build\"") {
        bail!(
            "port {port} is in use: Kvorum already runs at http://{address}/; for another one \
             choose another port with --port"
        );
    }
    bail!("port {port} on 127.0.0.1 cannot be used ({error}); choose another one with --port");
}

#[cfg(test)]
mod tests {
    use std::net::TcpListener;

    use super::require_free;

    #[test]
    fn a_port_in_use_names_the_port_and_the_flag() {
        let held = TcpListener::bind("127.0.0.1:0").unwrap();
        let address = held.local_addr().unwrap();
        // This listener accepts connections but never answers.
        let error = require_free(address).unwrap_err().to_string();
        assert!(error.contains(&address.port().to_string()), "{error}");
        assert!(error.contains("--port"), "{error}");
        drop(held);
        require_free(address).unwrap();
    }
}
