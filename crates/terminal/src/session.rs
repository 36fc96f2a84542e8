//! The connection to the cluster: a session over a `MessagePort`. The page forwards its requests to
//! a member.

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

/// A session. It ends when the last of its copies is dropped.
#[derive(Clone)]
pub(crate) struct Session {
    connection: Rc<Connection>,
    io: Io,
    credentials: Option<Credentials>,
}

/// A port, and the callers that wait for its messages.
struct Connection {
    port: MessagePort,
    waiting: Rc<RefCell<Waiting>>,
    _on_message: Closure<dyn FnMut(MessageEvent)>,
}

type CallResult = Result<Response, Error>;
type WatchResult = Result<WatchResponse, Error>;

#[derive(Default)]
struct Waiting {
    last_call: u64,
    calls: BTreeMap<u64, oneshot::Sender<CallResult>>,
    watcher: Option<mpsc::UnboundedSender<WatchResult>>,
}

impl Connection {
    fn open(io: &Io) -> Self {
        let port = io.connect();
        let waiting = Rc::new(RefCell::new(Waiting::default()));
        let shared = waiting.clone();
        let on_message = Closure::new(move |event: MessageEvent| {
            let body = Uint8Array::new(&event.data()).to_vec();
            let waiting = &mut *shared.borrow_mut();
            // The caller may have stopped waiting.
            match ServerMessage::decode(&*body) {
                Ok(ServerMessage::Response(answer)) => {
                    if let Some(reply) = waiting.calls.remove(&answer.id) {
                        drop(reply.send(answer.result));
                    }
                }
                Ok(ServerMessage::Watch(response)) => waiting.notify(Ok(response)),
                Ok(ServerMessage::Lost(error)) => waiting.notify(Err(error)),
                // A message of a page with another build.
                Ok(ServerMessage::Nothing) | Err(_) => {}
            }
        });
        port.set_onmessage(Some(on_message.as_ref().unchecked_ref()));
        Self { port, waiting, _on_message: on_message }
    }

    fn send(&self, message: &ClientMessage) {
        // Posting a `Uint8Array` cannot fail.
        let _ = self.port.post_message(&Uint8Array::from(&*message.encode_to_vec()));
    }
}

impl Waiting {
    fn notify(&self, watched: WatchResult) {
        drop(self.watcher.as_ref().map(|watcher| watcher.unbounded_send(watched)));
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
    /// Begins a session for the user who has this token.
    pub(crate) fn open(io: &Io, token: Option<String>) -> Self {
        let credentials = token.map(Credentials::token);
        Self { connection: Rc::new(Connection::open(io)), io: io.clone(), credentials }
    }

    /// Sends a request, and waits for the answer.
    pub(crate) async fn ask(&self, request: Request) -> CallResult {
        let (answer, answered) = oneshot::channel();
        let id = {
            let mut waiting = self.connection.waiting.borrow_mut();
            waiting.last_call += 1;
            let id = waiting.last_call;
            waiting.calls.insert(id, answer);
            id
        };
        let credentials = self.credentials.clone();
        self.connection.send(&ClientMessage::Request(Call { id, request, credentials }));
        answered.await.unwrap_or_else(|_| Err(Error::Unavailable("the page is gone".into())))
    }
}

impl Cluster for Session {
    type Stream<M: Method> = CallStream<M>;

    async fn call<M: Method>(&self, request: M::Request) -> Result<M::Response, Error> {
        let request = M::to_session(request).ok_or_else(unsupported::<M>)?;
        M::from_session(self.ask(request).await?).ok_or_else(unsupported::<M>)
    }

    fn open<M: Method>(&self, first: M::Request) -> CallStream<M> {
        let session = self.clone();
        let kind = match M::PATH {
            methods::Watch::PATH => {
                // Each watch stream opens its own session.
                let connection = Connection::open(&self.io);
                let (watcher, watched) = mpsc::unbounded();
                connection.waiting.borrow_mut().watcher = Some(watcher);
                Kind::Watch(connection, watched)
            }
            methods::RangeStream::PATH => Kind::Range(downcast(first.clone())),
            methods::Snapshot::PATH => Kind::Backup(Box::new(Export::new()), 0),
            _ => Kind::Unsupported,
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

/// A call with several answers.
pub(crate) struct CallStream<M: Method> {
    session: Session,
    kind: Kind,
    method: std::marker::PhantomData<M>,
}

enum Kind {
    Watch(Connection, mpsc::UnboundedReceiver<WatchResult>),
    /// The range request; `None` once it has been sent.
    Range(Option<RangeRequest>),
    /// The export, and the number of bytes that were returned so far.
    Backup(Box<Export>, u64),
    Unsupported,
}

impl<M: Method> Stream<M> for CallStream<M> {
    fn send(&mut self, request: M::Request) {
        if let (Kind::Watch(connection, _), Some(request)) =
            (&self.kind, downcast::<_, WatchRequest>(request))
        {
            let credentials = self.session.credentials.clone();
            connection.send(&ClientMessage::Watch(WatchCall { request, credentials }));
        }
    }

    async fn next(&mut self) -> Option<Result<M::Response, Error>> {
        let session = &self.session;
        match &mut self.kind {
            Kind::Watch(_, watched) => {
                Some(watched.next().await?.and_then(|r| downcast(r).ok_or_else(unsupported::<M>)))
            }
            Kind::Range(range) => {
                let answer = session.call::<methods::Range>(range.take()?).await;
                Some(answer.and_then(|range| {
                    let range_response = Some(range);
                    downcast(RangeStreamResponse { range_response }).ok_or_else(unsupported::<M>)
                }))
            }
            Kind::Backup(export, sent) => {
                let part = next_backup_chunk(session, export, sent).await.transpose()?;
                Some(part.and_then(|part| downcast(part).ok_or_else(unsupported::<M>)))
            }
            Kind::Unsupported => Some(Err(unsupported::<M>())),
        }
    }
}

/// The next bytes of a backup's file.
async fn next_backup_chunk(
    session: &Session,
    export: &mut Export,
    sent: &mut u64,
) -> Result<Option<SnapshotResponse>, Error> {
    while let Some(ask) = export.next() {
        let Response::HistoryPart(part) = session.ask(Request::HistoryPart(ask)).await? else {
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
