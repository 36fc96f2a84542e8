//! The model of Kubernetes as a wasm module, for `web/assets/kubernetes.js`. Times are milliseconds
//! since 1970.

use api::Message;
use api::session::{ClientMessage, End};
use wasm_bindgen::prelude::*;

use crate::{CommandId, ControlPlane, Outcome, Output};

#[wasm_bindgen]
extern "C" {
    /// What carries out the model's outputs. It must not call the model.
    pub type Host;

    /// Sends a message to etcd. After the last one of a session, its port can be closed.
    #[wasm_bindgen(method)]
    fn send(this: &Host, session: f64, body: Vec<u8>, is_last: bool);

    /// Tells that a command has ended.
    #[wasm_bindgen(method)]
    fn exit(this: &Host, command: CommandId, stdout: String, stderr: String, code: u8);
}

/// A control plane.
#[wasm_bindgen]
pub struct Model(ControlPlane);

#[wasm_bindgen]
impl Model {
    /// Starts it. The seed has to be random.
    #[wasm_bindgen(constructor)]
    #[must_use]
    pub fn new(now: f64, seed: u64) -> Self {
        Self(ControlPlane::new(now as u64, seed))
    }

    /// Handles a message from etcd.
    pub fn receive(&mut self, now: f64, session: f64, body: &[u8]) {
        self.0.receive(now as u64, session as u64, body);
    }

    /// Starts a command. `documents` is a list in JSON.
    pub fn run(&mut self, now: f64, words: Vec<String>, documents: &str) -> Result<u32, JsError> {
        Ok(self.0.run(now as u64, words, serde_json::from_str(documents)?))
    }

    /// The file that a command reads.
    #[wasm_bindgen(js_name = fileName)]
    #[must_use]
    pub fn file_name(words: Box<[String]>) -> Option<String> {
        ControlPlane::file_name(&words.into_vec())
    }

    /// The message that ends a session.
    #[wasm_bindgen(js_name = endOfSession)]
    #[must_use]
    pub fn end_of_session() -> Vec<u8> {
        ClientMessage::End(End {}).encode_to_vec()
    }

    /// Ends a command without an exit.
    pub fn interrupt(&mut self, command: CommandId) {
        self.0.interrupt(command);
    }

    /// Restarts the API server.
    #[wasm_bindgen(js_name = restartApiServer)]
    pub fn restart_api_server(&mut self, now: f64) {
        self.0.restart_api_server(now as u64);
    }

    /// Does what is due, and passes all outputs to the host. Returns the time of the next turn.
    pub fn turn(&mut self, now: f64, host: &Host) -> f64 {
        self.0.tick(now as u64);
        while let Some(output) = self.0.poll() {
            match output {
                Output::Send { session, body } => {
                    let is_last =
                        matches!(ClientMessage::decode(&*body), Ok(ClientMessage::End(_)));
                    host.send(session as f64, body, is_last);
                }
                Output::Exit { command, outcome: Outcome { stdout, stderr, has_failed } } => {
                    host.exit(command, stdout, stderr, has_failed.into());
                }
            }
        }
        self.0.wake_at() as f64
    }

    /// The state for the drawing and the lessons, in JSON.
    #[must_use]
    pub fn view(&self) -> String {
        self.0.view().to_string()
    }
}
