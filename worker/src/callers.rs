//! Translates etcd API requests for the node. The JavaScript host passes them on unchanged: as JSON
//! with a gateway path, or as protobuf with a gRPC path. Each client has a session number, and
//! numbers its calls.
//!
//! ```text
//!  ask(session, 7, "/v3/kv/put", {"key":"Zm9v"}) ─► ClientMessage ─► node
//!  host.answer(session, 7, 0, {"header":{…}})  ◄── ServerMessage ◄──┘
//! ```

use api::limits::RequestLimits;
use api::session::{Answer, Call, ClientMessage, Credentials, End, Hold, Request, ServerMessage};
use api::watch::WatchRequest;
use api::{Code, Error, Message, lists};
use litemap::LiteMap;
use wasm_bindgen::prelude::*;

use crate::host::Host;
use crate::member::Member;
use crate::recipes::{Caller, RecipeRequest, Recipes};

/// The call id of answers that belong to no call: watch events, and the loss of a session.
const NO_CALL: u64 = 0;

/// The path of a watch in gRPC.
const WATCH_METHOD: &str = "/etcdserverpb.Watch/Watch";

/// The prefix of paths in etcd's gateway. All other paths are health checks, such as `/health`.
const GATEWAY_PREFIX: &str = "/v3";

/// The suffix of the gateway's path for a grant whose lease ends with its last key.
const ENDS_WITH_KEYS: &str = "?ends-with-keys";

/// The clients' sessions by number, and the limits on their requests.
pub(crate) struct Callers(LiteMap<u64, Session>, RequestLimits);

#[derive(Default)]
struct Session {
    /// The format for the events of watches and observed elections.
    watch_format: Format,
    /// The answer format of each pending call, by call id.
    calls: LiteMap<u64, Format>,
}

/// The format of an answer.
#[derive(Clone, Copy, Default)]
enum Format {
    #[default]
    Protobuf,
    Json(&'static gateway::Message),
    /// The answer is text, and is returned unchanged.
    Text,
}

/// A request for the node, or for a recipe: a lock, election or health check built on the node.
enum Dispatch {
    Node(ClientMessage),
    Recipe(RecipeRequest),
}

impl Callers {
    pub(crate) fn new(limits: RequestLimits) -> Self {
        Self(LiteMap::new(), limits)
    }

    /// Decodes a request, and records the format for its answer. `method` is the path of the call
    /// in gRPC.
    fn decode_request(
        &mut self,
        (session, id): (u64, u64),
        method: &str,
        body: &[u8],
        format: Format,
    ) -> Result<Dispatch, Error> {
        let name = match method.rsplit('/').next().unwrap_or_default() {
            // etcd's `Hash` covers its database file. Here it is an alias of `HashKV`.
            "Hash" => "HashKV",
            name => name,
        };
        // Reject `Follow` here, because the node would trust it. Only the code that replicates
        // another cluster may send it.
        if name.eq_ignore_ascii_case("Follow") {
            return Err(unknown_method(method));
        }
        lists::check_request(name, body, &self.1)?;
        let session = self.0.entry(session).or_default();
        if Recipes::handles(method) {
            match Recipes::is_server_streaming(method) {
                true => session.watch_format = format,
                false => drop(session.calls.insert(id, format)),
            }
            return Ok(Dispatch::Recipe(RecipeRequest::Call(method.into(), body.into())));
        }
        if method == WATCH_METHOD {
            let request = WatchRequest::decode(body)
                .map_err(|error| Error::Invalid(format!("the request cannot be read: {error}")))?;
            session.watch_format = format;
            return Ok(Dispatch::Node(ClientMessage::Watch(request.into())));
        }
        let request = Request::named(name, body).ok_or_else(|| unknown_method(method))?;
        session.calls.insert(id, format);
        Ok(Dispatch::Node(ClientMessage::Request(Call::new(id, request))))
    }

    /// Decodes a health check, such as `/health`, from its path.
    fn health_check(&mut self, (session, id): Caller, path: &str) -> Dispatch {
        self.0.entry(session).or_default().calls.insert(id, Format::Text);
        Dispatch::Recipe(RecipeRequest::HealthCheck(path.into()))
    }

    /// Forgets a call whose caller no longer waits. Returns whether it was pending.
    fn forget(&mut self, (session, id): Caller) -> bool {
        self.0.get_mut(&session).is_some_and(|session| session.calls.remove(&id).is_some())
    }

    /// Sends the answer to a call, or a watch event, to the client.
    pub(crate) fn answer(
        &mut self,
        (session_id, id): Caller,
        result: Result<Vec<u8>, Error>,
        host: &Host,
    ) {
        let Some(session) = self.0.get_mut(&session_id) else { return };
        let format = match id {
            NO_CALL => session.watch_format,
            id => match session.calls.remove(&id) {
                Some(format) => format,
                None => return,
            },
        };
        match result {
            Ok(message) => send_answer(host, (session_id, id), format, message),
            Err(error) => send_error(host, (session_id, id), &error),
        }
    }

    /// Delivers a message of the node. Returns the message if its session is not in this table.
    pub(crate) fn deliver(
        &mut self,
        session_id: u64,
        message: ServerMessage,
        host: &Host,
    ) -> Option<ServerMessage> {
        if !self.0.contains_key(&session_id) {
            return Some(message);
        }
        match message {
            ServerMessage::Response(Answer { id, result }) => {
                self.answer((session_id, id), result.map(|response| response.to_message()), host);
            }
            ServerMessage::Watch(response) => {
                self.answer((session_id, NO_CALL), Ok(response.encode_to_vec()), host);
            }
            ServerMessage::Lost(error) => {
                self.0.remove(&session_id);
                send_error(host, (session_id, NO_CALL), &error);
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

fn unknown_method(method: &str) -> Error {
    Error::Unimplemented(format!("unknown method {method}"))
}

fn send_answer(host: &Host, (session, id): (u64, u64), format: Format, message: Vec<u8>) {
    match format {
        Format::Protobuf => host.answer_bytes(session as f64, id as f64, message),
        Format::Json(table) => {
            let json = table.json(&message).unwrap_or_default();
            host.answer(session as f64, id as f64, 0, &json);
        }
        Format::Text => {
            host.answer(session as f64, id as f64, 0, &String::from_utf8_lossy(&message));
        }
    }
}

fn send_error(host: &Host, (session, id): (u64, u64), error: &Error) {
    host.answer(session as f64, id as f64, error.code() as u32, error.text());
}

#[wasm_bindgen]
impl Member {
    /// Handles a request of a client at this host: JSON with a path of etcd's gateway, or a health
    /// check. `id` is the client's number for the call, or 0 for a watch request. `token` is the
    /// client's auth token.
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
        let (path, ends_with_keys) =
            path.strip_suffix(ENDS_WITH_KEYS).map_or((path, false), |path| (path, true));
        let mut dispatch = match path.starts_with(GATEWAY_PREFIX) {
            false => Ok(self.callers.health_check(caller, path)),
            true => gateway::call(path).ok_or_else(not_found).and_then(|call| {
                let body = call.request.protobuf(json.as_bytes());
                let body = body.map_err(|error| Error::Invalid(error.0))?;
                self.callers.decode_request(caller, call.method, &body, Format::Json(call.response))
            }),
        };
        if let Ok(Dispatch::Node(ClientMessage::Request(call))) = &mut dispatch
            && let Request::LeaseGrant(grant) = &mut call.request
        {
            grant.ends_with_keys = ends_with_keys;
        }
        self.begin_call(now, caller, dispatch, token);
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
        let dispatch = self.callers.decode_request(caller, method, message, Format::Protobuf);
        self.begin_call(now, caller, dispatch, token);
    }

    /// Cancels a call whose caller no longer waits. A write is withdrawn, and a lock call gives up
    /// its place in the queue.
    pub fn cancel(&mut self, session: f64, id: f64) {
        let caller = (session as u64, id as u64);
        if self.callers.forget(caller) {
            self.recipes.client.cancel(caller.0, caller.1);
        }
        self.recipes.end(caller.0, Some(caller.1));
    }

    /// Holds or releases the events of a session whose client reads too slowly.
    pub fn hold(&mut self, now: f64, session: f64, is_held: bool) {
        self.recipes.hold(session as u64, is_held);
        if self.callers.0.contains_key(&(session as u64)) {
            self.handle_client_message(now, session, ClientMessage::Hold(Hold { is_held }));
        }
    }

    /// Ends a session of [`ask`](Self::ask) or [`ask_bytes`](Self::ask_bytes), and its watches.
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
        dispatch: Result<Dispatch, Error>,
        token: Option<String>,
    ) {
        let credentials = token.map(Credentials::token);
        let refusal = match dispatch {
            Ok(Dispatch::Recipe(request)) => self.recipes.begin(caller, request, credentials).err(),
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
            send_error(&self.host, caller, &error);
        }
    }
}
