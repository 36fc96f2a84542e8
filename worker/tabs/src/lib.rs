//! The relay as a wasm module, for pages without a hub. `tabs.js` runs it in a SharedWorker, which
//! connects the tabs of a browser.
//!
//! ```text
//!   tab ── port ──┐              opened, frame, closed
//!   tab ── port ──┤ tabs.js ──────────────────────────► Tabs ── Relay
//!   member, port ─┘         ◄──────────────────────────
//!                                send, close
//! ```

use api::noise::Entropy;
use relay::{AccessPolicy, Config, Input, Output, Relay};
use wasm_bindgen::prelude::*;

#[wasm_bindgen]
extern "C" {
    /// The host's callbacks. They must not call back into [`Tabs`].
    pub type Host;

    /// Sends a frame to a connection.
    #[wasm_bindgen(method)]
    fn send(this: &Host, conn: u32, frame: Vec<u8>);

    /// Closes a connection with a WebSocket's close code and a reason.
    #[wasm_bindgen(method)]
    fn close(this: &Host, conn: u32, code: u16, reason: &str);

    #[wasm_bindgen(js_namespace = crypto, js_name = getRandomValues)]
    fn get_random_values(bytes: &mut [u8]);
}

/// The relay of a browser. It keeps the binding of each name to a cluster id only in memory. This
/// is enough, because all members are in this browser, and their data directories hold that id.
#[wasm_bindgen]
pub struct Tabs {
    relay: Relay,
    host: Host,
}

#[wasm_bindgen]
impl Tabs {
    /// `page` is the address of the page, for errors. Pages of all builds are accepted, because the
    /// relay continues to run when the site is updated.
    #[wasm_bindgen(constructor)]
    pub fn new(page: String, host: Host) -> Self {
        Self { relay: Relay::new(Config { page, ..Config::default() }), host }
    }

    /// The relay of a Durable Object that admits guests to the cluster of this name.
    pub fn gated(cluster: String, host: Host) -> Self {
        let entropy = Some(Entropy::new(|| {
            let mut bytes = [0; 32];
            get_random_values(&mut bytes);
            bytes
        }));
        Self { relay: Relay::new(Config { only: Some(cluster), entropy, ..<_>::default() }), host }
    }

    /// Reports a connection on which a member has to show a ticket.
    #[wasm_bindgen(js_name = gateOpened)]
    pub fn gate_opened(&mut self, conn: u32, admits_console: bool) {
        let policy = AccessPolicy::Gated { admits_console };
        self.handle(Input::Opened { conn: conn.into(), policy });
    }

    /// See [`Relay::ticket`].
    pub fn ticket(&self, conn: u32) -> Option<Vec<u8>> {
        self.relay.ticket(conn.into()).map(Vec::from)
    }

    /// Admits or rejects the member that has shown a ticket.
    pub fn decide(&mut self, conn: u32, admits: bool) {
        let conn = conn.into();
        self.handle(if admits { Input::Admitted { conn } } else { Input::Rejected { conn } });
    }

    /// Reports a new connection. `page` is a secret of 128 bits, in hexadecimal, that all
    /// connections of one page share. The host must not reuse connection numbers.
    pub fn opened(&mut self, conn: u32, page: &str) {
        let policy = u128::from_str_radix(page, 16).map_or(AccessPolicy::All, AccessPolicy::Page);
        self.handle(Input::Opened { conn: conn.into(), policy });
    }

    /// Reports a connection on which only consoles may register.
    #[wasm_bindgen(js_name = consoleOpened)]
    pub fn console_opened(&mut self, conn: u32) {
        self.handle(Input::Opened { conn: conn.into(), policy: AccessPolicy::Consoles });
    }

    /// Reports that a frame has arrived on a connection.
    pub fn frame(&mut self, conn: u32, bytes: Vec<u8>) {
        self.handle(Input::Frame { conn: conn.into(), bytes: bytes.into() });
    }

    /// Reports a closed connection.
    pub fn closed(&mut self, conn: u32) {
        self.handle(Input::Closed { conn: conn.into() });
    }
}

impl Tabs {
    fn handle(&mut self, input: Input) {
        self.relay.handle(input);
        while let Some(output) = self.relay.poll() {
            match output {
                Output::Send { conn, frame } => self.host.send(conn as u32, frame.into()),
                Output::Close { conn, code, reason } => {
                    self.host.close(conn as u32, code as u16, &reason);
                }
                // Confirm without saving: the members' data directories hold the cluster id.
                Output::SaveBinding { name, .. } => self.relay.handle(Input::Saved { name }),
            }
        }
    }
}
