//! The terminal's connection to the cluster: a session (one client's requests and answers) over a
//! `MessagePort`. The page forwards the requests to a member.

use std::any::Any;
use std::cell::RefCell;
use std::collections::BTreeMap;
use std::rc::Rc;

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

use crate::io::Io;

/// A session with a member. It ends when its last clone is dropped.
#[derive(Clone)]
pub(crate) struct Session {
    connection: Rc<Connection>,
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
    fn open(io: &Io) -> Self {
        let port = io.connect();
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
    /// Opens a session. `token` authenticates its requests.
    pub(crate) fn open(io: &Io, token: Option<String>) -> Self {
        let credentials = token.map(Credentials::token);
        Self { connection: Rc::new(Connection::open(io)), io: io.clone(), credentials }
    }

    pub(crate) async fn send_request(&self, request: Request) -> CallResult {
        let (sender, receiver) = oneshot::channel();
        let id = {
            let mut pending = self.connection.pending.borrow_mut();
            pending.last_call_id += 1;
            let id = pending.last_call_id;
            pending.calls.insert(id, sender);
            id
        };
        let credentials = self.credentials.clone();
        self.connection.send(&ClientMessage::Request(Call { id, request, credentials }));
        receiver.await.unwrap_or_else(|_| Err(Error::Unavailable("the page is gone".into())))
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
                let connection = Connection::open(&self.io);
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
