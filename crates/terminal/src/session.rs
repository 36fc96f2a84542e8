//! The connection to the cluster: a session over a port, at whose other end the page forwards the
//! requests to a member.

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
    line: Rc<Connection>,
    io: Io,
    credentials: Option<Credentials>,
}

/// A port, and the callers that wait for its messages.
struct Connection {
    port: MessagePort,
    waiting: Rc<RefCell<Waiting>>,
    _on_message: Closure<dyn FnMut(MessageEvent)>,
}

type Answered = Result<Response, Error>;
type Watched = Result<WatchResponse, Error>;

#[derive(Default)]
struct Waiting {
    last_call: u64,
    calls: BTreeMap<u64, oneshot::Sender<Answered>>,
    watcher: Option<mpsc::UnboundedSender<Watched>>,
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
                    if let Some(asked) = waiting.calls.remove(&answer.id) {
                        drop(asked.send(answer.result));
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
        // Bytes can always be cloned.
        let _ = self.port.post_message(&Uint8Array::from(&*message.encode_to_vec()));
    }
}

impl Waiting {
    fn notify(&self, watched: Watched) {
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
        Self { line: Rc::new(Connection::open(io)), io: io.clone(), credentials }
    }

    /// Sends a request, and waits for the answer.
    pub(crate) async fn ask(&self, request: Request) -> Answered {
        let (answer, answered) = oneshot::channel();
        let id = {
            let mut waiting = self.line.waiting.borrow_mut();
            waiting.last_call += 1;
            let id = waiting.last_call;
            waiting.calls.insert(id, answer);
            id
        };
        let credentials = self.credentials.clone();
        self.line.send(&ClientMessage::Request(Call { id, request, credentials }));
        answered.await.unwrap_or_else(|_| Err(Error::Unavailable("the page is gone".into())))
    }
}

impl Cluster for Session {
    type Stream<M: Method> = CallStream<M>;

    async fn call<M: Method>(&self, request: M::Request) -> Result<M::Response, Error> {
        let request = M::to_session(request).ok_or_else(missing::<M>)?;
        M::from_session(self.ask(request).await?).ok_or_else(missing::<M>)
    }

    fn open<M: Method>(&self, first: M::Request) -> CallStream<M> {
        let session = self.clone();
        let kind = match M::PATH {
            methods::Watch::PATH => {
                // The watches of a stream have their own session.
                let line = Connection::open(&self.io);
                let (watcher, watched) = mpsc::unbounded();
                line.waiting.borrow_mut().watcher = Some(watcher);
                Kind::Watch(line, watched)
            }
            methods::RangeStream::PATH => Kind::Range(same(first.clone())),
            methods::Snapshot::PATH => Kind::Backup(Box::new(Export::new()), 0),
            _ => Kind::Missing,
        };
        let mut talk = CallStream { session, kind, method: std::marker::PhantomData };
        talk.send(first);
        talk
    }

    fn connection_error(&self) -> Option<String> {
        None
    }
}

fn missing<M: Method>() -> Error {
    let text = format!("{} cannot be asked for from a page", M::PATH);
    Error::Other(Code::Unimplemented, text)
}

/// Casts a value to `B`; `None` if `A` is another type.
fn same<A: 'static, B: 'static>(value: A) -> Option<B> {
    (&mut Some(value) as &mut dyn Any).downcast_mut::<Option<B>>().and_then(Option::take)
}

/// A call with several answers.
pub(crate) struct CallStream<M: Method> {
    session: Session,
    kind: Kind,
    method: std::marker::PhantomData<M>,
}

enum Kind {
    Watch(Connection, mpsc::UnboundedReceiver<Watched>),
    /// The range, until it is requested.
    Range(Option<RangeRequest>),
    /// The export, and the number of bytes that were returned so far.
    Backup(Box<Export>, u64),
    Missing,
}

impl<M: Method> Stream<M> for CallStream<M> {
    fn send(&mut self, request: M::Request) {
        if let (Kind::Watch(line, _), Some(request)) =
            (&self.kind, same::<_, WatchRequest>(request))
        {
            let credentials = self.session.credentials.clone();
            line.send(&ClientMessage::Watch(WatchCall { request, credentials }));
        }
    }

    async fn next(&mut self) -> Option<Result<M::Response, Error>> {
        let session = &self.session;
        match &mut self.kind {
            Kind::Watch(_, watched) => {
                Some(watched.next().await?.and_then(|r| same(r).ok_or_else(missing::<M>)))
            }
            Kind::Range(range) => {
                let answer = session.call::<methods::Range>(range.take()?).await;
                Some(answer.and_then(|range| {
                    let range_response = Some(range);
                    same(RangeStreamResponse { range_response }).ok_or_else(missing::<M>)
                }))
            }
            Kind::Backup(export, sent) => {
                let part = next_of_backup(session, export, sent).await.transpose()?;
                Some(part.and_then(|part| same(part).ok_or_else(missing::<M>)))
            }
            Kind::Missing => Some(Err(missing::<M>())),
        }
    }
}

/// The next bytes of a backup's file.
async fn next_of_backup(
    session: &Session,
    export: &mut Export,
    sent: &mut u64,
) -> Result<Option<SnapshotResponse>, Error> {
    while let Some(ask) = export.next() {
        let Response::HistoryPart(part) = session.ask(Request::HistoryPart(ask)).await? else {
            return Err(missing::<methods::Snapshot>());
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
