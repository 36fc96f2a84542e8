//! Calls to members over gRPC, or by JSON where a host has no gRPC.

use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use api::{Code, Error, session};
use ctl::{Cluster, Method, Stream, Target, methods};
use http::uri::PathAndQuery;
use tokio::sync::mpsc;
use tokio_stream::StreamExt as _;
use tokio_stream::wrappers::UnboundedReceiverStream;
use tonic::client::Grpc;
use tonic::metadata::{Ascii, MetadataValue};
use tonic::transport::{Channel, Endpoint};
use tonic::{Request, Status, Streaming};
use tonic_prost::ProstCodec;

use super::address::{Address, connect};
use super::json::Gateway;

/// The pause before the endpoints are tried again.
const PAUSE: Duration = Duration::from_millis(50);
/// etcd closes connections on which keepalive pings come more often.
const KEEPALIVE_MIN: Duration = Duration::from_secs(10);
/// The most answers of a stream that are buffered.
const ANSWERS: usize = 16;

/// Sends a request by the method of the same name.
macro_rules! send {
    ($members:ident, $request:ident, $($name:ident)*) => {
        match $request {
            $(session::Request::$name(request) => {
                $members.call::<methods::$name>(request).await.map(session::Response::from)
            })*
            _ => Err(Error::Unimplemented("kvorum: ask a member itself for this".into())),
        }
    };
}

/// The members at some endpoints. Requests go to the first one that can be reached.
#[derive(Clone)]
pub(crate) struct Members {
    inner: Arc<Inner>,
    token: Option<MetadataValue<Ascii>>,
}

struct Inner {
    endpoints: Vec<(String, Endpoint, Address)>,
    state: Mutex<State>,
}

/// A way to one member.
#[derive(Clone)]
enum Connection {
    Grpc {
        channel: Channel,
        /// The place of its endpoint in the list.
        index: usize,
        /// Whether the member has answered a call.
        is_proven: bool,
    },
    Json(Gateway),
}

#[derive(Default)]
struct State {
    connection: Option<Connection>,
    /// The endpoint to try next.
    next: usize,
    trouble: Option<String>,
}

impl Members {
    /// The members at the target's endpoints.
    pub(crate) fn at(target: Target) -> Result<Self, String> {
        let endpoint = |text: &String| {
            let address = Address::parse(text, &target)?;
            let endpoint = Endpoint::from_shared(address.url());
            let endpoint = endpoint.map_err(|error| format!("{text}: {error}"))?;
            let mut endpoint = endpoint
                .connect_timeout(target.dial_timeout)
                .keep_alive_timeout(target.keepalive_timeout);
            // As in etcdctl, no time means no pings.
            if !target.keepalive_time.is_zero() {
                let interval = target.keepalive_time.max(KEEPALIVE_MIN);
                endpoint = endpoint.http2_keep_alive_interval(interval);
            }
            Ok::<_, String>((text.clone(), endpoint, address))
        };
        let endpoints = target.endpoints.iter().map(endpoint).collect::<Result<Vec<_>, _>>()?;
        let inner = Arc::new(Inner { endpoints, state: Mutex::default() });
        Self { inner, token: None }.with_token(target.token.as_deref())
    }

    /// Shares the connection with the user who has this token.
    pub(crate) fn with_token(&self, token: Option<&str>) -> Result<Self, String> {
        let token = token.map(|token| token.parse().map_err(|_| "the token is none"));
        Ok(Self { inner: self.inner.clone(), token: token.transpose()? })
    }

    /// Notes what the first answer on a connection tells about its member. Returns whether the call
    /// has to be repeated, because the member speaks only JSON.
    async fn learn(&self, index: usize, answer: Result<(), &Status>) -> bool {
        let token = self.token.as_ref().and_then(|token| token.to_str().ok());
        let gateway = match answer {
            Ok(()) => None,
            Err(status) => Gateway::find(&self.inner.endpoints[index].2, token, status).await,
        };
        let is_found = gateway.is_some();
        match (&mut self.inner.state().connection, gateway) {
            (Some(connection), Some(gateway)) => *connection = Connection::Json(gateway),
            (Some(Connection::Grpc { is_proven, .. }), None) => *is_proven = answer.is_ok(),
            _ => {}
        }
        is_found
    }

    /// Sends a request of the user who has this token; an empty one stands for nobody.
    pub(crate) async fn send(
        &self,
        request: session::Request,
        token: &str,
    ) -> Result<session::Response, Error> {
        let members = self.with_token(Some(token).filter(|token| !token.is_empty()));
        let members = members.map_err(|_| Error::InvalidAuthToken)?;
        send!(members, request,
            Range Put DeleteRange Txn Compact
            LeaseGrant LeaseRevoke LeaseKeepAlive LeaseTimeToLive LeaseLeases
            MemberList MemberAdd MemberRemove MemberUpdate MemberPromote
            Status Alarm HashKv Defragment MoveLeader
            AuthEnable AuthDisable AuthStatus Authenticate
            UserAdd UserGet UserList UserDelete UserChangePassword UserGrantRole UserRevokeRole
            RoleAdd RoleGet RoleList RoleDelete RoleGrantPermission RoleRevokePermission
        )
    }

    fn request<T>(&self, message: T) -> Request<T> {
        let mut request = Request::new(message);
        if let Some(token) = &self.token {
            request.metadata_mut().insert("token", token.clone());
        }
        request
    }
}

impl Inner {
    fn state(&self) -> std::sync::MutexGuard<'_, State> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Returns a connection to a member. Waits until there is one.
    async fn connection(&self) -> Connection {
        loop {
            let index = {
                let state = self.state();
                if let Some(connection) = &state.connection {
                    return connection.clone();
                }
                state.next
            };
            let (name, endpoint, address) = &self.endpoints[index];
            let address = address.clone();
            let connector = tower::service_fn(move |_| connect(address.clone()));
            let connected = endpoint.connect_with_connector(connector).await;
            let is_last = {
                let mut state = self.state();
                state.next = (index + 1) % self.endpoints.len();
                match connected {
                    Ok(channel) => {
                        let connection = Connection::Grpc { channel, index, is_proven: false };
                        state.connection = Some(connection);
                    }
                    Err(error) => {
                        let why = format!("{name} cannot be reached: {}", cause(&error));
                        state.trouble = Some(why);
                    }
                }
                state.next == 0 && state.connection.is_none()
            };
            if is_last {
                tokio::time::sleep(PAUSE).await;
            }
        }
    }

    /// Gives up the connection, because its member did not answer. The next endpoint is tried next.
    fn disconnect(&self, status: &Status) {
        let mut state = self.state();
        state.connection = None;
        state.trouble = Some(format!("no member answers: {}", status.message()));
    }
}

fn cause(error: &dyn std::error::Error) -> String {
    let mut error = error;
    while let Some(source) = error.source() {
        error = source;
    }
    error.to_string()
}

fn client(channel: Channel) -> Grpc<Channel> {
    Grpc::new(channel).max_decoding_message_size(usize::MAX)
}

fn error(status: &Status) -> Error {
    Error::of(Code::of(status.code() as u32), status.message().to_owned())
}

/// The status of a request that was never sent, and so may go to another member.
fn unsent(error: &tonic::transport::Error) -> Status {
    Status::unavailable(cause(error))
}

impl Cluster for Members {
    type Stream<M: Method> = CallStream<M>;

    async fn call<M: Method>(&self, request: M::Request) -> Result<M::Response, Error> {
        // Only a read may be sent again. A write may have taken effect before its member was lost.
        let is_read = M::to_session(request.clone()).is_some_and(|request| request.is_read());
        loop {
            let answer = match self.inner.connection().await {
                Connection::Json(gateway) => gateway.call::<M>(&request).await,
                Connection::Grpc { channel, index, is_proven } => {
                    let mut grpc = client(channel);
                    if let Err(error) = grpc.ready().await {
                        self.inner.disconnect(&unsent(&error));
                        continue;
                    }
                    let answer = self.unary::<M>(&mut grpc, request.clone()).await;
                    if !is_proven && self.learn(index, answer.as_ref().map(|_| ())).await {
                        continue;
                    }
                    answer
                }
            };
            match answer {
                Ok(answer) => return Ok(answer),
                Err(status) if is_read && status.code() == tonic::Code::Unavailable => {
                    self.inner.disconnect(&status);
                    tokio::time::sleep(PAUSE).await;
                }
                Err(status) => return Err(error(&status)),
            }
        }
    }

    fn open<M: Method>(&self, first: M::Request) -> CallStream<M> {
        let (sender, requests) = mpsc::unbounded_channel();
        let (answered, answers) = mpsc::channel(ANSWERS);
        sender.send(first).expect("the other end is here");
        let members = self.clone();
        tokio::spawn(async move {
            tokio::select! {
                () = answered.closed() => {}
                ended = members.stream::<M>(requests, &answered) => if let Err(status) = ended {
                    if status.code() == tonic::Code::Unavailable {
                        members.inner.disconnect(&status);
                    }
                    // This fails if the caller has gone.
                    let _ = answered.send(Err(error(&status))).await;
                }
            }
        });
        // Only a watch sends more than its first request.
        CallStream { sender: is_watch::<M>().then_some(sender), answers }
    }

    fn connection_error(&self) -> Option<String> {
        self.inner.state().trouble.clone()
    }
}

fn is_watch<M: Method>() -> bool {
    M::PATH == methods::Watch::PATH
}

impl Members {
    /// Makes one call.
    async fn unary<M: Method>(
        &self,
        grpc: &mut Grpc<Channel>,
        request: M::Request,
    ) -> Result<M::Response, Status> {
        if M::PATH == methods::LeaseKeepAlive::PATH {
            return self.first::<M>(grpc, request).await;
        }
        let path = PathAndQuery::from_static(M::PATH);
        let answer = grpc.unary(self.request(request), path, ProstCodec::default()).await;
        answer.map(tonic::Response::into_inner)
    }

    /// Returns the first answer of a stream. The client's side stays open until then, because
    /// etcd's grpc-proxy drops the requests of a client that has closed its side.
    async fn first<M: Method>(
        &self,
        grpc: &mut Grpc<Channel>,
        request: M::Request,
    ) -> Result<M::Response, Status> {
        let requests = tokio_stream::once(request).chain(futures_util::stream::pending());
        let (path, codec) = (PathAndQuery::from_static(M::PATH), ProstCodec::default());
        let answers = grpc.streaming(self.request(requests), path, codec).await?;
        let answer = answers.into_inner().message().await?;
        answer.ok_or_else(|| Status::unavailable("the stream has ended without an answer"))
    }

    /// Returns a connection of which it is known what its member speaks: the requests of a stream
    /// cannot be repeated.
    async fn proven(&self) -> Connection {
        let connection = self.inner.connection().await;
        let Connection::Grpc { channel, index, is_proven: false } = &connection else {
            return connection;
        };
        let mut grpc = client(channel.clone());
        let answer = match grpc.ready().await {
            Ok(()) => self.unary::<methods::Status>(&mut grpc, Default::default()).await,
            Err(error) => Err(unsent(&error)),
        };
        self.learn(*index, answer.as_ref().map(|_| ())).await;
        self.inner.connection().await
    }

    /// Passes on all answers of a stream.
    async fn stream<M: Method>(
        &self,
        requests: mpsc::UnboundedReceiver<M::Request>,
        answered: &mpsc::Sender<Result<M::Response, Error>>,
    ) -> Result<(), Status> {
        let mut grpc = match self.proven().await {
            Connection::Json(gateway) => return gateway.stream::<M>(requests, answered).await,
            Connection::Grpc { channel, .. } => client(channel),
        };
        grpc.ready().await.map_err(|error| unsent(&error))?;
        let mut request = self.request(UnboundedReceiverStream::new(requests));
        if is_watch::<M>() {
            // A member without a leader sees no events. This makes it end the watch, and another
            // member may have a leader.
            request.metadata_mut().insert("hasleader", MetadataValue::from_static("true"));
        }
        let (path, codec) = (PathAndQuery::from_static(M::PATH), ProstCodec::default());
        let mut answers: Streaming<M::Response> =
            grpc.streaming(request, path, codec).await?.into_inner();
        while let Some(answer) = answers.message().await? {
            if answered.send(Ok(answer)).await.is_err() {
                break;
            }
        }
        Ok(())
    }
}

/// Both ends of a stream.
pub(crate) struct CallStream<M: Method> {
    sender: Option<mpsc::UnboundedSender<M::Request>>,
    answers: mpsc::Receiver<Result<M::Response, Error>>,
}

impl<M: Method> Stream<M> for CallStream<M> {
    fn send(&mut self, request: M::Request) {
        // If the stream is over, `next` reports it.
        let _ = self.sender.as_ref().map(|sender| sender.send(request));
    }

    async fn next(&mut self) -> Option<Result<M::Response, Error>> {
        self.answers.recv().await
    }
}
