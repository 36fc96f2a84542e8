//! `kvorum open`: starts a hub on this machine, and opens its page in the browser.

use std::io::{self, Read as _, Write as _};
use std::net::{Ipv4Addr, TcpListener, TcpStream};
use std::process::{Command, Stdio};
use std::thread;
use std::time::{Duration, Instant};

use anyhow::{Context, Result, bail};
use etcetera::BaseStrategy as _;

use crate::commands::args::{HubArgs, OpenArgs};
use crate::services::embedded;
use crate::transport::url::ListenUrl;

/// The longest wait of `--await-members`. The visitor may have crashed the majority on purpose.
const MEMBERS_TIMEOUT: Duration = Duration::from_secs(20);
const POLL_INTERVAL: Duration = Duration::from_millis(100);

/// Serves the page until a signal ends it.
pub(crate) async fn open(args: OpenArgs) -> Result<()> {
    if args.site.is_none() && !embedded::has_page() {
        bail!(
            "this build does not include the web UI: pass its files with --site DIR, or use a \
             release build (cargo build --release)"
        );
    }
    let data_dir = match args.data_dir {
        Some(dir) => dir,
        None => {
            let dirs = etcetera::choose_base_strategy()
                .context("there is no home directory; choose a directory with --data-dir")?;
            // Use one directory for each port, because browsers also keep their data by port.
            dirs.data_dir().join("kvorum").join(format!("hub-{}", args.port))
        }
    };
    let port = args.port;
    if let Err(error) = TcpListener::bind((Ipv4Addr::LOCALHOST, port)) {
        bail!("port {port} on 127.0.0.1 cannot be used ({error}); choose another one with --port");
    }
    let hub = HubArgs {
        listen_client_urls: vec![ListenUrl::plain("127.0.0.1", port)],
        advertise_client_urls: Vec::new(),
        cert_file: None,
        key_file: None,
        data_dir,
        public: false,
        site: args.site,
        cors: Vec::new(),
        frame_ancestors: Vec::new(),
    };
    super::run(hub, |page| {
        let page = page.to_owned();
        thread::spawn(move || {
            let end = Instant::now() + MEMBERS_TIMEOUT;
            while args.await_members && Instant::now() < end && !is_healthy(port).unwrap_or(false) {
                thread::sleep(POLL_INTERVAL);
            }
            println!("kvorum ready: {page}");
            if !args.no_open {
                open_browser(&page);
            }
        });
    })
    .await
}

/// Whether the default cluster answers through the hub on this port.
fn is_healthy(port: u16) -> io::Result<bool> {
    let (mut stream, mut status) = (TcpStream::connect((Ipv4Addr::LOCALHOST, port))?, [0; 12]);
    stream.set_read_timeout(Some(MEMBERS_TIMEOUT))?;
    stream
        .write_all(format!("GET /health HTTP/1.1\r\nHost: 127.0.0.1:{port}\r\n\r\n").as_bytes())?;
    stream.read_exact(&mut status)?;
    Ok(status.ends_with(b"200"))
}

/// Opens the page in the user's browser, if there is one.
fn open_browser(page: &str) {
    let opener = if cfg!(target_os = "macos") { "open" } else { "xdg-open" };
    // Without a display, xdg-open would start a browser in the terminal.
    let has_display =
        ["DISPLAY", "WAYLAND_DISPLAY"].iter().any(|name| std::env::var_os(name).is_some());
    if cfg!(target_os = "macos") || has_display {
        let mut command = Command::new(opener);
        command.arg(page).stdin(Stdio::null()).stdout(Stdio::null()).stderr(Stdio::null());
        // If no browser opens, the user can still use the printed address.
        let _ = command.spawn();
    }
}
