//! Serves the page on the hub's port until the hub is built.
//!
//! The page takes this server for a hub that has not yet accepted its WebSockets. Its members need
//! no relay to reach each other, and they register with the real hub as after a restart.

use std::io::{self, BufRead as _, BufReader, Read as _, Write as _};
use std::net::{TcpListener, TcpStream};
use std::sync::atomic::{AtomicUsize, Ordering::SeqCst};
use std::sync::{Arc, OnceLock};
use std::thread;
use std::time::Duration;

use crate::packaging::site::Files;

/// The most bytes of a request that are read.
const REQUEST_BYTES: u64 = 64 * 1024;

/// A page that has asked for no file for this long has finished loading.
const QUIET: Duration = Duration::from_secs(3);

const NO_MODULES: &str = "The terminal, most lessons, the Lab, Health, Space, Access and backups \
    wait for their code, and other tabs and etcdctl for the hub.";
const NO_HUB: &str = "Other tabs and etcdctl cannot reach this cluster until the hub has started.";

#[derive(Default)]
pub(crate) struct EarlyPage {
    /// The site with only its first modules.
    first: Files,
    whole: OnceLock<Files>,
    /// Whether the hub will start without data, so that no cluster owns a name there.
    is_hub_new: bool,
    /// The requests for files since the last check.
    files: AtomicUsize,
    /// The WebSockets that wait for the hub.
    sockets: AtomicUsize,
}

impl EarlyPage {
    pub(crate) fn serve(listener: TcpListener, first: Files, is_hub_new: bool) -> Arc<Self> {
        let page = Arc::new(Self { first, is_hub_new, ..Self::default() });
        let served = Arc::clone(&page);
        thread::spawn(move || {
            for stream in listener.incoming().flatten() {
                let page = Arc::clone(&served);
                thread::spawn(move || page.answer(&stream));
            }
        });
        page
    }

    /// Serves the site with all its modules from now on.
    pub(crate) fn complete(&self, files: Files) {
        self.whole.get_or_init(|| files);
    }

    /// Waits until no page is loading, because the hub's start breaks all connections. `is_opening`
    /// says that a browser may be about to load one. Returns whether a page is open.
    pub(crate) fn drain(&self, mut is_opening: bool) -> bool {
        while (self.files.swap(0, SeqCst) > 0) | std::mem::take(&mut is_opening) {
            thread::sleep(QUIET);
        }
        self.sockets.load(SeqCst) > 0
    }

    fn answer(&self, mut stream: &TcpStream) -> io::Result<()> {
        let mut lines = BufReader::new(stream.take(REQUEST_BYTES)).lines().map_while(Result::ok);
        let head: String = lines.by_ref().take_while(|line| !line.is_empty()).collect();
        let target = head.split(' ').nth(1).unwrap_or_default();
        let (path, query) = target.split_once('?').unwrap_or((target, ""));
        if path == "/relay" {
            // A WebSocket is left waiting, because browsers delay new ones after each failure.
            self.sockets.fetch_add(1, SeqCst);
            lines.for_each(drop);
            self.sockets.fetch_sub(1, SeqCst);
            return Ok(());
        }
        let address = stream.local_addr()?;
        // Browsers keep data by origin, and the hub sends the visitors of localhost to this one.
        if head.to_lowercase().contains("host: localhost:") {
            let location = format!("Location: http://{address}{target}");
            return write!(stream, "HTTP/1.1 307 Moved\r\n{location}\r\nConnection: close\r\n\r\n");
        }
        let index = if path.ends_with('/') { "index.html" } else { "" };
        let name = format!("{}{index}", path.trim_start_matches('/'));
        let (status, name, body) = match self.file(&name, query) {
            Some(body) => {
                self.files
                    .fetch_add(usize::from(name != "build.json" && name != "index.html"), SeqCst);
                ("200 OK", name.as_str(), body)
            }
            None => ("503 Building\r\nRefresh: 2", "", "This part is still being built.\n".into()),
        };
        let media_type = match name.rsplit('.').next() {
            Some("css") => "text/css",
            Some("html") => "text/html",
            Some("js") => "text/javascript",
            Some("svg") => "image/svg+xml",
            Some("wasm") => "application/wasm",
            _ => "text/plain; charset=utf-8",
        };
        let missing = if self.whole.get().is_some() { NO_HUB } else { NO_MODULES };
        let head = format!(
            "HTTP/1.1 {status}\r\nContent-Type: {media_type}\r\nContent-Length: {}\r\n\
             Content-Security-Policy: connect-src 'self' ws://{address}; frame-ancestors 'self'\r\n\
             Kvorum-Building: {missing}\r\nCache-Control: no-store\r\nConnection: close\r\n\r\n",
            body.len()
        );
        stream.write_all(&[head.into_bytes(), body].concat())
    }

    fn file(&self, name: &str, query: &str) -> Option<Vec<u8>> {
        let is_lab = query.split('&').any(|pair| pair.split('=').next() == Some("lab"));
        let file = self.whole.get().or((!is_lab).then_some(&self.first))?.get(name)?;
        if name == "build.json" {
            return Some(String::from_utf8_lossy(file).replacen('{', "{\"hub\":true,", 1).into());
        }
        if name != "index.html" {
            return Some(file.clone());
        }
        let meta = if self.is_hub_new { "<meta name=kvorum-hub content=new>" } else { "" };
        let end = format!("{meta}<script type=module src=assets/building.js></script></head>");
        Some(String::from_utf8_lossy(file).replace("</head>", &end).into())
    }
}
