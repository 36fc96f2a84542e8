//! The connection of recipes to the member. They send requests like any client, in their own
//! sessions.

use std::collections::VecDeque;
use std::pin::Pin;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::task::{Context, Poll};

use api::session::{
    Answer, Call, ClientMessage, Credentials, End, Request, Response, ServerMessage, WatchCall,
};
use api::watch::{WatchCreateRequest, WatchRequest, WatchResponse};
use api::{Error, Result};
use litemap::LiteMap;

/// The session of all calls. Watches have sessions with higher numbers. The sessions of the host
/// have lower numbers, because JavaScript must be able to represent them exactly.
const CALLS: u64 = 1 << 53;

/// The requests of recipes and their answers.
#[derive(Clone, Default)]
pub(crate) struct OwnCalls(Arc<Mutex<State>>);

#[derive(Default)]
struct State {
    /// The highest number of a call or a watch.
    last: u64,
    /// Messages that were not passed to the node yet.
    messages: Vec<(u64, ClientMessage)>,
    calls: LiteMap<u64, Waiting<Option<Result<Response>>>>,
    watches: LiteMap<u64, Waiting<VecDeque<Result<WatchResponse>>>>,
    /// The recipes that can continue.
    woken: Vec<u64>,
    /// The answers of the current recipe for its caller.
    answers: Vec<Result<Vec<u8>>>,
}

struct Waiting<T> {
    recipe: u64,
    answer: T,
}

impl OwnCalls {
    fn state(&self) -> MutexGuard<'_, State> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Whether a session belongs to recipes.
    pub(crate) fn has(session: u64) -> bool {
        session >= CALLS
    }

    /// Handles a message of the member in one of these sessions.
    pub(crate) fn deliver(&self, session: u64, message: ServerMessage) {
        let state = &mut *self.state();
        match message {
            ServerMessage::Response(Answer { id, result }) => {
                if let Some(call) = state.calls.get_mut(&id) {
                    call.answer = Some(result);
                    state.woken.push(call.recipe);
                }
            }
            ServerMessage::Watch(response) => {
                if let Some(watch) = state.watches.get_mut(&session) {
                    watch.answer.push_back(Ok(response));
                    state.woken.push(watch.recipe);
                }
            }
            ServerMessage::Lost(error) if session == CALLS => {
                for (_, call) in state.calls.iter_mut().filter(|(_, call)| call.answer.is_none()) {
                    call.answer = Some(Err(error.clone()));
                    state.woken.push(call.recipe);
                }
            }
            ServerMessage::Lost(error) => {
                if let Some(watch) = state.watches.get_mut(&session) {
                    watch.answer.push_back(Err(error));
                    state.woken.push(watch.recipe);
                }
            }
            ServerMessage::Nothing => {}
        }
    }

    /// The next recipe that can continue.
    pub(crate) fn woken(&self) -> Option<u64> {
        self.state().woken.pop()
    }

    /// Takes the answers of the current recipe for its caller.
    pub(crate) fn answers(&self) -> Vec<Result<Vec<u8>>> {
        std::mem::take(&mut self.state().answers)
    }

    /// Takes the messages for the node, each with its session.
    pub(crate) fn messages(&self) -> Vec<(u64, ClientMessage)> {
        std::mem::take(&mut self.state().messages)
    }
}

/// The member, as used by one recipe for its caller.
#[derive(Clone)]
pub(crate) struct OwnMember {
    pub(crate) calls: OwnCalls,
    pub(crate) recipe: u64,
    pub(crate) credentials: Option<Credentials>,
}

impl OwnMember {
    /// Sends an answer to the recipe's caller.
    pub(crate) fn answer(&self, answer: Result<Vec<u8>>) {
        self.calls.state().answers.push(answer);
    }

    /// Sends a request, and returns the number of the call.
    fn ask(&self, request: Request, waits: bool) -> u64 {
        let state = &mut *self.calls.state();
        state.last += 1;
        let call = Call { id: state.last, request, credentials: self.credentials.clone() };
        state.messages.push((CALLS, ClientMessage::Request(call)));
        if waits {
            state.calls.insert(state.last, Waiting { recipe: self.recipe, answer: None });
        }
        state.last
    }
}

impl recipes::Member for OwnMember {
    type Events = OwnEvents;

    fn call(&self, request: Request) -> impl Future<Output = Result<Response>> + Send {
        OwnAnswer { calls: self.calls.clone(), id: self.ask(request, true) }
    }

    fn watch(&self, create: WatchCreateRequest) -> OwnEvents {
        let state = &mut *self.calls.state();
        state.last += 1;
        let session = CALLS + state.last;
        let request = WatchRequest::Create(create);
        let call = WatchCall { request, credentials: self.credentials.clone() };
        state.messages.push((session, ClientMessage::Watch(call)));
        state.watches.insert(session, Waiting { recipe: self.recipe, answer: VecDeque::new() });
        OwnEvents { calls: self.calls.clone(), session }
    }

    fn send(&self, request: Request) {
        self.ask(request, false);
    }
}

/// The answer to a call.
struct OwnAnswer {
    calls: OwnCalls,
    id: u64,
}

impl Future for OwnAnswer {
    type Output = Result<Response>;

    fn poll(self: Pin<&mut Self>, _: &mut Context<'_>) -> Poll<Self::Output> {
        match self.calls.state().calls.get_mut(&self.id) {
            Some(call) => call.answer.take().map_or(Poll::Pending, Poll::Ready),
            None => Poll::Ready(Err(Error::Stopped)),
        }
    }
}

impl Drop for OwnAnswer {
    fn drop(&mut self) {
        self.calls.state().calls.remove(&self.id);
    }
}

/// The events of a watch. Dropping this ends the watch.
pub(crate) struct OwnEvents {
    calls: OwnCalls,
    session: u64,
}

impl recipes::Events for OwnEvents {
    fn next(&mut self) -> impl Future<Output = Result<WatchResponse>> + Send {
        std::future::poll_fn(|_| match self.calls.state().watches.get_mut(&self.session) {
            Some(watch) => watch.answer.pop_front().map_or(Poll::Pending, Poll::Ready),
            None => Poll::Ready(Err(Error::Stopped)),
        })
    }
}

impl Drop for OwnEvents {
    fn drop(&mut self) {
        let state = &mut *self.calls.state();
        state.watches.remove(&self.session);
        state.messages.push((self.session, ClientMessage::End(End {})));
    }
}
