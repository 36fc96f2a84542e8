//! Clients whose requests the host forwards unchanged: in JSON with the paths of etcd's gateway, or
//! in protobuf with those of gRPC. Each client has a session for its numbered calls and its
//! watches.
//!
//! ```text
//!  ask(session, 7, "/v3/kv/put", {"key":"Zm9v"}) ─► ClientMessage ─► node
//!  host.answer(session, 7, 0, {"header":{…}})  ◄── ServerMessage ◄──┘
//! ```

use api::session::{Answer, Call, ClientMessage, Credentials, End, Request, ServerMessage};
use api::watch::WatchRequest;
use api::{Code, Error, Message};
use litemap::LiteMap;
use wasm_bindgen::prelude::*;

use crate::host::Host;
use crate::member::Member;
use crate::recipes::{Caller, RecipeRequest, Recipes};

/// The number in answers that belong to no call: events of watches, and the end of a session.
const NO_CALL: u64 = 0;

/// The path of a watch in gRPC.
const WATCH: &str = "/etcdserverpb.Watch/Watch";

/// The prefix of paths in etcd's gateway. All other paths are health checks, such as `/health`.
const GATEWAY: &str = "/v3";

/// The sessions of these clients, with the formats of their answers.
#[derive(Default)]
pub(crate) struct Callers(LiteMap<u64, Session>);

#[derive(Default)]
struct Session {
    /// The format for the events of watches and observed elections.
    watches: Form,
    /// The calls without an answer, with their formats.
    calls: LiteMap<u64, Form>,
}

/// The format of an answer.
#[derive(Clone, Copy, Default)]
enum Form {
    #[default]
    Protobuf,
    Json(&'static gateway::Message),
    /// The answer is text, and is returned unchanged.
    Text,
}

/// A request for the node, or for a recipe that sends several requests to the node.
enum Dispatch {
    Node(ClientMessage),
    Recipe(RecipeRequest),
}

impl Callers {
    /// Decodes a request, and records the format for its answer. `method` is the path of the call
    /// in gRPC.
    fn read(
        &mut self,
        (session, id): (u64, u64),
        method: &str,
        body: &[u8],
        form: Form,
    ) -> Result<Dispatch, Error> {
        let session = self.0.entry(session).or_default();
        if Recipes::have(method) {
            match Recipes::is_server_streaming(method) {
                true => session.watches = form,
                false => drop(session.calls.insert(id, form)),
            }
            return Ok(Dispatch::Recipe(RecipeRequest::Call(method.into(), body.into())));
        }
        if method == WATCH {
            let request = WatchRequest::decode(body)
                .map_err(|error| Error::Invalid(format!("the request cannot be read: {error}")))?;
            session.watches = form;
            return Ok(Dispatch::Node(ClientMessage::Watch(request.into())));
        }
        let name = match method.rsplit('/').next().unwrap_or_default() {
            // etcd's `Hash` is that of its database file. Here it is the hash of all versions of
            // all keys.
            "Hash" => "HashKV",
            name => name,
        };
        // The node trusts all sessions of its host, but only the sidecar may bring it history.
        let request = Request::named(name, body).filter(|it| !matches!(it, Request::Follow(_)));
        let request = request.ok_or_else(|| unknown(method))?;
        session.calls.insert(id, form);
        Ok(Dispatch::Node(ClientMessage::Request(Call::new(id, request))))
    }

    /// Decodes a health check, such as `/health`, from its path.
    fn probe(&mut self, (session, id): Caller, path: &str) -> Dispatch {
        self.0.entry(session).or_default().calls.insert(id, Form::Text);
        Dispatch::Recipe(RecipeRequest::Probe(path.into()))
    }

    /// Forgets a call whose caller no longer waits.
    fn forget(&mut self, (session, id): Caller) {
        if let Some(session) = self.0.get_mut(&session) {
            session.calls.remove(&id);
        }
    }

    /// Returns the answer to a call, or an event of a watch, to the client.
    pub(crate) fn answer(
        &mut self,
        (number, id): Caller,
        result: Result<Vec<u8>, Error>,
        host: &Host,
    ) {
        let Some(session) = self.0.get_mut(&number) else { return };
        let form = match id {
            NO_CALL => session.watches,
            id => match session.calls.remove(&id) {
                Some(form) => form,
                None => return,
            },
        };
        match result {
            Ok(message) => answer(host, (number, id), form, message),
            Err(error) => refuse(host, (number, id), &error),
        }
    }

    /// Returns a message of the node to such a client. If the message is for another client, it is
    /// returned to the caller.
    pub(crate) fn deliver(
        &mut self,
        number: u64,
        message: ServerMessage,
        host: &Host,
    ) -> Option<ServerMessage> {
        if !self.0.contains_key(&number) {
            return Some(message);
        }
        match message {
            ServerMessage::Response(Answer { id, result }) => {
                self.answer((number, id), result.map(|response| response.to_message()), host);
            }
            ServerMessage::Watch(response) => {
                self.answer((number, NO_CALL), Ok(response.encode_to_vec()), host);
            }
            ServerMessage::Lost(error) => {
                self.0.remove(&number);
                refuse(host, (number, NO_CALL), &error);
            }
            ServerMessage::Nothing => {}
        }
        None
    }
}

/// The error for a path that etcd does not have.
fn not_found() -> Error {
    Error::Other(Code::NotFound, "Not Found".into())
}

fn unknown(method: &str) -> Error {
    Error::Unimplemented(format!("unknown method {method}"))
}

fn answer(host: &Host, (session, id): (u64, u64), form: Form, message: Vec<u8>) {
    match form {
        Form::Protobuf => host.answer_bytes(session as f64, id as f64, message),
        Form::Json(table) => {
            let json = table.json(&message).unwrap_or_default();
            host.answer(session as f64, id as f64, 0, &json);
        }
        Form::Text => {
            host.answer(session as f64, id as f64, 0, &String::from_utf8_lossy(&message));
        }
    }
}

fn refuse(host: &Host, (session, id): (u64, u64), error: &Error) {
    host.answer(session as f64, id as f64, error.code() as u32, error.text());
}

/// The HTTP status of etcd's gateway for a gRPC code.
#[wasm_bindgen(js_name = httpStatus)]
#[must_use]
pub fn http_status(code: i32) -> u16 {
    gateway::http_status(code)
}

#[wasm_bindgen]
impl Member {
    /// Handles a request of a client at this host: JSON with a path of etcd's gateway, or a health
    /// check. `id` is the client's number for the call, or 0 for a request about watches. `token`
    /// is the one from the client's login.
    pub fn ask(
        &mut self,
        now: f64,
        session: f64,
        id: f64,
        path: &str,
        json: &str,
        token: Option<String>,
    ) {
        let caller = (session as u64, id as u64);
        let wanted = match path.starts_with(GATEWAY) {
            false => Ok(self.callers.probe(caller, path)),
            true => gateway::call(path).ok_or_else(not_found).and_then(|call| {
                let body = call.request.protobuf(json.as_bytes());
                let body = body.map_err(|why| Error::Invalid(why.0))?;
                self.callers.read(caller, call.method, &body, Form::Json(call.response))
            }),
        };
        self.begin_call(now, caller, wanted, token);
    }

    /// Like [`ask`](Self::ask), with a protobuf message and a gRPC path.
    #[wasm_bindgen(js_name = askBytes)]
    pub fn ask_bytes(
        &mut self,
        now: f64,
        session: f64,
        id: f64,
        method: &str,
        message: &[u8],
        token: Option<String>,
    ) {
        let caller = (session as u64, id as u64);
        let wanted = self.callers.read(caller, method, message, Form::Protobuf);
        self.begin_call(now, caller, wanted, token);
    }

    /// Cancels a call whose caller no longer waits. If it waits for a lock, it leaves the queue.
    pub fn cancel(&mut self, session: f64, id: f64) {
        let caller = (session as u64, id as u64);
        self.callers.forget(caller);
        self.recipes.end(caller.0, Some(caller.1));
    }

    /// Ends the session of such a client, and its watches.
    pub fn end(&mut self, now: f64, session: f64) {
        self.recipes.end(session as u64, None);
        if self.callers.0.remove(&(session as u64)).is_some() {
            self.handle_client_message(now, session, ClientMessage::End(End {}));
        }
    }
}

impl Member {
    /// Passes a request to the node or to a recipe, or refuses it.
    fn begin_call(
        &mut self,
        now: f64,
        caller: Caller,
        wanted: Result<Dispatch, Error>,
        token: Option<String>,
    ) {
        let credentials = token.map(Credentials::token);
        let refusal = match wanted {
            Ok(Dispatch::Recipe(asked)) => self.recipes.begin(caller, asked, credentials).err(),
            Ok(Dispatch::Node(mut message)) => {
                match &mut message {
                    ClientMessage::Request(call) => call.credentials = credentials,
                    ClientMessage::Watch(call) => call.credentials = credentials,
                    _ => {}
                }
                self.handle_client_message(now, caller.0 as f64, message);
                None
            }
            Err(error) => Some(error),
        };
        if let Some(error) = refusal {
            self.callers.forget(caller);
            refuse(&self.host, caller, &error);
        }
    }
}
