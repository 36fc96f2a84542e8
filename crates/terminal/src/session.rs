//! The terminal's connection to the cluster: a session (one client's requests and answers) over a
//! `MessagePort`. The page forwards the requests to a member.

use std::any::Any;
use std::cell::{OnceCell, RefCell};
use std::collections::BTreeMap;
use std::rc::Rc;

use api::cluster::MemberListRequest;
use api::kv::{RangeRequest, RangeStreamResponse};
use api::maintenance::SnapshotResponse;
use api::session::{
    Call, ClientMessage, Credentials, End, Request, Response, ServerMessage, WatchCall,
};
use api::watch::{WatchRequest, WatchResponse};
use api::{Code, Error, Message};
use backup::Export;
use ctl::{Cluster, Method, Stream, methods};
use futures_channel::{mpsc, oneshot};
use futures_util::StreamExt;
use js_sys::Uint8Array;
use wasm_bindgen::prelude::*;
use web_sys::{MessageEvent, MessagePort};

use crate::endpoints::Route;
use crate::io::Io;

const NOT_ASKED: &str = "a page can ask only its own server, and the members in its tab; use that \
    member's page, or kvorum ctl in a shell";

/// A session with a member. It ends when its last clone is dropped.
#[derive(Clone)]
pub(crate) struct Session {
    /// The endpoints that the user has named.
    endpoints: Vec<String>,
    /// The route to which the endpoints lead, and its connection, once they have been checked.
    checked: Rc<OnceCell<(Route, Connection)>>,
    io: Io,
    credentials: Option<Credentials>,
}

/// A port, and the callers that wait for its messages.
struct Connection {
    port: MessagePort,
    pending: Rc<RefCell<Pending>>,
    _on_message: Closure<dyn FnMut(MessageEvent)>,
}

type CallResult = Result<Response, Error>;
type WatchResult = Result<WatchResponse, Error>;

#[derive(Default)]
struct Pending {
    last_call_id: u64,
    calls: BTreeMap<u64, oneshot::Sender<CallResult>>,
    watcher: Option<mpsc::UnboundedSender<WatchResult>>,
}

impl Connection {
    fn open(io: &Io, route: &Route) -> Self {
        let port = io.connect(match route {
            Route::Hosted(name) => Some(name),
            Route::Any | Route::Substitute => None,
        });
        let pending = Rc::new(RefCell::new(Pending::default()));
        let shared = pending.clone();
        let on_message = Closure::new(move |event: MessageEvent| {
            let body = Uint8Array::new(&event.data()).to_vec();
            let pending = &mut *shared.borrow_mut();
            // Ignore errors when delivering a result: the caller may have stopped waiting.
            match ServerMessage::decode(&*body) {
                Ok(ServerMessage::Response(answer)) => {
                    if let Some(reply) = pending.calls.remove(&answer.id) {
                        drop(reply.send(answer.result));
                    }
                }
                Ok(ServerMessage::Watch(response)) => pending.notify(Ok(response)),
                Ok(ServerMessage::Lost(error)) => pending.notify(Err(error)),
                // Ignore unknown messages, which a page of a different build may send.
                Ok(ServerMessage::Nothing) | Err(_) => {}
            }
        });
        port.set_onmessage(Some(on_message.as_ref().unchecked_ref()));
        Self { port, pending, _on_message: on_message }
    }

    async fn call(&self, request: Request, credentials: Option<Credentials>) -> CallResult {
        let (sender, receiver) = oneshot::channel();
        let id = {
            let mut pending = self.pending.borrow_mut();
            pending.last_call_id += 1;
            let id = pending.last_call_id;
            pending.calls.insert(id, sender);
            id
        };
        self.send(&ClientMessage::Request(Call { id, request, credentials }));
        receiver.await.unwrap_or_else(|_| Err(Error::Unavailable("the page is gone".into())))
    }

    fn send(&self, message: &ClientMessage) {
        // Posting a `Uint8Array` cannot fail.
        let _ = self.port.post_message(&Uint8Array::from(&*message.encode_to_vec()));
    }
}

impl Pending {
    fn notify(&self, result: WatchResult) {
        drop(self.watcher.as_ref().map(|watcher| watcher.unbounded_send(result)));
    }
}

impl Drop for Connection {
    fn drop(&mut self) {
        self.send(&ClientMessage::End(End {}));
        self.port.set_onmessage(None);
        self.port.close();
    }
}

impl Session {
    /// Creates a session with these endpoints; without any, with the page's cluster. `token`
    /// authenticates its requests.
    pub(crate) fn new(io: &Io, endpoints: Vec<String>, token: Option<String>) -> Self {
        let credentials = token.map(Credentials::token);
        Self { endpoints, checked: Rc::default(), io: io.clone(), credentials }
    }

    pub(crate) async fn send_request(&self, request: Request) -> CallResult {
        let credentials = self.credentials.clone();
        match self.check().await {
            Ok((Route::Substitute, _)) if is_about_one_member(&request) => {
                Err(Error::Unimplemented(NOT_ASKED.into()))
            }
            Ok((_, connection)) => connection.call(request, credentials).await,
            // Only users may list the members, so a login precedes the check of their URLs.
            Err(Error::UserEmpty) if matches!(request, Request::Authenticate(_)) => {
                Connection::open(&self.io, &Route::Any).call(request, credentials).await
            }
            Err(error) => Err(error),
        }
    }

    /// Finds the route for the endpoints, or refuses them.
    async fn check(&self) -> Result<&(Route, Connection), Error> {
        if let Some(checked) = self.checked.get() {
            return Ok(checked);
        }
        let page = self.io.page();
        let route = match self.endpoints.iter().all(|endpoint| page.has_address(endpoint)) {
            true => Route::Any,
            false => {
                let request = Request::MemberList(MemberListRequest { linearizable: false });
                let connection = Connection::open(&self.io, &Route::Any);
                match connection.call(request, self.credentials.clone()).await? {
                    Response::MemberList(list) => page.route(&self.endpoints, &list)?,
                    _ => return Err(unsupported::<methods::MemberList>()),
                }
            }
        };
        Ok(self.checked.get_or_init(|| (route.clone(), Connection::open(&self.io, &route))))
    }
}

/// Whether the answer to a request, or its effect, depends on the member that receives it.
fn is_about_one_member(request: &Request) -> bool {
    match request {
        Request::Range(range) => range.serializable,
        Request::Status(_) | Request::HashKv(_) | Request::Defragment(_) => true,
        _ => false,
    }
}

impl Cluster for Session {
    type Stream<M: Method> = CallStream<M>;

    async fn call<M: Method>(&self, request: M::Request) -> Result<M::Response, Error> {
        let request = M::to_session(request).ok_or_else(unsupported::<M>)?;
        M::from_session(self.send_request(request).await?).ok_or_else(unsupported::<M>)
    }

    fn open<M: Method>(&self, first: M::Request) -> CallStream<M> {
        let session = self.clone();
        let kind = match M::PATH {
            methods::Watch::PATH => {
                // Open a separate connection, because each one carries only one watch stream.
                // `ctl` has checked the endpoints, and all members have the same events.
                let connection = Connection::open(&self.io, &Route::Any);
                let (watcher, responses) = mpsc::unbounded();
                connection.pending.borrow_mut().watcher = Some(watcher);
                StreamKind::Watch(connection, responses)
            }
            methods::RangeStream::PATH => StreamKind::Range(downcast(first.clone())),
            methods::Snapshot::PATH => StreamKind::Backup(Box::new(Export::new()), 0),
            _ => StreamKind::Unsupported,
        };
        let mut stream = CallStream { session, kind, method: std::marker::PhantomData };
        stream.send(first);
        stream
    }

    async fn check_endpoints(&self) -> Result<(), String> {
        self.check().await.map(drop).map_err(|error| match error {
            Error::Invalid(why) => why,
            error => format!(
                "cannot check whether {} belongs to this page's cluster: {}",
                self.endpoints.join(","),
                error.text()
            ),
        })
    }

    async fn why_not_asked(&self) -> Option<String> {
        match self.check().await {
            Ok((route, _)) => (*route == Route::Substitute).then(|| NOT_ASKED.into()),
            Err(error) => Some(error.text().to_owned()),
        }
    }

    fn with_token(&self, token: Option<&str>) -> Result<Self, String> {
        Ok(Self {
            credentials: token.map(|token| Credentials::token(token.into())),
            ..self.clone()
        })
    }

    fn connection_error(&self) -> Option<String> {
        None
    }
}

fn unsupported<M: Method>() -> Error {
    let text = format!("{} is not supported in the terminal of a page", M::PATH);
    Error::Other(Code::Unimplemented, text)
}

/// Casts a value to `B`; `None` if `A` is another type.
fn downcast<A: 'static, B: 'static>(value: A) -> Option<B> {
    (&mut Some(value) as &mut dyn Any).downcast_mut::<Option<B>>().and_then(Option::take)
}

/// A streaming call, emulated on top of a session.
pub(crate) struct CallStream<M: Method> {
    session: Session,
    kind: StreamKind,
    method: std::marker::PhantomData<M>,
}

enum StreamKind {
    Watch(Connection, mpsc::UnboundedReceiver<WatchResult>),
    /// The range request; `None` once it has been sent.
    Range(Option<RangeRequest>),
    /// The encoder of the backup file, and the number of bytes that it has produced so far.
    Backup(Box<Export>, u64),
    Unsupported,
}

impl<M: Method> Stream<M> for CallStream<M> {
    fn send(&mut self, request: M::Request) {
        if let (StreamKind::Watch(connection, _), Some(request)) =
            (&self.kind, downcast::<_, WatchRequest>(request))
        {
            let credentials = self.session.credentials.clone();
            connection.send(&ClientMessage::Watch(WatchCall { request, credentials }));
        }
    }

    async fn next(&mut self) -> Option<Result<M::Response, Error>> {
        let session = &self.session;
        match &mut self.kind {
            StreamKind::Watch(_, responses) => {
                Some(responses.next().await?.and_then(|r| downcast(r).ok_or_else(unsupported::<M>)))
            }
            StreamKind::Range(range) => {
                let answer = session.call::<methods::Range>(range.take()?).await;
                Some(answer.and_then(|range| {
                    let range_response = Some(range);
                    downcast(RangeStreamResponse { range_response }).ok_or_else(unsupported::<M>)
                }))
            }
            StreamKind::Backup(export, sent) => {
                let part = next_backup_chunk(session, export, sent).await.transpose()?;
                Some(part.and_then(|part| downcast(part).ok_or_else(unsupported::<M>)))
            }
            StreamKind::Unsupported => Some(Err(unsupported::<M>())),
        }
    }
}

/// Feeds the member's history to `export` until it yields a chunk of the file; `None` at the end.
async fn next_backup_chunk(
    session: &Session,
    export: &mut Export,
    sent: &mut u64,
) -> Result<Option<SnapshotResponse>, Error> {
    while let Some(request) = export.next() {
        let Response::HistoryPart(part) =
            session.send_request(Request::HistoryPart(request)).await?
        else {
            return Err(unsupported::<methods::Snapshot>());
        };
        let blob = export.take(part)?;
        if !blob.is_empty() {
            *sent += blob.len() as u64;
            let remaining_bytes = export.length().unwrap_or_default() - *sent;
            let version = api::ETCD_CLUSTER_VERSION.to_owned();
            let blob = blob.into();
            return Ok(Some(SnapshotResponse { remaining_bytes, blob, version, ..<_>::default() }));
        }
    }
    Ok(None)
}
