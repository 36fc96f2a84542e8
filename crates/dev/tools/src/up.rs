//! `cargo xtask up`: builds and serves the page.

use std::net::{Ipv4Addr, SocketAddr, TcpListener};
use std::os::unix::process::CommandExt as _;
use std::process::Stdio;
use std::sync::mpsc::{self, RecvTimeoutError};
use std::time::Duration;
use std::{env, thread};

use anyhow::{Context, Result, bail};
use clap::Args;

use crate::compile::{self, Kind};
use crate::early_page::EarlyPage;
use crate::packaging::bundle::Form;
use crate::packaging::{generated, site};
use crate::serve::responds_with;
use crate::{root, run};

/// A build that ends within this time needs no early page.
const QUICK_BUILD: Duration = Duration::from_secs(10);

/// Options of `cargo xtask up`.
#[derive(Args)]
pub(crate) struct Options {
    /// The port on 127.0.0.1 for the page, gRPC and the relay.
    #[arg(long, default_value_t = 2379, value_parser = clap::value_parser!(u16).range(1..))]
    port: u16,
    /// Do not open the page in a browser.
    #[arg(long)]
    no_open: bool,
    /// Do not optimise the wasm. The first build takes longer, and those after an edit less long.
    #[arg(long)]
    debug_wasm: bool,
}

/// Serves the page while the rest is built, and then replaces this process by a hub.
pub(crate) fn up(options: &Options) -> Result<()> {
    let port = options.port;
    let address = SocketAddr::from((Ipv4Addr::LOCALHOST, port));
    // Check the port first, because the build takes minutes.
    listen(address)?;
    let kind = if options.debug_wasm { Kind::Debug } else { Kind::Local };
    let data_dir = root::path(".kvorum").join(format!("up-{port}"));

    run::step("Step 1/3", "the page and its members");
    let (files, build) =
        site::assemble(&generated::modules(compile::FIRST_MODULES, kind)?, Form::Plain, None)?;
    let page = EarlyPage::serve(listen(address)?, files, !data_dir.exists());
    // If the rest is built already, the hub opens the page.
    let (built, wait) = mpsc::channel::<()>();
    let (is_first, no_open) = (!root::target().join("debug/kvorum").exists(), options.no_open);
    let announcer = thread::spawn(move || {
        let is_slow = is_first || wait.recv_timeout(QUICK_BUILD) == Err(RecvTimeoutError::Timeout);
        is_slow.then(|| announce(address, no_open))
    });

    run::step("Step 2/3", &format!("the terminal and the other parts of http://{address}/"));
    let (dir, mut files) = (root::target().join("site-dev"), site::Files::new());
    // The site keeps its id, or the hub would ask open pages to reload.
    generated::save(&site::build(kind, Form::Plain, &dir, Some(&build))?)?;
    site::collect(&dir, "", &mut files)?;
    page.complete(files);

    run::step("Step 3/3", &format!("the program, which lets etcdctl reach http://{address}/"));
    let mut command = run::command(compile::program("kvorum")?);
    command.args(["open", "--port", &port.to_string(), "--site"]).arg(dir);
    command.arg("--data-dir").arg(data_dir);
    drop(built);
    let is_announced = matches!(announcer.join(), Ok(Some(())));
    command.args((no_open || is_announced).then_some("--no-open"));
    command.args(page.drain(is_announced).then_some("--await-members"));
    // `exec` closes the sockets of the early page.
    Err(command.exec()).with_context(|| format!("cannot start `{}`", run::line(&command)))
}

fn announce(address: SocketAddr, no_open: bool) {
    println!("The web UI is at http://{address}/ while the rest is built.");
    let has_display = ["DISPLAY", "WAYLAND_DISPLAY"].iter().any(|it| env::var_os(it).is_some());
    // Without a display, xdg-open would start a browser in the terminal.
    if !no_open && (cfg!(target_os = "macos") || has_display) {
        let mut opener = run::command(if cfg!(target_os = "macos") { "open" } else { "xdg-open" });
        opener.arg(format!("http://{address}/")).stdout(Stdio::null()).stderr(Stdio::null());
        let _ = opener.spawn();
    }
}

/// Opens a port. The error has advice if another program uses it.
pub(crate) fn listen(address: SocketAddr) -> Result<TcpListener> {
    let error = match TcpListener::bind(address) {
        Ok(listener) => return Ok(listener),
        Err(error) => error,
    };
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

    use super::listen;

    #[test]
    fn a_port_in_use_names_the_port_and_the_flag() {
        let held = TcpListener::bind("127.0.0.1:0").unwrap();
        let address = held.local_addr().unwrap();
        // This listener accepts connections but never answers.
        let error = listen(address).unwrap_err().to_string();
        assert!(error.contains(&address.port().to_string()), "{error}");
        assert!(error.contains("--port"), "{error}");
        listen((address.ip(), 0).into()).unwrap();
    }
}
